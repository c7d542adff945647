/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	noContentResponse  = "HTTP/1.1 204 No Content\r\n\r\n"
	acceptedResponse   = "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n"
	badRequestResponse = "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"
)

// startRawSink starts a sink whose responses are written directly to the connection by respond, and returns its URL.
func startRawSink(t *testing.T, respond func(conn net.Conn, eventID string)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	serve := func(conn net.Conn) {
		defer conn.Close()
		reader := bufio.NewReader(conn)
		for {
			request, err := http.ReadRequest(reader)
			if err != nil {
				return
			}
			_, _ = io.Copy(io.Discard, request.Body)
			respond(conn, request.Header.Get("Ce-Id"))
		}
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(conn)
		}
	}()
	return "http://" + listener.Addr().String()
}

// The sink's URL is not normalized, and bodies arrive intact on both sides of event.SmallMessageBytes.
func TestRequestURLAndBody(t *testing.T) {
	const requestURI = "/a%2Fb//../c?d=%20&e"
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(_ http.ResponseWriter, r *http.Request) {
		got := r.Method + " http://" + r.Host + r.RequestURI
		if want := "POST " + sink.URL + requestURI; got != want {
			t.Errorf("got request %q, want %q", got, want)
		}
	})
	sender := startSender(t, newConfig(sink.URL+requestURI))

	for i := range 16 {
		body := strings.Repeat("x", i*500)
		sender.Enqueue(newEvent("a", []byte(body)), event.Origin{}, nil)
		sender.drainAndCheckMemory()

		events := sink.acceptedEvents()
		if len(events) != i+1 {
			t.Fatalf("got %d events, want %d", len(events), i+1)
		}
		if got := events[i].body; got != body {
			t.Fatalf("got a body of %d bytes, want the %d bytes that were sent", len(got), len(body))
		}
	}
}

// The sink's certificate must be signed by a system CA or by one from the settings, which can change at run time.
func TestTLSCertificateVerification(t *testing.T) {
	sink := newFakeSink(t, httptest.NewTLSServer)
	config := newConfig(sink.URL)
	sender := startSender(t, config)

	sender.enqueue("a")
	sender.waitForRetry()
	if got := sink.requestCount(); got != 0 {
		t.Errorf("got %d requests at an untrusted sink, want 0", got)
	}

	config.Sink.CACerts = sink.certificatePEM()
	sender.Configure(config)
	if got := sender.drainAndCheckMemory(); got.Sent != 1 {
		t.Errorf("got %+v, want 1 event sent to the trusted sink", got)
	}
}

func TestBearerToken(t *testing.T) {
	claims := base64.RawURLEncoding.EncodeToString([]byte(`{"aud":["the-broker"],"exp":1}`))
	token := "e30." + claims + ".c2ln"
	tokenDir := t.TempDir()
	if err := os.WriteFile(filepath.Join(tokenDir, agentconfig.TokenFile), []byte(token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	tests := []struct {
		name      string
		newServer serverFactory
		audience  string
		want      string
	}{
		{name: "same audience", newServer: httptest.NewTLSServer, audience: "the-broker", want: "Bearer " + token},
		{name: "different audience", newServer: httptest.NewTLSServer, audience: "a-broker"},
		{name: "no audience", newServer: httptest.NewTLSServer},
		{name: "plain HTTP outside the cluster", newServer: httptest.NewServer, audience: "the-broker"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			sink := newFakeSink(t, test.newServer)
			config := newConfig(sink.URL)
			config.TokenDir = tokenDir
			config.Sink.Audience = test.audience
			config.Sink.CACerts = sink.certificatePEM()
			sender := startSender(t, config)

			sender.enqueue("a")
			sender.drainAndCheckMemory()

			if got := sink.singleEvent(t).header.Get("Authorization"); got != test.want {
				t.Errorf("got Authorization %q, want %q", got, test.want)
			}
		})
	}
}

func TestConnectionIsReused(t *testing.T) {
	for name, newServer := range serverFactories {
		t.Run(name, func(t *testing.T) {
			clientAddresses := make(map[string]bool)
			sink := newFakeSink(t, newServer)
			sink.setHandler(func(_ http.ResponseWriter, r *http.Request) { clientAddresses[r.RemoteAddr] = true })
			config := newConfig(sink.URL)
			config.Sink.SkipVerify = true
			sender := startSender(t, config)

			for i := range 10 {
				sender.enqueue(fmt.Sprint(i))
				sender.drainAndCheckMemory()
			}

			if got := len(sink.acceptedEvents()); got != 10 {
				t.Errorf("got %d events, want 10", got)
			}
			if got := len(clientAddresses); got != 1 {
				t.Errorf("got %d connections, want 1", got)
			}
		})
	}
}

func TestTimeoutOnReusedConnection(t *testing.T) {
	for name, newServer := range serverFactories {
		t.Run(name, func(t *testing.T) {
			sink := newFakeSink(t, newServer)
			config := newConfig(sink.URL)
			config.Sink.SkipVerify = true
			config.Delivery.Timeout = time.Second
			sender := startSender(t, config)
			sender.enqueue("a")
			retriesBefore := sender.drainAndCheckMemory().Retried

			sink.setHandler(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			sender.enqueue("b")
			sender.waitFor("a retry", func(stats delivery.Stats) bool { return stats.Retried > retriesBefore })

			sink.setStatus(http.StatusAccepted)
			sender.drainAndCheckMemory()
		})
	}
}

func TestClosedIdleConnectionCausesNoRetry(t *testing.T) {
	sink := newFakeSink(t, httptest.NewServer)
	sender := startSender(t, newConfig(sink.URL))

	for i := range 10 {
		sender.enqueue(fmt.Sprint(i))
		sender.drainAndCheckMemory()
		sink.CloseClientConnections()
	}

	if got := sender.Stats(); got.Sent != 10 || got.Retried != 0 {
		t.Errorf("got %+v, want 10 sent events and no retry", got)
	}
}

func TestConnectionClosedDuringRequestCausesNoRetry(t *testing.T) {
	var once sync.Once
	sinkURL := startRawSink(t, func(conn net.Conn, _ string) {
		once.Do(func() { conn.Close() })
		fmt.Fprint(conn, noContentResponse)
	})
	sender := startSender(t, newConfig(sinkURL))

	sender.enqueue("a")

	if stats := sender.drainAndCheckMemory(); stats.Sent != 1 || stats.Retried != 0 {
		t.Errorf("got %+v, want 1 sent and 0 retried", stats)
	}
}

// The sink sends a TLS close_notify alert together with its response, and leaves the TCP connection open.
func TestTLSCloseNotifyCausesNoRetry(t *testing.T) {
	sink := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		tlsConn := conn.(*tls.Conn)
		tcpConn := tlsConn.NetConn().(*bufferingConn)

		tcpConn.writeBuffer = new(bytes.Buffer)
		fmt.Fprint(tlsConn, noContentResponse)
		_ = tlsConn.CloseWrite()
		// CloseWrite has set a write deadline that is already over.
		_ = tcpConn.SetDeadline(time.Time{})
		_, _ = tcpConn.writeBuffer.WriteTo(tcpConn.Conn)

		_, _ = io.Copy(io.Discard, tlsConn)
	}))
	sink.Listener = bufferingListener{sink.Listener}
	sink.StartTLS()
	defer sink.Close()

	config := newConfig(sink.URL)
	config.Sink.SkipVerify = true
	sender := startSender(t, config)

	for i := range 2 {
		sender.enqueue(fmt.Sprint(i))
		if got := sender.drainAndCheckMemory(); got.Sent != uint64(i+1) || got.Retried != 0 {
			t.Errorf("got %+v, want %d sent events and no retry", got, i+1)
		}
	}
}

// bufferingConn collects writes in writeBuffer, if that is set, so that a test can send them in one TCP segment.
type bufferingConn struct {
	net.Conn
	writeBuffer *bytes.Buffer
}

func (c *bufferingConn) Write(p []byte) (int, error) {
	if c.writeBuffer != nil {
		return c.writeBuffer.Write(p)
	}
	return c.Conn.Write(p)
}

// bufferingListener wraps each accepted connection in a bufferingConn.
type bufferingListener struct{ net.Listener }

func (l bufferingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &bufferingConn{Conn: conn}, err
}

// A response may echo an event's payload, so it must not appear in the log.
func TestMalformedResponseIsNotLogged(t *testing.T) {
	responses := []string{
		"HTTP/1.1 400 Bad Request\r\nContent-Length: secret\r\n\r\n",
		"HTTP/1.1 400 Bad Request\r\nsecret\r\n\r\n",
		"HTTP/1.1 400 Bad Request\r\nA: secret",
	}
	for _, response := range responses {
		sinkURL := startRawSink(t, func(conn net.Conn, _ string) {
			fmt.Fprint(conn, response)
			conn.Close()
		})
		sender := startSender(t, newConfig(sinkURL))

		sender.enqueue("a")
		sender.waitForRetry()

		logEntries := sender.logs.All()
		if len(logEntries) == 0 {
			t.Fatal("got no log entries, want one for the failed attempt")
		}
		for _, logEntry := range logEntries {
			if got := fmt.Sprint(logEntry.ContextMap()); strings.Contains(got, "secret") {
				t.Errorf("got log fields %s, want no part of the response", got)
			}
		}
	}
}

func TestSuccessStatusCountsWhateverFollows(t *testing.T) {
	const okLine = "HTTP/1.1 200 OK\r\n"
	responses := map[string]string{
		"only the status line":  okLine,
		"malformed header":      okLine + "Content-Length: x\r\n\r\n",
		"oversized header":      okLine + "A: " + strings.Repeat("a", 10_000) + "\r\n\r\n",
		"short body":            okLine + "Content-Length: 10\r\n\r\nx",
		"broken chunk":          okLine + "Transfer-Encoding: chunked\r\n\r\nx\r\n",
		"body without a length": okLine + "\r\nx",
		"after 100 Continue":    "HTTP/1.1 100 Continue\r\n\r\n" + okLine + "Content-Length: 10\r\n\r\n",
	}
	for name, response := range responses {
		for _, ending := range []string{"stall", "close"} {
			t.Run(name+", "+ending, func(t *testing.T) {
				var attempts atomic.Int64
				sinkURL := startRawSink(t, func(conn net.Conn, _ string) {
					if attempts.Add(1) > 1 {
						fmt.Fprint(conn, badRequestResponse)
						return
					}
					fmt.Fprint(conn, response)
					if ending == "close" {
						conn.Close()
					}
				})
				sender := startSender(t, newConfig(sinkURL))

				// The second event shows that the first one's response is not mistaken for its own.
				sender.enqueue("accepted")
				sender.drainAndCheckMemory()
				sender.enqueue("rejected")

				if stats := sender.drainAndCheckMemory(); stats.Sent != 1 || stats.Lost[event.LostRejected] != 1 {
					t.Errorf("got %+v, want 1 sent and 1 rejected", stats)
				}
			})
		}
	}
}

// Extra bytes from the sink must not be attributed to the next event. The sink rejects every second event, so a
// misattributed response changes the counters.
func TestResponsesAreMatchedToTheirEvents(t *testing.T) {
	const (
		earlyHints    = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
		other1xx      = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n"
		finalResponse = "%s\r\nContent-Length: 0\r\n\r\n"
	)
	// In each format, %s is the status line.
	responseFormats := map[string]string{
		"early hints":               earlyHints + finalResponse,
		"several 1xx responses":     other1xx + earlyHints + earlyHints + finalResponse,
		"extra response":            finalResponse + acceptedResponse,
		"data after Content-Length": "%s\r\nContent-Length: 2\r\n\r\nno" + acceptedResponse,
		"data after chunks":         "%s\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n" + acceptedResponse,
		"body despite 204":          "%s\r\nContent-Length: 44\r\n\r\n" + acceptedResponse,
	}
	for name, responseFormat := range responseFormats {
		t.Run(name, func(t *testing.T) {
			sinkURL := startRawSink(t, func(conn net.Conn, eventID string) {
				statusLine := "HTTP/1.1 204 No Content"
				if strings.HasPrefix(eventID, "reject") {
					statusLine = "HTTP/1.1 400 Bad Request"
				}
				fmt.Fprintf(conn, responseFormat, statusLine)
			})
			sender := startSender(t, newConfig(sinkURL))

			for i := range 200 {
				sender.enqueue(fmt.Sprint("accept", i))
				sender.enqueue(fmt.Sprint("reject", i))
			}

			if stats := sender.drainAndCheckMemory(); stats.Sent != 200 || stats.Lost[event.LostRejected] != 200 {
				t.Errorf("got %+v, want 200 sent and 200 rejected", stats)
			}
		})
	}
}

func TestUnsolicitedResponseOnIdleConnection(t *testing.T) {
	var lastConn net.Conn
	sinkURL := startRawSink(t, func(conn net.Conn, _ string) {
		lastConn = conn
		fmt.Fprint(conn, badRequestResponse)
	})
	sender := startSender(t, newConfig(sinkURL))

	for i := range 10 {
		sender.enqueue(fmt.Sprint(i))
		sender.drainAndCheckMemory()
		fmt.Fprint(lastConn, acceptedResponse)
	}

	if stats := sender.Stats(); stats.Lost[event.LostRejected] != 10 || stats.Retried != 0 {
		t.Errorf("got %+v, want 10 rejected and 0 retried", stats)
	}
}

// A server may respond to a request that is too large without reading it, and close the connection.
func TestResponseBeforeEndOfRequest(t *testing.T) {
	// This is more than the socket buffers hold, so the write fails.
	const bodyBytes = 32 << 20

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			response := "HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n"
			if request, err := http.ReadRequest(bufio.NewReader(conn)); err == nil && request.ContentLength == 0 {
				response = acceptedResponse
			}
			_, _ = io.WriteString(conn, response)
			conn.Close()
		}
	}()

	config := newConfig("http://" + listener.Addr().String())
	config.Delivery.Retry = new(0)
	sender := startSender(t, config)
	sender.Enqueue(newEvent("a", make([]byte, bodyBytes)), event.Origin{}, nil)

	if stats := sender.drainAndCheckMemory(); stats.OmittedLater["size"] != 1 || stats.Sent != 1 {
		t.Errorf("got %+v, want 1 event sent without its data", stats)
	}
}
