/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// openREST returns a function that lists and opens the files of a REST catalog again in each call.
func openREST(t *testing.T, query string, handler http.HandlerFunc) (list func() error) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	bucket, err := icebergbucket.Open(t.Context(), server.URL+query, objstore.NewDirectory(t.TempDir(), fsync.None{}), nil)
	must(t, err)
	return func() error {
		bucket.(objstore.Catalog).Invalidate()
		objects, err := bucket.List(t.Context(), "month=2026-01/")
		for _, object := range objects {
			_, err = bucket.Open(t.Context(), object)
		}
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
			w.WriteHeader(http.StatusBadGateway)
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

func TestOnlyTheCatalogSaysThatNothingExists(t *testing.T) {
	typed := func(errorType string) string { return `{"error": {"code": 404, "type": "` + errorType + `"}}` }
	for body, isEmpty := range map[string]bool{
		typed("NoSuchNamespaceException"): true,
		typed("NamespaceNotFound"):        true,
		typed("NoSuchWarehouseException"): false,
		`{"message": "no Route matched"}`: false,
		"404 page not found":              false,
		"":                                false,
	} {
		err := openREST(t, "", func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/config") {
				_, _ = io.WriteString(w, "{}")
				return
			}
			http.Error(w, body, http.StatusNotFound)
		})()
		if isEmpty != (err == nil) || isEmpty == errors.Is(err, table.ErrUnavailable) {
			t.Errorf("%q: got the error %v, want empty = %t", body, err, isEmpty)
		}
	}
}

func TestListedTableThatIsNotFoundIsUnreadable(t *testing.T) {
	for _, isDropped := range []bool{false, true} {
		var listings atomic.Int64
		err := openREST(t, "", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasSuffix(r.URL.Path, "/tables/risk"):
				http.Error(w, `{"error": {"code": 404, "type": "NoSuchTableException"}}`, http.StatusNotFound)
			case strings.HasSuffix(r.URL.Path, "/tables") && (listings.Add(1) == 1 || !isDropped):
				_, _ = io.WriteString(w, `{"identifiers": [{"namespace": ["sidenote"], "name": "risk"}]}`)
			default:
				_, _ = io.WriteString(w, "{}")
			}
		})()
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable == isDropped || isDropped != (err == nil) {
			t.Errorf("dropped = %t: got the error %v", isDropped, err)
		}
	}
}

func TestThrottledReadsAreRepeated(t *testing.T) {
	for _, test := range []struct {
		suffix, retryAfter string
		status             int
		wantPause          time.Duration
	}{
		{"/tables", "1", http.StatusTooManyRequests, time.Second},
		{"/config", "", http.StatusServiceUnavailable, 500 * time.Millisecond},
		{"/tables", "", http.StatusForbidden, 0},
	} {
		var isRefused atomic.Bool
		start := time.Now()
		err := openREST(t, "", func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, test.suffix) && !isRefused.Swap(true) {
				w.Header().Set("Retry-After", test.retryAfter)
				http.Error(w, "Not now", test.status)
				return
			}
			_, _ = io.WriteString(w, "{}")
		})()
		if (err == nil) != (test.wantPause > 0) || time.Since(start) < test.wantPause {
			t.Errorf("%+v: got the error %v after %s", test, err, time.Since(start))
		}
	}
}
