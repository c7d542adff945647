//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// taken is an event to which a sink responded with 2xx.
type taken struct {
	source, id, kind string
	exchange         string
	instance         string
	sequence         uint64
	// sound says that the event has the body that flowed, all of it or none, and a failure a part.
	sound bool
}

// side says which direction an event tells of.
func (e taken) side() side {
	if e.kind == "request" {
		return request
	}
	return response
}

// sink keeps the events that it took.
type sink struct {
	*agenttest.Sink
	t *testing.T

	mu    sync.Mutex
	taken []taken
	// heeds has it keep every request as it came, too.
	heeds bool
	heard strings.Builder
}

func newSink(t *testing.T, options ...agenttest.SinkOption) *sink {
	s := &sink{t: t}
	s.Sink = agenttest.NewSink(t, append(options, agenttest.WithEventHandler(s.take))...)
	s.responds(func() int { return http.StatusAccepted })
	return s
}

// responds sets the status of each response. It is never called twice at once.
func (s *sink) responds(status func() int) {
	s.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		if s.heeds {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(&s.heard, "%s %s %v\n%s\n", r.Method, r.RequestURI, r.Header, body)
		}
		given := status()
		s.mu.Unlock()
		w.WriteHeader(given)
		fmt.Fprint(w, sinkSays)
	})
}

// sinkSays is in the body of each response.
const sinkSays = "canary-of-the-sink"

func (s *sink) take(e agenttest.Event) {
	sequence, err := strconv.ParseUint(e.Attribute("agentsequence"), 10, 64)
	if err != nil {
		s.t.Errorf("an event's agentsequence: %v", err)
	}
	event := taken{
		source: e.Source(), id: e.ID(), kind: e.Kind(), sequence: sequence,
		exchange: e.Attribute("clientrequestid"), instance: e.Attribute("agentinstance"),
	}
	planned, _ := planOf(event.exchange)
	switch whole, data := planned.body(event.side()), e.Data(); {
	case planned.kind == reflected:
		event.sound = true
	case e.Attribute("omitted") != "":
		event.sound = len(data) == 0
	case planned.kind == endless: // Between two messages it may be whole.
		event.sound = bytes.HasPrefix(whole, data)
	case e.Attribute("partial") != "":
		event.sound = event.kind == "failure" && e.DataContentType() == "application/octet-stream" && bytes.HasPrefix(whole, data)
	default:
		event.sound = event.kind == "report" || len(data) == 0 && (event.kind == "failure" || planned.kind == websocket) || bytes.Equal(data, whole)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = append(s.taken, event)
}

func (s *sink) events() []taken {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.taken)
}

// has reports whether the sink took both events of an exchange.
func (s *sink) has(exchange string) bool {
	sides := make(map[side]bool)
	for _, e := range s.events() {
		if e.exchange == exchange {
			sides[e.side()] = true
		}
	}
	return len(sides) == 2
}

// heed has the sink keep every request from now on. all is what it kept.
func (s *sink) heed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heeds = true
}

func (s *sink) all() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heard.String()
}
