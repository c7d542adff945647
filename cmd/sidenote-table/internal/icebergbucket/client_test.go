/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// openREST returns a function that lists the tables of a REST catalog again in each call.
func openREST(t *testing.T, query string, handler http.HandlerFunc) (list func() error) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	bucket, err := icebergbucket.Open(t.Context(), server.URL+query, objstore.NewDirectory(t.TempDir(), fsync.None{}), nil)
	must(t, err)
	return func() error {
		bucket.(objstore.Catalog).Invalidate()
		_, err := bucket.List(t.Context(), "month=")
		return err
	}
}

func TestCatalogThatIsDownOrRefusesItsToken(t *testing.T) {
	t.Setenv("ICEBERG_CREDENTIAL", "id:secret")
	// The catalog is down while its signing key is 0. From 3 on, a gateway refuses old tokens in plain text.
	var key atomic.Int64
	list := openREST(t, "", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch current := key.Load(); {
		case current == 0:
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.HasSuffix(r.URL.Path, "/oauth/tokens"):
			fmt.Fprintf(w, `{"access_token": "%d", "token_type": "bearer", "expires_in": 3600}`, current)
		case r.Header.Get("Authorization") == fmt.Sprint("Bearer ", current):
			_, _ = io.WriteString(w, "{}")
		case current < 3:
			w.WriteHeader(http.StatusUnauthorized)
		default:
			http.Error(w, "Jwt verification fails", http.StatusUnauthorized)
		}
	})
	wantError(t, list(), table.ErrUnavailable)
	for range 2 {
		key.Add(1)
		must(t, list())
	}
	key.Add(1)
	wantError(t, list(), table.ErrUnavailable)
	must(t, list())
}

func TestOwnKeysReplaceVendedCredentials(t *testing.T) {
	for _, test := range []struct{ ownKey, query, want string }{
		{want: "vended-credentials"},
		{ownKey: "id", want: "none"},
		{ownKey: "id", query: "?header.X-Iceberg-Access-Delegation=vended-credentials", want: "vended-credentials"},
	} {
		t.Setenv("AWS_ACCESS_KEY_ID", test.ownKey)
		list := openREST(t, test.query, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("X-Iceberg-Access-Delegation"); got != test.want {
				t.Errorf("%+v: got the delegation %q", test, got)
			}
			_, _ = io.WriteString(w, "{}")
		})
		must(t, list())
	}
}
