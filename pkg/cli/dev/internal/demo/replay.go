/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"context"
	"encoding/json"
	"net/url"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Replay sends the assistant's latest requests, which include the wrong refund, to the careful model on a model server.
// It saves the results on the table server, as "sidenote replay" does.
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
