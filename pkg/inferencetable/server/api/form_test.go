/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestLongFilterWorksOnEveryReadingRoute(t *testing.T) {
	filter := table.Filter{Where: map[string][]string{}}
	for i := range 1000 {
		filter.Where["user_id"] = append(filter.Where["user_id"], fmt.Sprintf("user-%040d", i))
	}
	for _, req := range []request{
		{path: "/exchanges"}, {path: "/search"}, {path: "/aggregate"}, {path: "/count"}, {path: "/conversations"},
		{path: "/metadata-keys"}, {path: "/engine"}, {path: "/tail"}, {path: "/scores/search", isInternal: true},
	} {
		req.filter = filter
		store := new(fakeStore)
		sent, response := recordCall(t, NewServer(store, nil, zap.NewNop()), func(client *Client) {
			_, _ = callJSON[any](t.Context(), client, req)
		})
		// Without a feed, /tail answers with its own error.
		isServed := strings.Contains(fmt.Sprint(store.arguments), filter.Where["user_id"][999]) ||
			strings.Contains(response.Body.String(), "receives no events")
		if len(sent.RequestURI) > maxQueryBytes || !isServed {
			t.Errorf("%s: sent a URL of %d bytes, and got %d %.200s", req.path, len(sent.RequestURI), response.Code, response.Body)
		}
	}
}

func TestClientThatReadsLastSeesTheLimit(t *testing.T) {
	server := httptest.NewServer(NewServer(new(fakeStore), nil, zap.NewNop()))
	defer server.Close()
	line := strings.Repeat(" ", 10_000) + `{"exchange":"c-1","name":"helpful","value":1,"id":"a"}` + "\n"
	body := strings.Repeat(line, 3*table.MaxScoreRequestBytes/len(line))
	for path, want := range map[string]string{"/scores": "exceeds 16 MiB", "/count": "exceed 8 MiB"} {
		connection, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
		_, err = fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", Prefix+path, len(body), body)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		response, err := http.ReadResponse(bufio.NewReader(connection), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(response.Body); !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %q", path, got, want)
		}
	}
}
