//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// asTable is the first argument of a process that is a table, before its folder.
const asTable = "table"

// serveTable is that process. Unlike `sidenote table` it has one port, finishes files soon, and looks at the clock and writes
// files only at POST /look, which says how far the clock is ahead.
func serveTable(dir string) {
	// The test made the listener. So the address stays the same, and who calls between two lives waits.
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		panic(err)
	}
	var ahead atomic.Int64
	logger := zap.Must(zap.NewProduction())
	to, err := table.Open(table.Options{
		Dir: dir, Files: table.Folder(dir), JoinWithin: table.DefaultJoinWithin, FileBytes: 20_000, RetentionDays: 30, Logger: logger,
		Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) },
	})
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/events", to.Receiver())
	mux.HandleFunc("GET /metrics", to.Metrics)
	mux.Handle("/", page.New(page.Options{Table: to, Logger: logger}))
	mux.HandleFunc("POST /look", func(w http.ResponseWriter, r *http.Request) {
		by, err := time.ParseDuration(r.URL.Query().Get("ahead"))
		ahead.Store(int64(by))
		if err = errors.Join(err, to.Write(context.Background(), false)); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	panic(http.Serve(listener, mux))
}

// tableRig is an inference table in a process of its own, and what it was told.
type tableRig struct {
	t      *testing.T
	choose *rand.Rand
	dir    string
	// wrong is how far the table's clock is ahead.
	wrong time.Duration
	// exchanges are the ordinary ones by their ids, and number is that of the last one of any kind.
	exchanges map[string]*told
	number    uint64
	// unreadable are the names of files that the table can't read.
	unreadable []string

	client   *http.Client
	url      string
	listener *os.File
	process  *exec.Cmd
	logs     agenttest.SyncBuffer
	// lives changes when a life begins and when it is ended, and is odd between two lives. ended is closed at the end of one.
	lives atomic.Int64
	ended chan struct{}
	// running is done when the table ended by itself.
	running context.Context
	fall    context.CancelFunc
	// refused says that this life answered an event with 5xx.
	refused atomic.Bool
}

func newTableRig(t *testing.T, choose *rand.Rand) *tableRig {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	r := &tableRig{t: t, choose: choose, dir: t.TempDir(), exchanges: make(map[string]*told), client: agenttest.HTTP1Client(t)}
	r.url = "http://" + listener.Addr().String()
	r.client.Timeout = 5 * time.Minute // It ends a test that hangs.
	r.client.Transport.(*http.Transport).MaxIdleConnsPerHost = atOnce
	if r.listener, err = listener.(*net.TCPListener).File(); err != nil {
		t.Fatal(err)
	}
	r.running, r.fall = context.WithCancel(context.Background())
	r.lives.Store(1)
	r.start()
	t.Cleanup(func() {
		r.kill()
		r.fall()
		r.listener.Close()
		if t.Failed() {
			t.Logf("the end of the table's log:\n%s", r.logs.Tail(2<<10))
		}
	})
	return r
}

func (r *tableRig) start() {
	r.process = exec.Command(os.Args[0], asTable, r.dir)
	r.process.ExtraFiles = []*os.File{r.listener}
	r.process.Stdout, r.process.Stderr = &r.logs, &r.logs
	if err := r.process.Start(); err != nil {
		panic(err)
	}
	r.refused.Store(false)
	process, ended, life := r.process, make(chan struct{}), r.lives.Add(1)
	r.ended = ended
	go func() {
		defer close(ended)
		_ = process.Wait()
		if r.lives.Load() == life {
			r.t.Error("the table ended by itself")
			r.fall()
		}
	}()
}

func (r *tableRig) kill() {
	r.lives.Add(1)
	_ = r.process.Process.Kill()
	<-r.ended
}

// whileKilled does something while the table is killed at any moment, some times.
func (r *tableRig) whileKilled(do func()) {
	var done atomic.Bool
	var killer sync.WaitGroup
	moments := rand.New(rand.NewPCG(r.choose.Uint64(), 0))
	killer.Go(func() {
		for range 10 {
			time.Sleep(time.Duration(moments.IntN(300)) * time.Millisecond)
			if done.Load() || r.running.Err() != nil {
				return
			}
			r.kill()
			r.start()
		}
	})
	defer killer.Wait()
	defer done.Store(true)
	do()
}

// ask asks the table until it answers, whatever lives that takes. One that lives and doesn't answer gives the status 0.
func (r *tableRig) ask(method, path string, header http.Header, body []byte) (status int, answer []byte, trailer http.Header) {
	for {
		life := r.lives.Load()
		request, err := http.NewRequestWithContext(r.running, method, r.url+path, bytes.NewReader(body))
		if err != nil {
			panic(err)
		}
		for name, values := range header {
			request.Header[name] = values
		}
		// It isn't sent. With it, net/http tries again if a connection ended with an earlier life.
		request.Header["Idempotency-Key"] = []string{}
		response, err := r.client.Do(request)
		if err == nil {
			answer, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		switch {
		case err == nil:
			return response.StatusCode, answer, response.Trailer
		case r.running.Err() != nil:
			return 0, nil, nil
		case life%2 == 0 && life == r.lives.Load():
			r.t.Errorf("%s %.100s has no whole answer: %v", method, path, err)
			return 0, answer, nil
		}
	}
}

// get is ask for what has to be answered with 200.
func (r *tableRig) get(method, path string) (answer string, trailer http.Header) {
	r.t.Helper()
	status, body, trailer := r.ask(method, path, nil, nil)
	if r.running.Err() != nil {
		r.t.FailNow()
	}
	if status != 0 && status != http.StatusOK {
		r.t.Errorf("%s %.100s: status %d: %.300s", method, path, status, body)
	}
	return string(body), trailer
}

// look has the table look at its clock and write files.
func (r *tableRig) look(times int) {
	for range times {
		path := "/look?ahead=" + url.QueryEscape(r.wrong.String())
		if status, why, _ := r.ask(http.MethodPost, path, nil, nil); status != 0 && status != http.StatusOK {
			r.t.Errorf("the table can't write its files: %.300s", why)
		}
	}
}

// atOnce is how many events are on their way at a time.
const atOnce = 16

// deliver sends events as a Broker does. Meanwhile the table writes files, unless its clock is wrong.
func (r *tableRig) deliver(events []message) {
	r.t.Helper()
	var next atomic.Int64
	var senders sync.WaitGroup
	for range atOnce {
		senders.Go(func() {
			for n := next.Add(1); n <= int64(len(events)) && r.running.Err() == nil; n = next.Add(1) {
				m := events[n-1]
				header, body := m.encode()
				status, why, _ := r.ask(http.MethodPost, "/events", header, body)
				if status >= 500 {
					r.refused.Store(true)
				}
				if m.ordinary && status != 0 && status != http.StatusOK {
					r.t.Errorf("an ordinary event is refused: status %d: %.300s", status, why)
				}
				if n%100 == 0 && r.wrong == 0 {
					r.look(1)
				}
			}
		})
	}
	senders.Wait()
	if r.running.Err() != nil {
		r.t.FailNow()
	}
}
