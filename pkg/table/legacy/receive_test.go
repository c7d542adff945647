/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestSlowSendersCostOnlyThemselves: they announce more than the table could hold.
func TestSlowSendersCostOnlyThemselves(t *testing.T) {
	to, _ := open(t, nil)
	server := httptest.NewServer(to.Receiver())
	defer server.Close()
	for range 300 {
		slow, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer slow.Close()
		if _, err := io.WriteString(slow, "POST / HTTP/1.1\r\nHost: table\r\nContent-Type: application/cloudevents+json\r\nContent-Length: 33554432\r\n\r\n{"); err != nil {
			t.Fatal(err)
		}
	}
	for n, size := range []int{1, 1 << 10, 1 << 20, 16 << 20} {
		if status := post(t, server.URL, event("request", n+1, noon, `"`+strings.Repeat("a", size)+`"`)); status != http.StatusOK {
			t.Errorf("an event of %d bytes: status %d", size, status)
		}
	}
}

// pipes is a network within the process, so that the time of a test is that of its bubble.
type pipes chan net.Conn

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	p <- theirs
	return ours, nil
}

func (p pipes) Accept() (net.Conn, error) {
	if connection, open := <-p; open {
		return connection, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// serveOverPipes serves a table over pipes.
func serveOverPipes(t *testing.T) (*table.Table, *http.Client) {
	to, _ := open(t, nil)
	network := make(pipes)
	server := &http.Server{Handler: to.Receiver()}
	go func() { _ = server.Serve(network) }()
	client := &http.Client{Transport: &http.Transport{DialContext: network.dial}}
	t.Cleanup(func() {
		client.CloseIdleConnections()
		_ = server.Shutdown(context.Background())
	})
	return to, client
}

// pause is a part of a body that comes when it is closed, and is empty.
type pause chan struct{}

func (p pause) Read([]byte) (int, error) {
	<-p
	return 0, io.EOF
}

func megabytes(n int) io.Reader { return strings.NewReader(strings.Repeat("a", n<<20)) }

// send sends an event that a table takes, and doesn't keep.
func send(t *testing.T, client *http.Client, body ...io.Reader) *http.Response {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://table", io.MultiReader(body...))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Ce-Source": {"test"}, "Ce-Type": {"com.example.test"}}
	response, err := client.Do(request)
	if err != nil {
		t.Error(err)
		return new(http.Response)
	}
	response.Body.Close()
	return response
}

// TestSendersThatRest are ended. Until then they may have all the room, and only large events wait for it.
func TestSendersThatRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to, client := serveOverPipes(t)
		end := make(pause)
		defer close(end)
		resting := make(chan int)
		for range 3 {
			go func() { resting <- send(t, client, megabytes(31), end).StatusCode }()
			synctest.Wait()
		}
		if response := send(t, client, strings.NewReader("{}")); response.StatusCode != http.StatusOK {
			t.Errorf("a small event: %s", response.Status)
		}
		if response := send(t, client, megabytes(1)); response.StatusCode != http.StatusServiceUnavailable || response.Header.Get("Retry-After") == "" {
			t.Errorf("a large event: %s, %v", response.Status, response.Header)
		}
		for range 3 {
			if status := <-resting; status != http.StatusRequestTimeout {
				t.Errorf("a sender that rests: status %d", status)
			}
		}
		if response := send(t, client, megabytes(1)); response.StatusCode != http.StatusOK {
			t.Errorf("a large event, later: %s", response.Status)
		}
		page := httptest.NewRecorder()
		if to.Metrics(page, nil); !strings.Contains(page.Body.String(), "\nsidenote_table_events_rejected_total 4\n") {
			t.Error(page.Body)
		}
	})
}

// TestABurstWaits: more events come at once than the table has room for, and each is taken.
func TestABurstWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := serveOverPipes(t)
		var sending sync.WaitGroup
		half := make(pause)
		for range 50 {
			sending.Go(func() {
				if response := send(t, client, megabytes(2), half, megabytes(2)); response.StatusCode != http.StatusOK {
					t.Error(response.Status)
				}
			})
		}
		synctest.Wait()
		close(half)
		sending.Wait()
	})
}

// TestAttributesInABody are as small as those in a header.
func TestAttributesInABody(t *testing.T) {
	to, _ := open(t, nil)
	receiver := to.Receiver()
	const start = `{"specversion":"1.0","id":"1","source":"fraud","type":"io.kubeflow.serving.inference.request"`
	for more, want := range map[string]int{
		`,"data":{"instances":[[1],[2]]}`:                        http.StatusOK,
		`,"data":{"text":"` + strings.Repeat("a", 1<<20) + `"}`:  http.StatusOK,
		`,"data_base64":"` + strings.Repeat("aaaa", 1<<18) + `"`: http.StatusOK,
		`,"team":"` + strings.Repeat("a", 1<<10) + `"`:           http.StatusOK,
		`,"team":"` + strings.Repeat("a", 1<<20) + `"`:           http.StatusBadRequest,
		`,"team":["risk"]`:        http.StatusBadRequest,
		`,"data_base64":["aaaa"]`: http.StatusBadRequest,
	} {
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(start+more+"}"))
		r.Header.Set("Content-Type", "application/cloudevents+json")
		w := httptest.NewRecorder()
		if receiver.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%.40s: status %d, want %d: %s", more, w.Code, want, w.Body)
		}
	}
}
