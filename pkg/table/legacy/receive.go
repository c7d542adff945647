/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"

	"github.com/cloudevents/sdk-go/v2/binding/format"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"go.uber.org/zap"
)

// Receiver takes events over HTTP, in binary or structured mode and at any path: as the subscriber of
// a Trigger, or as the url of KServe's logger. It answers 200 when an event is on the disk, 400 to
// what is no event, and 503 if it can't be stored: then a Broker sends it again.
func (t *Table) Receiver() http.Handler {
	room := new(room)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "method not allowed: POST a CloudEvent", http.StatusMethodNotAllowed)
			return
		}
		body := newBody(w, r, room)
		defer body.giveBack()
		e, err := eventOf(r, body)
		var tooLarge *http.MaxBytesError
		switch {
		case errors.As(err, &tooLarge):
			http.Error(w, "the event is too large", http.StatusRequestEntityTooLarge)
			return
		case errors.Is(err, os.ErrDeadlineExceeded):
			t.refused.Add(1)
			http.Error(w, "timed out reading the event", http.StatusRequestTimeout)
			return
		case errors.Is(err, errNoRoom):
			t.refused.Add(1)
			w.Header().Set("Retry-After", "10")
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if err := t.Add(e); err != nil {
			t.refused.Add(1)
			t.Logger.Error("failed to store an event; the sender may retry", zap.Error(err))
			http.Error(w, "failed to store the event, retry later", http.StatusServiceUnavailable)
		}
	})
}

// eventOf reads the whole body, and then the event in it.
func eventOf(r *http.Request, body io.Reader) (*cloudevents.Event, error) {
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	if format.Lookup(r.Header.Get("Content-Type")) != nil { // It is in structured mode.
		if err := checkAttributes(data); err != nil {
			return nil, err
		}
	}
	r.Body = io.NopCloser(bytes.NewReader(data))
	e, err := cehttp.NewEventFromHTTPRequest(r)
	if err != nil {
		return nil, err
	}
	return e, e.Validate()
}
