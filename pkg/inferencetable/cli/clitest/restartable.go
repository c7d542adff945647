/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package clitest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// RestartableTable is a table server for tests that keeps its port across restarts, so that no other test can take it.
type RestartableTable struct {
	*httptest.Server
	T       testing.TB
	Dir     string
	Current *embedded.Server
	ui      atomic.Pointer[http.Handler]
	// Namespace is the namespace of the events that Send sends.
	Namespace string
}

// NewRestartableTable starts a table server, and publishes its token for the commands.
func NewRestartableTable(t testing.TB) *RestartableTable {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	rt := &RestartableTable{T: t, Dir: t.TempDir()}
	rt.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		(*rt.ui.Load()).ServeHTTP(w, r)
	}))
	t.Cleanup(func() { _ = rt.Current.Close() })
	t.Cleanup(rt.Close)
	access.Publish(rt.Listener.Addr(), "first")
	rt.Restart("first")
	return rt
}

// Restart replaces the server with one that requires the given token.
func (rt *RestartableTable) Restart(token string) {
	rt.Reopen()
	rt.Serve(rt.Current.UIHandler(access.Guard{Token: token}))
}

// Reopen closes rt.Current, if any, and opens the table again. The port keeps its old handler until Serve is called.
func (rt *RestartableTable) Reopen() {
	if rt.Current != nil {
		if err := rt.Current.Close(); err != nil {
			rt.T.Fatal(err)
		}
	}
	opened, err := embedded.Open(embedded.Options{DB: db.Options{Dir: rt.Dir, Syncer: fsync.None{}}})
	if err != nil {
		rt.T.Fatal(err)
	}
	rt.Current = opened
}

// Serve drops all connections, and gives the port to another handler.
func (rt *RestartableTable) Serve(handler http.Handler) {
	rt.ui.Store(&handler)
	rt.CloseClientConnections()
}

// Complete sends a request with the given text, and its response.
func (rt *RestartableTable) Complete(id, text string) {
	rt.Send("request", id, text)
	rt.Send("response", id, "done")
}

// Send sends one event, whose kind is request or response.
func (rt *RestartableTable) Send(kind, id, text string) {
	request := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(text))
	request.Header.Set("Content-Type", "text/plain")
	request.Header.Set("Ce-Specversion", "1.0")
	request.Header.Set("Ce-Id", id)
	request.Header.Set("Ce-Team", "risk")
	request.Header.Set("Ce-Source", "my-model")
	if rt.Namespace != "" {
		request.Header.Set("Ce-Namespace", rt.Namespace)
	}
	request.Header.Set("Ce-Type", "io.kubeflow.serving.inference."+kind)
	response := httptest.NewRecorder()
	rt.Current.Ingest.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		rt.T.Fatalf("send an event: got status %d: %s", response.Code, response.Body)
	}
}
