/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upload

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

// The handler stands for a ReverseProxy whose transport gets to the body only after the model server's final header.
func TestContinuePrecedesAnEarlyResponse(t *testing.T) {
	const sized, chunked = "Content-Length: 5", "Transfer-Encoding: chunked"
	tests := []struct {
		name, framing, upload string
		fromModel             []int
		skipsBody             bool
		want                  []int
		wantBody              string
	}{
		{"model sends 100", sized, "hello", []int{100, 200}, false, []int{100, 200}, "hello"},
		{"model sends no 100", sized, "hello", []int{200}, false, []int{100, 200}, "hello"},
		{"failure after 100", sized, "hello", []int{100, 500}, false, []int{100, 500}, "hello"},
		{"chunks", chunked, "5\r\nhello\r\n0\r\n\r\n", []int{200}, false, []int{100, 200}, "hello"},
		{"refusal", sized, "", []int{413}, true, []int{413}, ""},
		{"success without the body", sized, "", []int{200}, true, []int{200}, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(inner http.ResponseWriter, r *http.Request) {
				w := &ResponseWriter{ResponseWriter: inner, Body: NewBody(r)}
				_ = http.NewResponseController(w).EnableFullDuplex()
				received := make(chan []byte, 1)
				time.AfterFunc(20*time.Millisecond, func() {
					if test.skipsBody {
						w.Body.Close()
					}
					data, _ := io.ReadAll(w.Body)
					received <- data
				})
				for _, status := range test.fromModel {
					w.WriteHeader(status)
				}
				_ = http.NewResponseController(w).Flush()
				_, _ = w.Write(<-received)
			}))
			defer server.Close()
			conn, err := net.Dial("tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
			fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: model\r\nExpect: 100-continue\r\n%s\r\n\r\n", test.framing)

			var got []int
			var response *http.Response
			for reader := bufio.NewReader(conn); response == nil || response.StatusCode < http.StatusOK; {
				if response, err = http.ReadResponse(reader, nil); err != nil {
					t.Fatal(err)
				}
				got = append(got, response.StatusCode)
				if response.StatusCode == http.StatusContinue {
					_, _ = io.WriteString(conn, test.upload)
				}
			}
			body, err := io.ReadAll(response.Body)
			if !slices.Equal(got, test.want) || string(body) != test.wantBody || err != nil {
				t.Errorf("got %v with %q and error %v, want %v with %q", got, body, err, test.want, test.wantBody)
			}
		})
	}
}
