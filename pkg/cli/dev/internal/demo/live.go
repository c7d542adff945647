/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const liveTimeout = time.Minute

// Sidecars maps the name of each service to the URL of its sidecar.
type Sidecars map[string]string

// SendTraffic continues the shop's traffic until ctx is done. It passes each unplanned error to report.
func (s Sidecars) SendTraffic(ctx context.Context, report func(error)) {
	clients := shop{post: s.post, random: rand.New(rand.NewPCG(2, 0)), lacksDistance: true}
	ticker := time.NewTicker(visitInterval)
	defer ticker.Stop()
	for number := 1; ; number++ {
		err := clients.visit(ctx, number)
		if err != nil && !errors.Is(err, errOverloaded) && ctx.Err() == nil {
			report(err)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (s Sidecars) post(ctx context.Context, service Service, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s[service.Name]+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create a request to %s: %w", service.Name, err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", service.Name, err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusServiceUnavailable {
		return nil, errOverloaded
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("call %s: %s", service.Name, response.Status)
	}
	return io.ReadAll(response.Body)
}

// Replay resends the assistant service's latest requests, which include the wrong refund, to [shopmodel.Careful] on
// modelServer. It saves the results on the table server, as "sidenote replay" does.
func Replay(ctx context.Context, tableServer *api.Client, modelServer *url.URL) error {
	const requests = 20

	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	options := replay.Options{
		Target:      replay.Endpoint{URL: modelServer, Model: shopmodel.Careful},
		Comparer:    replay.DefaultComparer(),
		Concurrency: requests,
	}
	report := replay.ReportBuilder{Setup: replay.NewSetup(options, time.Now())}
	recorded := tableServer.Select(ctx, table.Query{
		Filter:      table.Filter{Where: map[string][]string{"service": {assistant.Name}}},
		SkipPending: true,
		Projection:  table.AllColumns,
		Limit:       requests,
	})
	results := func(yield func(*table.Exchange, error) bool) {
		for result, err := range replay.New(options).Run(ctx, recorded) {
			if err == nil {
				report.Add(result)
			}
			if !yield(result.Replayed, err) {
				return
			}
		}
	}
	_, err := tableServer.SaveReplay(ctx, results, func() []byte {
		summary, _ := json.Marshal(report.Summary()) // All of its numbers are finite.
		return summary
	})
	return err
}
