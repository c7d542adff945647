/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// progressInterval also keeps proxies from closing the connection of an erasure, which would cancel it.
const progressInterval = time.Second

// erase answers with a stream. As in writeStream, an error has a status of its own only before the first record.
func (s *Server) erase(w http.ResponseWriter, r *http.Request, params parameters) error {
	if len(params.filter.Values()) == 0 {
		return table.Invalidf("a filter is required, such as user_id=42")
	}
	request, err := params.eraseRequest()
	if err != nil {
		return err
	}
	var latest atomic.Pointer[table.EraseProgress]
	latest.Store(&table.EraseProgress{Stage: table.StageWaiting})
	request.Progress = func(progress table.EraseProgress) { latest.Store(&progress) }

	var erasure table.Erasure
	ended := make(chan error)
	go func() {
		var err error
		if erasure, err = s.store.Erase(s.budget.Background(r.Context()), request); err != nil {
			err = fmt.Errorf("the erasure is incomplete: %w", err)
		}
		ended <- err
	}()

	connection := http.NewResponseController(w)
	encoder := startStream(w, r)
	// A failed write cancels the request's context, and with it the erasure.
	send := func(next record) {
		_ = connection.SetWriteDeadline(time.Now().Add(writeTimeout))
		_ = encoder.Encode(next)
		_ = connection.Flush()
	}
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for hasStarted := false; ; hasStarted = true {
		select {
		case <-ticker.C:
			send(record{Progress: latest.Load()})
		case err := <-ended:
			switch {
			case err == nil:
				send(record{Erasure: &erasure, End: true})
			case hasStarted:
				s.logFailure(r, err)
				wire, _ := newWireError(err)
				send(record{Error: wire})
			default:
				return err
			}
			return nil
		}
	}
}

// Erase implements [table.Store]. It reports the progress once a second.
func (c *Client) Erase(ctx context.Context, erase table.EraseRequest) (table.Erasure, error) {
	options := make(url.Values)
	options.Set(allServersParameter, strconv.FormatBool(erase.AllServers))
	if strings.TrimSpace(erase.Reason) != "" {
		options.Set(reasonParameter, erase.Reason)
	}
	req := request{method: http.MethodDelete, path: "/exchanges", filter: erase.Filter, options: options}
	body, err := c.call(ctx, req, cborMediaType)
	if err != nil {
		return table.Erasure{}, err
	}
	defer body.Close()

	for stream := newStreamReader(body); ; {
		next, err := stream.readRecord()
		switch {
		case errors.Is(err, errTruncated):
			return table.Erasure{}, errors.New("the connection was closed during the erasure: run it again")
		case err != nil:
			return table.Erasure{}, err
		case next.Error != nil:
			return table.Erasure{}, next.Error
		case next.Erasure != nil:
			return *next.Erasure, nil
		case next.Progress != nil && erase.Progress != nil:
			erase.Progress(*next.Progress)
		}
	}
}
