/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/spool"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// broker is a receiver that keeps the events to which it responded with 202.
type broker struct {
	*httptest.Server
	mu       sync.Mutex
	respond  func(http.ResponseWriter, *http.Request)
	requests int
	taken    []taken
}

type taken struct {
	id, body string
	header   http.Header
}

func newBroker(t *testing.T, start func(http.Handler) *httptest.Server) *broker {
	b := new(broker)
	b.Server = start(b)
	t.Cleanup(b.Close)
	return b
}

func (b *broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	b.mu.Lock()
	respond := b.respond
	b.requests++
	b.mu.Unlock()
	recorder := httptest.NewRecorder()
	recorder.Code = http.StatusAccepted
	if respond != nil {
		respond(recorder, r)
	}
	if recorder.Code == http.StatusAccepted && err == nil {
		b.mu.Lock()
		b.taken = append(b.taken, taken{r.Header.Get("Ce-Id"), string(body), r.Header})
		b.mu.Unlock()
	}
	for name, values := range recorder.Header() {
		w.Header()[name] = values
	}
	w.WriteHeader(recorder.Code)
	_, _ = io.Copy(w, recorder.Body)
}

func (b *broker) responds(status int) {
	b.does(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}

func (b *broker) does(respond func(http.ResponseWriter, *http.Request)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.respond = respond
}

func (b *broker) events() []taken {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.taken)
}

// agent is a running Sender and its budget.
type agent struct {
	*delivery.Sender
	t      *testing.T
	budget *memory.Limiter
	logs   *observer.ObservedLogs
	end    func()
}

func run(t *testing.T, settings delivery.Config) *agent {
	a := &agent{t: t, budget: memory.NewLimiter(1 << 20)}
	seen, logs := observer.New(zap.DebugLevel)
	a.logs = logs
	a.Sender = delivery.New(settings, a.budget, zaptest.NewLogger(t, zaptest.WrapOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, seen)
	}))))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		a.Run(ctx)
	}()
	a.end = sync.OnceFunc(func() {
		cancel()
		<-ended
	})
	t.Cleanup(a.end)
	return a
}

func to(url string) delivery.Config {
	return delivery.Config{Sink: agentconfig.Destination{URL: url}}
}

// send sends an event with this id, which is a word, and holds a KiB.
func (a *agent) send(id string) {
	a.t.Helper()
	a.Enqueue(event.New([]event.Attribute{{Name: "id", Value: id}}, "text/plain", []byte("of "+id)), a.budget.Reserve(1<<10))
}

// await waits until the counts are so.
func (a *agent) await(what string, so func(delivery.Stats) bool) delivery.Stats {
	a.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		counts := a.Stats()
		if so(counts) {
			return counts
		}
		if time.Now().After(deadline) {
			a.t.Fatalf("not in a minute: %s: %+v", what, counts)
		}
	}
}

func (a *agent) atRest() delivery.Stats {
	a.t.Helper()
	counts := a.await("every event has ended", func(c delivery.Stats) bool { return c.Pending == 0 })
	if used := a.budget.Used(); used != 0 {
		a.t.Errorf("%d bytes are held for nothing", used)
	}
	return counts
}

// TestResponses: each status decides over the event as the data-plane contract of Knative has it.
func TestResponses(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	elsewhere := newBroker(t, httptest.NewServer)
	for status, want := range map[int]string{
		200: "sent", 202: "sent", 204: "sent", 299: "sent",
		301: "lost", 307: "lost", 400: "lost", 401: "lost", 403: "lost", 413: "lost", 418: "lost",
		404: "again", 408: "again", 409: "again", 429: "again", 500: "again", 503: "again", 599: "again",
	} {
		a := run(t, to(sink.URL))
		first := true
		sink.does(func(w http.ResponseWriter, _ *http.Request) {
			if first {
				w.Header().Set("Location", elsewhere.URL)
				w.Header()["retry-after"] = []string{"1"}
				w.WriteHeader(status)
				_, _ = w.Write([]byte(strings.Repeat("x", status%2*(100<<10)))) // Some are long.
			}
			first = false
		})
		a.send("a")
		begun := time.Now()
		c := a.atRest()
		if asked := status == 429 || status == 503; asked && time.Since(begun) < time.Second {
			t.Errorf("%d: the sink was not left alone", status)
		}
		if got := fmt.Sprint(c.Sent, c.Lost["rejected"], c.Retried); got != map[string]string{"sent": "1 0 0", "lost": "0 1 0", "again": "1 0 1"}[want] {
			t.Errorf("%d: want %s, got %+v", status, want, c)
		}
	}
	if elsewhere.requests > 0 {
		t.Error("a redirect was followed")
	}
}

// TestTheLogHasTheStatusOfARefusal once, however many events are refused.
func TestTheLogHasTheStatusOfARefusal(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	sink.responds(http.StatusRequestEntityTooLarge)
	a := run(t, to(sink.URL))
	for _, id := range []string{"a", "b", "c"} {
		a.send(id)
	}
	a.atRest()
	told := func() int { return a.logs.FilterField(zap.Int("status", http.StatusRequestEntityTooLarge)).Len() }
	a.await("the log has it", func(delivery.Stats) bool { return told() > 0 }) // It is written after the event has ended.
	if told() != 1 {
		t.Errorf("the log has it %d times", told())
	}
}

// TestCountsAddUpAtAnyInstant, while a sink does what it likes.
func TestCountsAddUpAtAnyInstant(t *testing.T) {
	sink, letters := newBroker(t, httptest.NewServer), newBroker(t, httptest.NewServer)
	sink.does(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(time.Duration(rand.IntN(3)) * time.Millisecond)
		w.WriteHeader([]int{202, 202, 202, 400, 500, 503}[rand.IntN(6)])
	})
	letters.does(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader([]int{202, 202, 400, 503}[rand.IntN(4)]) })
	settings := to(sink.URL)
	retry, delay := 2, time.Millisecond
	settings.SpoolDir, settings.SpoolBytes = t.TempDir(), 1<<20
	settings.Delivery = agentconfig.Delivery{Retry: &retry, BackoffDelay: &delay, DeadLetterSink: &agentconfig.Destination{URL: letters.URL}}
	a := run(t, settings)
	check := func(c delivery.Stats) {
		ended := c.Sent + c.DeadLettered + c.Pending
		for _, lost := range c.Lost {
			ended += lost
		}
		if c.Numbered+c.Recovered != ended {
			t.Errorf("the counts don't add up: %+v", c)
		}
	}
	var group sync.WaitGroup
	for client := range 4 {
		group.Go(func() {
			for n := range 200 {
				a.send(fmt.Sprintf("%d-%d", client, n))
				if n%50 == 0 {
					a.RecordLost(event.LostMemory)
					a.Configure(settings)
				}
				check(a.Stats())
			}
		})
	}
	group.Wait()
	c := a.atRest()
	check(c)
	seen := make(map[string]bool)
	for _, e := range append(sink.events(), letters.events()...) {
		seen[e.header.Get("Ce-Agentsequence")] = true
	}
	gaps := c.Numbered - uint64(len(seen))
	for _, lost := range c.Lost {
		gaps -= lost
	}
	if gaps != 0 || c.Numbered != 816 {
		t.Errorf("%d events arrived: %+v", len(seen), c)
	}
}

// TestDeadLetters: a dead letter is the event, and says how the sink responded.
func TestDeadLetters(t *testing.T) {
	sink, letters := newBroker(t, httptest.NewServer), newBroker(t, httptest.NewServer)
	sink.does(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = w.Write([]byte("no tea"))
	})
	settings := to(sink.URL + "/path")
	settings.Delivery.DeadLetterSink = &agentconfig.Destination{URL: letters.URL}
	a := run(t, settings)
	e := event.New([]event.Attribute{{Name: "id", Value: "a"}}, "text/plain", []byte("of a"))
	a.Enqueue(e, a.budget.Reserve(1<<10))
	a.atRest()
	if got := e.Extensions(); len(got) != 1 {
		t.Errorf("got extensions %v on the original event, want only agentsequence", got)
	}
	got := letters.events()[0]
	want := map[string]string{
		"Ce-Id": "a", "Ce-Agentsequence": "000000000001", "Ce-Knativeerrordest": sink.URL + "/path",
		"Ce-Knativeerrorcode": "418", "Ce-Knativeerrordata": base64.StdEncoding.EncodeToString([]byte("no tea")),
	}
	for name, value := range want {
		if got.header.Get(name) != value {
			t.Errorf("%s is %q, want %q", name, got.header.Get(name), value)
		}
	}
	if got.body != "of a" {
		t.Errorf("the body is %q", got.body)
	}
}

// TestTLS: a sink's certificate must come from an authority of the system or of the document, which may
// change.
func TestTLS(t *testing.T) {
	sink := newBroker(t, httptest.NewTLSServer)
	sink.Config.ErrorLog = nil
	a := run(t, to(sink.URL))
	a.send("a")
	a.await("the sink is not trusted", func(c delivery.Stats) bool { return c.Retried > 0 })
	if sink.requests > 0 {
		t.Error("an event went to a sink that nobody trusts")
	}
	settings := to(sink.URL)
	settings.Sink.CACerts = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sink.Certificate().Raw}))
	a.Configure(settings)
	a.atRest()
}

// TestToken: a token goes to a sink that asks for its audience, if nobody else can read it.
func TestToken(t *testing.T) {
	directory := t.TempDir()
	claims := base64.RawURLEncoding.EncodeToString([]byte(`{"aud":["the-broker"],"exp":1}`))
	if err := os.WriteFile(filepath.Join(directory, agentconfig.TokenFile), []byte("e30."+claims+".c2ln\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		start    func(http.Handler) *httptest.Server
		audience string
		want     string
	}{
		"its audience":        {httptest.NewTLSServer, "the-broker", "Bearer e30." + claims + ".c2ln"},
		"another audience":    {httptest.NewTLSServer, "a-broker", ""},
		"no audience":         {httptest.NewTLSServer, "", ""},
		"without TLS, abroad": {httptest.NewServer, "the-broker", ""},
	} {
		sink := newBroker(t, test.start)
		settings := to(sink.URL)
		settings.TokenDir, settings.Sink.Audience = directory, test.audience
		if certificate := sink.Certificate(); certificate != nil {
			settings.Sink.CACerts = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}))
		}
		a := run(t, settings)
		a.send("a")
		a.atRest()
		if got := sink.events()[0].header.Get("Authorization"); got != test.want {
			t.Errorf("%s: the sink got %q", name, got)
		}
	}
}

// TestStdout: each event is one line of JSON.
func TestStdout(t *testing.T) {
	standard := os.Stdout
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	os.Stdout = writer
	defer func() { os.Stdout = standard }()
	a := run(t, to(agentconfig.Stdout))
	a.send("a")
	line, err := bufio.NewReader(reader).ReadString('\n')
	if err != nil || !strings.Contains(line, `"id":"a"`) || !strings.Contains(line, `"agentsequence":"000000000001"`) {
		t.Errorf("the line is %q, %v", line, err)
	}
	a.atRest()
}

// TestAPanicCostsOneEvent: an event without a name for an attribute can't be encoded.
func TestAPanicCostsOneEvent(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	a := run(t, to(sink.URL))
	a.Enqueue(event.New([]event.Attribute{{}}, "", nil), nil)
	a.send("a")
	if c := a.atRest(); c.Lost[event.LostPanic] != 1 || c.Sent != 1 {
		t.Errorf("%+v", c)
	}
}

// TestTheSpoolOutlivesTheProcess: what waited for the sink is sent by the next process, as it was.
func TestTheSpoolOutlivesTheProcess(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	sink.responds(http.StatusServiceUnavailable)
	settings := to(sink.URL)
	settings.SpoolDir = t.TempDir() // Without a limit there is a default.
	killed := run(t, settings)
	for n := range 100 {
		killed.send(fmt.Sprint("event", n))
	}
	killed.await("all events are on the disk", func(c delivery.Stats) bool { return c.Spooled == 100 })
	killed.end()
	if c := killed.Stats(); c.Pending != 100 || len(c.Lost) > 0 {
		t.Errorf("at its end the first process had %+v", c)
	}

	sink.responds(http.StatusAccepted)
	next := run(t, settings)
	next.send("new")
	next.await("there was something on the disk", func(c delivery.Stats) bool { return c.Recovered == 100 })
	next.atRest()
	came := make(map[string]string)
	for _, e := range sink.events() {
		came[e.id] = e.header.Get("Ce-Agentsequence") + e.body
	}
	if len(came) != 101 || came["event41"] != "000000000042of event41" {
		t.Errorf("%d events came: %v", len(came), came)
	}
}

// TestAFileThatIsLargerThanTheMemory is lost, and holds up no older one.
func TestAFileThatIsLargerThanTheMemory(t *testing.T) {
	settings := to(newBroker(t, httptest.NewServer).URL)
	settings.SpoolDir = t.TempDir()
	earlier, err := spool.Open(settings.SpoolDir, 1<<30)
	for _, size := range []int{1, 2 << 20} {
		if err != nil || earlier.Write([]spool.Record{{Event: event.New(nil, "", make([]byte, size))}}) != nil {
			t.Fatal("the spool can't be written", err)
		}
	}
	a := run(t, settings)
	a.await("there was something on the disk", func(c delivery.Stats) bool { return c.Recovered == 2 })
	if c := a.atRest(); c.Sent != 1 || c.Lost[event.LostSpool] != 1 {
		t.Errorf("%+v", c)
	}
}

// TestTheEndWithoutASpool counts what is left.
func TestTheEndWithoutASpool(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	hangs := make(chan struct{})
	defer close(hangs)
	sink.does(func(http.ResponseWriter, *http.Request) { <-hangs })
	a := run(t, to(sink.URL))
	for n := range 100 {
		a.send(fmt.Sprint(n))
	}
	a.end()
	a.send("late")
	if c := a.atRest(); c.Lost[event.LostShutdown] != 101 {
		t.Errorf("%+v", c)
	}
}

// TestTheEndLeavesBodiesAlone that the sink takes too late: the spool may be writing them.
func TestTheEndLeavesBodiesAlone(t *testing.T) {
	const events, size = 8, 20 << 10
	sink, ended := newBroker(t, httptest.NewServer), make(chan struct{})
	var arrived sync.WaitGroup
	arrived.Add(events)
	sink.does(func(http.ResponseWriter, *http.Request) {
		arrived.Done()
		<-ended
	})
	a, bodies := run(t, to(sink.URL)), make(map[*byte]bool)
	for range events {
		body := memory.GetBuffer(size)[:size]
		bodies[&body[0]] = true
		a.Enqueue(event.New([]event.Attribute{{Name: "id", Value: "a"}}, "", body), nil)
	}
	arrived.Wait()
	a.end()
	close(ended)
	a.await("the sink has taken them", func(delivery.Stats) bool { return len(sink.events()) == events })
	for range 100 { // Nothing says when the responses have been read.
		time.Sleep(time.Millisecond)
		if bodies[&memory.GetBuffer(size)[:1][0]] {
			t.Fatal("the next body would overwrite one of them")
		}
	}
}

// TestTheRequestOfAnEvent has the sink's URL as it was written, and a body of any size.
func TestTheRequestOfAnEvent(t *testing.T) {
	const path = "/a%2Fb//../c?d=%20&e"
	sink := newBroker(t, httptest.NewServer)
	sink.does(func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Method + " http://" + r.Host + r.RequestURI; got != "POST "+sink.URL+path {
			t.Error("the sink gets", got)
		}
	})
	a := run(t, to(sink.URL+path))
	for size := 0; size < 8000; size += 500 {
		body := strings.Repeat("x", size)
		a.Enqueue(event.New([]event.Attribute{{Name: "id", Value: "a"}}, "", []byte(body)), nil)
		a.atRest()
		if events := sink.events(); len(events) != size/500+1 || events[size/500].body != body {
			t.Fatalf("a body of %d bytes doesn't arrive", size)
		}
	}
}

// TestASinkMoves while its events wait.
func TestASinkMoves(t *testing.T) {
	a := run(t, to(""))
	for n := range 10 {
		a.send(fmt.Sprint(n))
	}
	sink := newBroker(t, httptest.NewServer)
	a.Configure(to(sink.URL))
	if c := a.atRest(); c.Sent != 10 {
		t.Errorf("%+v", c)
	}
}

// TestASinkThatClosesIdleConnections costs no retry.
func TestASinkThatClosesIdleConnections(t *testing.T) {
	sink := newBroker(t, httptest.NewServer)
	a := run(t, to(sink.URL))
	for n := range 10 {
		a.send(fmt.Sprint(n))
		a.atRest()
		sink.CloseClientConnections()
	}
	if c := a.Stats(); c.Retried != 0 {
		t.Errorf("%+v", c)
	}
}

// TestASinkThatClosesAsAnEventComes costs none either.
func TestASinkThatClosesAsAnEventComes(t *testing.T) {
	var first sync.Once
	a := run(t, to(listen(t, func(connection net.Conn, _ bool) {
		first.Do(func() { connection.Close() })
		fmt.Fprint(connection, "HTTP/1.1 204 No Content\r\n\r\n")
	})))
	a.send("a")
	if c := a.atRest(); c.Sent != 1 || c.Retried != 0 {
		t.Errorf("%+v", c)
	}
}

// TestASinkThatEndsTLSWithItsResponse and leaves it to us to close the connection costs none either.
func TestASinkThatEndsTLSWithItsResponse(t *testing.T) {
	sink := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		connection, _, _ := http.NewResponseController(w).Hijack()
		defer connection.Close()
		secured := connection.(*tls.Conn)
		under := secured.NetConn().(*corked)
		under.held = new(bytes.Buffer)
		fmt.Fprint(secured, "HTTP/1.1 204 No Content\r\n\r\n")
		_ = secured.CloseWrite()
		_ = under.SetDeadline(time.Time{})
		_, _ = under.held.WriteTo(under.Conn)
		_, _ = io.Copy(io.Discard, secured)
	}))
	sink.Listener = corking{sink.Listener}
	sink.StartTLS()
	defer sink.Close()
	settings := to(sink.URL)
	settings.Sink.SkipVerify = true
	a := run(t, settings)
	for n := range 2 {
		a.send(fmt.Sprint(n))
		if c := a.atRest(); c.Retried != 0 {
			t.Errorf("%+v", c)
		}
	}
}

// corked is a connection whose writes can be held back, so that they arrive together.
type corked struct {
	net.Conn
	held *bytes.Buffer
}

func (c *corked) Write(p []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(p)
	}
	return c.Conn.Write(p)
}

type corking struct{ net.Listener }

func (l corking) Accept() (net.Conn, error) {
	connection, err := l.Listener.Accept()
	return &corked{Conn: connection}, err
}

// TestASinkThatHangsOnAKeptConnection costs an attempt its timeout, with TLS and without.
func TestASinkThatHangsOnAKeptConnection(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		sink := newBroker(t, start)
		settings := to(sink.URL)
		settings.Sink.SkipVerify, settings.Delivery.Timeout = true, time.Second
		a := run(t, settings)
		a.send("a")
		before := a.atRest()
		sink.does(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		a.send("b")
		a.await("the second attempt", func(c delivery.Stats) bool { return c.Retried > before.Retried })
		sink.responds(http.StatusAccepted)
		a.atRest()
	}
}

// TestEventsShareAConnection, with TLS and without.
func TestEventsShareAConnection(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		sink, clients := newBroker(t, start), make(map[string]bool)
		sink.does(func(_ http.ResponseWriter, r *http.Request) { clients[r.RemoteAddr] = true })
		settings := to(sink.URL)
		settings.Sink.SkipVerify = true
		a := run(t, settings)
		for n := range 10 {
			a.send(fmt.Sprint(n))
			a.atRest()
		}
		if len(sink.events()) != 10 || len(clients) != 1 {
			t.Errorf("%s: %d events came on %d connections", sink.URL, len(sink.events()), len(clients))
		}
	}
}

// TestTheLogQuotesNoResponse: it may quote an event.
func TestTheLogQuotesNoResponse(t *testing.T) {
	for _, sent := range []string{"HTTP/1.1 200 OK\r\nContent-Length: secret\r\n\r\n", "HTTP/1.1 200 OK\r\nsecret\r\n\r\n", "HTTP/1.1 200 OK\r\nA: secret"} {
		a := run(t, to(listen(t, func(connection net.Conn, _ bool) {
			fmt.Fprint(connection, sent)
			connection.Close()
		})))
		a.send("a")
		a.await("the second attempt", func(c delivery.Stats) bool { return c.Retried > 0 })
		if said := fmt.Sprint(a.logs.All()[0].ContextMap()); strings.Contains(said, "secret") {
			t.Error(said)
		}
	}
}

// TestAResponseIsThatOfItsEvent, whatever else a sink sends. This one refuses every other event.
func TestAResponseIsThatOfItsEvent(t *testing.T) {
	const early, another = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n", "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n"
	for name, sent := range map[string]string{
		"early hints":              early + "%s\r\nContent-Length: 0\r\n\r\n",
		"more of them":             "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n" + early + early + "%s\r\nContent-Length: 0\r\n\r\n",
		"a response too many":      "%s\r\nContent-Length: 0\r\n\r\n" + another,
		"a body that is too long":  "%s\r\nContent-Length: 2\r\n\r\nno" + another,
		"a chunked one":            "%s\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n" + another,
		"a body where none can be": "%s\r\nContent-Length: 44\r\n\r\n" + another,
	} {
		t.Run(name, func(t *testing.T) {
			a := run(t, to(listen(t, func(connection net.Conn, refuses bool) {
				status := "HTTP/1.1 204 No Content"
				if refuses {
					status = "HTTP/1.1 400 Bad Request"
				}
				fmt.Fprintf(connection, sent, status)
			})))
			for n := range 200 {
				a.send(fmt.Sprint(n))
				a.send(fmt.Sprint(n, "refused"))
			}
			if c := a.atRest(); c.Sent != 200 || c.Lost[event.LostRejected] != 200 {
				t.Errorf("%+v", c)
			}
		})
	}
}

// TestAResponseThatNoEventAskedFor comes while nothing is on its way.
func TestAResponseThatNoEventAskedFor(t *testing.T) {
	var last net.Conn
	a := run(t, to(listen(t, func(connection net.Conn, _ bool) {
		last = connection
		fmt.Fprint(connection, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
	})))
	for n := range 10 {
		a.send(fmt.Sprint(n))
		a.atRest()
		fmt.Fprint(last, "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
	}
	if c := a.Stats(); c.Lost[event.LostRejected] != 10 || c.Retried != 0 {
		t.Errorf("%+v", c)
	}
}

// listen returns the URL of a sink that writes its responses itself. It is to refuse an event whose id says so.
func listen(t *testing.T, respond func(connection net.Conn, refuses bool)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer connection.Close()
				reader := bufio.NewReader(connection)
				for {
					request, err := http.ReadRequest(reader)
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, request.Body)
					respond(connection, strings.HasSuffix(request.Header.Get("Ce-Id"), "refused"))
				}
			}()
		}
	}()
	return "http://" + listener.Addr().String()
}
