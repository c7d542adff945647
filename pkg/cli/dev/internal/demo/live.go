/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"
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
