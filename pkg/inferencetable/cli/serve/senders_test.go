/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

func TestTableRemembersItsSenders(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, routes := t.TempDir(), filepath.Join(t.TempDir(), "routes")
	for i, start := range []struct {
		args                            string
		lacksFile, hasRoutes, hasIssuer bool
	}{
		{},
		{args: "--routes=" + routes, hasRoutes: true},
		{hasRoutes: true},
		{lacksFile: true},
		{hasRoutes: true},
		{args: "--issuer=https://127.0.0.1:0 --sender=system:serviceaccount:a:b", hasIssuer: true},
		{hasIssuer: true},
		{args: "--sender=none"},
		{},
	} {
		must(os.WriteFile(routes, []byte("a /0123456789abcdef0123456789abcdef a"), 0o600))
		if start.lacksFile {
			must(os.Remove(routes))
		}
		var options tableOptions
		options.server.DB.Dir, options.server.DB.Syncer, options.server.Logger = dir, fsync.None{}, zap.NewNop()
		command := new(cobra.Command)
		options.addEventFlags(command)
		must(command.ParseFlags(strings.Fields(start.args)))
		options.complete(command.Flags())
		must(options.restrictSenders())
		s, err := embedded.Open(options.server)
		must(err)
		must(s.Close())

		if routes := options.server.Routes; routes != nil {
			want := http.StatusForbidden
			if start.args == "" {
				want = http.StatusServiceUnavailable
			}
			for path, want := range map[string]int{"/": want, "/a-strangers-guess": http.StatusForbidden} {
				response := httptest.NewRecorder()
				s.EventHandler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, path, nil))
				if response.Code != want {
					t.Errorf("start %d with %+v: got status %d at %s, want %d", i, start, response.Code, path, want)
				}
			}
		}
		hasRoutes, hasIssuer := options.server.Routes != nil, options.server.Authenticator != nil
		if hasRoutes != start.hasRoutes || hasIssuer != start.hasIssuer {
			t.Errorf("start %d with %+v: got routes %t, and an issuer %t", i, start, hasRoutes, hasIssuer)
		}
	}
}
