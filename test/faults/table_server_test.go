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
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

const (
	// tableServerCommand, followed by a directory, makes the test binary run a table server instead of the tests.
	tableServerCommand = "table"
	// listenerFD is the descriptor of the first entry in exec.Cmd.ExtraFiles.
	listenerFD = 3
	// stallHeader has the number of the fsync at which an operation stalls, counted from 1.
	stallHeader   = "Stall-At-Sync"
	retentionDays = 30
)

// tableServer is the table server under test. Unlike `sidenote table`, it uses a single port, keeps its segments small,
// and has no timers: it does background work only when the test asks for it.
type tableServer struct {
	*embedded.Server
	clockSkew atomic.Int64
	syncer    stallingSyncer

	// cycleMu serializes the flush cycles, and guards uptime.
	cycleMu sync.Mutex
	uptime  time.Duration
	// compactMu serializes the rounds of compaction.
	compactMu sync.Mutex
}

// runTableServer serves the inference table in dir, and never returns.
func runTableServer(dir string) {
	// The parent owns the listener, so the address survives restarts and new connections wait during a restart.
	listener, err := net.FileListener(os.NewFile(listenerFD, "listener"))
	if err != nil {
		panic(err)
	}

	s := &tableServer{syncer: stallingSyncer{stalled: make(chan struct{})}}
	s.Server, err = embedded.Open(embedded.Options{
		DB: db.Options{
			Dir:           dir,
			Syncer:        &s.syncer,
			SegmentBytes:  20_000,
			RetentionDays: retentionDays,
			Now:           func() time.Time { return time.Now().Add(time.Duration(s.clockSkew.Load())) },
		},
		Options: server.Options{Logger: zap.Must(zap.NewProduction())},
	})
	if err != nil {
		panic(err)
	}

	events := s.EventHandler()
	ui := s.UIHandler(access.Guard{})
	mux := http.NewServeMux()
	mux.Handle("POST /{$}", events)
	mux.Handle("GET /metrics", events)
	mux.Handle("/", ui)
	mux.HandleFunc("/api/", func(w http.ResponseWriter, r *http.Request) {
		// Otherwise api.Client could send an erasure over a pooled connection to a process that was killed since.
		w.Header().Set("Connection", "close")
		ui.ServeHTTP(w, r)
	})
	mux.HandleFunc("POST /flush", s.handleFlush)
	mux.HandleFunc("POST /compact", func(w http.ResponseWriter, _ *http.Request) { reportError(w, s.compact()) })
	mux.HandleFunc("POST /expire", func(w http.ResponseWriter, _ *http.Request) { reportError(w, s.expire()) })
	mux.Handle("POST /stall/compact", s.stallHandler(func(*http.Request) error { return s.compact() }))
	mux.Handle("POST /stall/flush", s.stallHandler(func(*http.Request) error {
		return s.DB.Flush(context.Background())
	}))
	mux.Handle("POST /stall/erase", s.stallHandler(func(r *http.Request) error {
		_, err := s.DB.Erase(context.Background(), erasure.Request{Filter: userFilter(r.URL.Query().Get("userid"))})
		return err
	}))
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
	reportError(w, errors.Join(parseErr, s.DB.Tick(ctx, s.uptime), s.DB.Flush(ctx)))
}

func (s *tableServer) compact() error {
	s.compactMu.Lock()
	defer s.compactMu.Unlock()
	return s.DB.Compact(context.Background())
}

// expire applies retention, which a process does once a day.
func (s *tableServer) expire() error {
	s.cycleMu.Lock()
	defer s.cycleMu.Unlock()
	return s.DB.Tick(context.Background(), s.uptime)
}

func reportError(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// stallHandler runs an operation up to the fsync in stallHeader. The status is 202 if the operation has stalled there,
// and the server must then be killed. It is 200 if the operation has completed before.
func (s *tableServer) stallHandler(operation func(*http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		syncNumber, err := strconv.ParseInt(r.Header.Get(stallHeader), 10, 64)
		if err != nil {
			panic(err)
		}
		s.syncer.remaining.Store(syncNumber)

		done := make(chan error, 1)
		go func() { done <- operation(r) }()
		select {
		case <-s.syncer.stalled:
			w.WriteHeader(http.StatusAccepted)
		case err := <-done:
			s.syncer.remaining.Store(0)
			reportError(w, err)
		}
	}
}

// stallingSyncer syncs to the disk, but can block one call for ever. Each step of a change to the table's files ends
// with an fsync, so a kill during that call hits the moment between two steps.
type stallingSyncer struct {
	// remaining counts down to the call that blocks. No call does if it is 0 or less.
	remaining atomic.Int64
	stalled   chan struct{}
}

func (s *stallingSyncer) SyncFile(file *os.File) error {
	s.stallIfDue()
	return fsync.Disk{}.SyncFile(file)
}

func (s *stallingSyncer) SyncDir(path string) error {
	s.stallIfDue()
	return fsync.Disk{}.SyncDir(path)
}

func (s *stallingSyncer) stallIfDue() {
	if s.remaining.Add(-1) == 0 {
		close(s.stalled)
		select {}
	}
}
