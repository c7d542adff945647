//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/access"
	"github.com/sidenote-dev/sidenote/pkg/table/api"
	"github.com/sidenote-dev/sidenote/pkg/table/db"
	"github.com/sidenote-dev/sidenote/pkg/table/server"
)

const (
	// tableServerCommand, followed by a directory, makes the test binary run a table server instead of the tests.
	tableServerCommand = "table"
	// listenerFD is the descriptor of the first entry in exec.Cmd.ExtraFiles.
	listenerFD = 3
)

// tableServer is the table server under test. Unlike `sidenote table`, it uses a single port, keeps its segments small,
// and has no timers: it does background work only when the test asks for it.
type tableServer struct {
	*server.Server
	clockSkew atomic.Int64

	// cycleMu serializes the flush cycles, and guards uptime.
	cycleMu sync.Mutex
	uptime  time.Duration
}

// runTableServer serves the inference table in dir, and never returns.
func runTableServer(dir string) {
	// The parent owns the listener, so the address survives restarts and new connections wait during a restart.
	listener, err := net.FileListener(os.NewFile(listenerFD, "listener"))
	if err != nil {
		panic(err)
	}

	s := new(tableServer)
	s.Server, err = server.Open(server.Options{
		DB: db.Options{
			Dir:           dir,
			SegmentBytes:  20_000,
			RetentionDays: 30,
			Now:           func() time.Time { return time.Now().Add(time.Duration(s.clockSkew.Load())) },
		},
		Logger: zap.Must(zap.NewProduction()),
	})
	if err != nil {
		panic(err)
	}

	events := s.EventHandler()
	ui := s.UIHandler(access.Guard{})
	mux := http.NewServeMux()
	mux.Handle("/events", events)
	mux.Handle("GET /metrics", events)
	mux.Handle("/", ui)
	mux.HandleFunc(api.Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		// Otherwise api.Client could send an erasure over a pooled connection to a process that was killed since.
		w.Header().Set("Connection", "close")
		ui.ServeHTTP(w, r)
	})
	mux.HandleFunc("POST /flush", s.handleFlush)
	panic(http.Serve(listener, mux))
}

// handleFlush sets the offset of the clock to the parameter skew. It then runs one flush cycle, which stands for one
// minute of background work.
func (s *tableServer) handleFlush(w http.ResponseWriter, r *http.Request) {
	s.cycleMu.Lock()
	defer s.cycleMu.Unlock()

	skew, parseErr := time.ParseDuration(r.URL.Query().Get("skew"))
	s.clockSkew.Store(int64(skew))
	s.uptime += time.Minute
	ctx := context.Background()
	if err := errors.Join(parseErr, s.DB.Tick(ctx, s.uptime), s.DB.Flush(ctx)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
