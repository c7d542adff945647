/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/trino"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// secret must be in no error.
const secret = "s3cret"

var (
	privateQuery = table.AggregateQuery{Filter: table.Filter{Where: map[string][]string{"user_id": {secret}}}}
	someTables   = [][]string{{"missing", "risk"}}
)

// firstPage is the beginning of a result for privateQuery. It takes the URL of the next page.
const firstPage = `{"id": "1", "nextUri": %q, "data": [[0, 1, 1]], "columns": [
	{"name": "a", "type": "bigint", "typeSignature": {"rawType": "bigint"}},
	{"name": "b", "type": "bigint", "typeSignature": {"rawType": "bigint"}},
	{"name": "c", "type": "bigint", "typeSignature": {"rawType": "bigint"}}]}`

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, address string) *trino.Client {
	t.Helper()
	client, err := trino.Open(address)
	check(t, err)
	t.Cleanup(func() { check(t, client.Close()) })
	return client
}

// serveTLS returns the URL of a server whose certificate the next clients trust.
func serveTLS(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	t.Setenv("TRINO_CA_CERTS", string(certificate))
	return server.URL
}

// servePages answers a statement with one group, and leaves the rest of the result to a handler.
func servePages(t *testing.T, rest http.HandlerFunc) *trino.Client {
	t.Helper()
	return open(t, serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/statement":
			fmt.Fprintf(w, `{"id": "1", "nextUri": "https://%s/first"}`, r.Host)
		case "/first":
			fmt.Fprintf(w, firstPage, "https://"+r.Host+"/"+secret)
		default:
			rest(w, r)
		}
	})+"/iceberg")
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func expectUnavailable(t *testing.T, err error, want string) {
	t.Helper()
	message := fmt.Sprint(err)
	if !errors.Is(err, table.ErrUnavailable) || !strings.Contains(message, want) || strings.Contains(message, secret) {
		t.Errorf("got %v, want ErrUnavailable with %q and without %q", err, want, secret)
	}
}

func TestStatementStartsOverWithoutItsSnapshot(t *testing.T) {
	for name, want := range map[string]int64{"ICEBERG_INVALID_METADATA": 3, "PERMISSION_DENIED": 1} {
		var attempts atomic.Int64
		client := open(t, serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				fmt.Fprintf(w, `{"id": "%d", "nextUri": "https://%s/first"}`, attempts.Add(1), r.Host)
				return
			}
			fmt.Fprintf(w, `{"id": "1", "error": {"errorName": %q}}`, name)
		})+"/iceberg")
		_, err := client.Aggregate(t.Context(), privateQuery, someTables, nil)
		expectUnavailable(t, err, name)
		if got := attempts.Load(); got != want {
			t.Errorf("%s: got %d attempts, want %d", name, got, want)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	tests := []struct{ address, variables, want string }{
		{"trino:8080/iceberg", "", "must be http"},
		{"http://trino:8080", "", "CATALOG"},
		{"http://trino:8080/iceberg/sidenote", "", "CATALOG"},
		{"https://trino/iceberg?accessToken=" + secret, "", "must be http"},
		{"https://ada:" + secret + "@trino:port/iceberg", "", "must be http"},
		{"https://ada:" + secret + "@trino/iceberg", "", "TRINO_PASSWORD"},
		{"http://trino/iceberg", "TRINO_PASSWORD", "use https"},
		{"http://trino/iceberg", "TRINO_TOKEN", "use https"},
		{"https://trino/iceberg", "TRINO_PASSWORD TRINO_TOKEN", "either"},
		{"https://trino/iceberg", "TRINO_CA_CERTS", "PEM"},
	}
	for _, test := range tests {
		t.Run(test.address+" "+test.variables, func(t *testing.T) {
			for name := range strings.FieldsSeq(test.variables) {
				t.Setenv(name, secret)
			}
			_, err := trino.Open(test.address)
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), secret) {
				t.Errorf("got %v, want an error with %q and without %q", err, test.want, secret)
			}
		})
	}
}

func TestQueriesWithoutStatement(t *testing.T) {
	client := open(t, serveTLS(t, func(http.ResponseWriter, *http.Request) { t.Error("Trino was asked") })+"/iceberg")
	tests := map[string]struct {
		query  table.AggregateQuery
		tables [][]string
		want   string
	}{
		"no tables":      {want: "<nil>"},
		"words":          {table.AggregateQuery{Filter: table.Filter{Search: "parcel"}}, someTables, "words"},
		"invalid UTF-8":  {table.AggregateQuery{Filter: table.Filter{IDs: []string{"a\xff"}}}, someTables, "UTF-8"},
		"unknown column": {table.AggregateQuery{Sums: []string{`status"`}}, someTables, "cannot aggregate"},
		"quote in table": {tables: [][]string{{"sidenote", `a"b`}}, want: "cannot query the table"},
		"odd namespace":  {tables: [][]string{{"a?", "risk"}}, want: "cannot query the table"},
	}
	for name, test := range tests {
		_, err := client.Aggregate(t.Context(), test.query, test.tables, nil)
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

func TestRequestHasValuesOnlyAsParameters(t *testing.T) {
	t.Setenv("TRINO_TOKEN", "token")
	requests := make(chan string, 1)
	client := open(t, serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer token" || r.Header.Get("X-Trino-Catalog") != "iceberg" {
			t.Errorf("wrong headers: %v", r.Header)
		}
		body, _ := io.ReadAll(r.Body)
		requests <- string(body)
		w.WriteHeader(http.StatusForbidden)
	})+"/iceberg")

	query := table.AggregateQuery{
		Filter: table.Filter{
			Where:       map[string][]string{"id": {secret}, secret: {secret}, "score." + secret: {secret}},
			Comparisons: []table.Comparison{{Field: "model", Operator: table.Less, Value: secret}},
			Scope:       &table.Scope{TeamBy: secret, Teams: []string{secret}},
			IDs:         []string{secret},
		},
		GroupBy: []string{secret, "score." + secret},
		Sums:    []string{"score." + secret},
	}
	_, err := client.Aggregate(t.Context(), query, [][]string{{"a", "b", "risk"}, {"a", "b", "risk"}}, someTables)
	expectUnavailable(t, err, "403 Forbidden")
	statement, parameters, _ := strings.Cut(<-requests, "' USING ")
	if strings.Contains(statement, secret) || !strings.Contains(parameters, secret) {
		t.Errorf("%s is not only among the parameters of %s", secret, statement)
	}
	if count := strings.Count(statement, `FROM "a.b"."risk"`); count != 1 {
		t.Errorf("the table is read %d times by %s", count, statement)
	}
}

func TestFailureAfterFirstGroup(t *testing.T) {
	tests := map[string]http.HandlerFunc{
		"REMOTE_TASK_ERROR": respond(200, `{"id": "1", "error": {"errorName": "REMOTE_TASK_ERROR", "message": "s3cret"}}`),
		"410 Gone":          respond(http.StatusGone, secret),
		"unexpected EOF":    respond(200, `{"id": "1", "data": [[`),
		"process-forwarded": respond(200, `{"id": "1", "nextUri": "http://127.0.0.1:1/s3cret"}`),
		"without TLS": respond(200, `{"id": "1", "data": {"encoding": "json", "segments": [{"type": "spooled",
			"uri": "http://127.0.0.1:1/s3cret", "ackUri": "http://127.0.0.1:1/s3cret",
			"metadata": {"rowOffset": 0, "rowsCount": 1, "segmentSize": 9}}]}}`),
	}
	for want, rest := range tests {
		t.Run(want, func(t *testing.T) {
			result, err := servePages(t, rest).Aggregate(t.Context(), privateQuery, someTables, nil)
			expectUnavailable(t, err, want)
			if len(result.Groups) > 0 {
				t.Errorf("got a part of the result: %v", result.Groups)
			}
		})
	}
}

func TestUnknownCertificate(t *testing.T) {
	address := serveTLS(t, func(http.ResponseWriter, *http.Request) { t.Error("Trino was asked") })
	t.Setenv("TRINO_CA_CERTS", "")
	_, err := open(t, address+"/iceberg").Aggregate(t.Context(), privateQuery, someTables, nil)
	expectUnavailable(t, err, "certificate")
}

func TestTrinoIsDown(t *testing.T) {
	server := httptest.NewServer(nil)
	server.Close()
	_, err := open(t, server.URL+"/iceberg").Aggregate(t.Context(), privateQuery, someTables, nil)
	expectUnavailable(t, err, "connection refused")
}

func TestFifthStatementWaits(t *testing.T) {
	var arrived atomic.Int32
	var busy, callers sync.WaitGroup
	busy.Add(4)
	release := make(chan struct{})
	client := servePages(t, func(w http.ResponseWriter, _ *http.Request) {
		if arrived.Add(1) <= 4 {
			busy.Done()
			<-release
		}
		fmt.Fprint(w, `{"id": "1"}`)
	})
	for range 4 {
		callers.Go(func() {
			if result, err := client.Aggregate(t.Context(), privateQuery, someTables, nil); len(result.Groups) != 1 {
				t.Errorf("got %v and %v, want one group", result, err)
			}
		})
	}
	busy.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := client.Aggregate(ctx, privateQuery, someTables, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the caller to give up waiting", err)
	}
	close(release)
	callers.Wait()
}

func TestGroupsAreReserved(t *testing.T) {
	client := servePages(t, respond(200, `{"id": "1"}`))
	ctx, lease := membudget.New(1<<30, nil).Open(t.Context(), membudget.Read, "")
	defer lease.Close()
	ctx, _ = membudget.WithScope(ctx, 1)
	if _, err := client.Aggregate(ctx, privateQuery, someTables, nil); !errors.Is(err, membudget.ErrScopeFull) {
		t.Errorf("got %v, want %v", err, membudget.ErrScopeFull)
	}
}
