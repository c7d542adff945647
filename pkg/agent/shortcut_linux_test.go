/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// streamTimeout only keeps a token that never arrives from hanging the test.
const streamTimeout = time.Minute

var varyingAttribute = regexp.MustCompile(`^(id|time|correlationid|agentinstance|agentsequence|.*ms)$`)

// streamPod is a sidecar between a scripted client and model. It sees what the sidecar writes to its clients through
// net/http, which the shortcut for chunks does not use.
type streamPod struct {
	*agenttest.Harness
	modelConns   chan *net.TCPConn
	bytesWritten atomic.Int64
	// client is the connection of the previous stream, if that is still usable.
	client net.Conn
}

type countingListener struct {
	net.Listener
	pod         *streamPod
	hasShortcut bool
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	_ = conn.(*net.TCPConn).SetWriteBuffer(64 << 10) // A client that stalls fills this soon.
	counting := countingConn{TCPConn: conn.(*net.TCPConn), pod: l.pod}
	if l.hasShortcut {
		return counting, nil
	}
	return struct{ net.Conn }{counting}, nil // The shortcut needs the file descriptor.
}

type countingConn struct {
	*net.TCPConn
	pod *streamPod
}

func (c countingConn) Write(p []byte) (int, error) {
	c.pod.bytesWritten.Add(int64(len(p)))
	return c.TCPConn.Write(p)
}

func newStreamPod(t *testing.T, hasShortcut bool, options ...agenttest.Option) *streamPod {
	p := &streamPod{modelConns: make(chan *net.TCPConn, 1)}
	model := agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			p.modelConns <- conn.(*net.TCPConn)
		}
	}))
	launch := func(args []string, proxyListener, adminListener net.Listener, logs io.Writer) agenttest.Instance {
		return newAgent(args, countingListener{proxyListener, p, hasShortcut}, adminListener, logs)
	}
	p.Harness = agenttest.NewHarness(t, agenttest.InProcess(launch), append(options, model)...)
	t.Cleanup(func() {
		if p.client != nil {
			p.client.Close()
		}
	})
	return p
}

func (p *streamPod) exchangeEvents() []agenttest.Event {
	return slices.DeleteFunc(slices.Clone(p.Sink.Events()), func(e agenttest.Event) bool { return e.Kind() == "report" })
}

// streamStep is what a model writes before it waits for the client to have dataBytes more of the body.
type streamStep struct {
	writes    []string
	dataBytes int
}

// streamEnd is how a stream ends after its steps.
type streamEnd struct {
	write string
	// action is empty, or one of "close", "reset" and "leave". The last is the client's.
	action string
}

// streamResult is all that the client, the model and the sink can tell of a stream.
type streamResult struct {
	wire, data, clientErr string
	events                []map[string]string
}

func tokenFrame(text string) string {
	return `data: {"id":"c","object":"chat.completion.chunk","model":"m","choices":[{"index":0,"delta":{"content":"` +
		text + `"}}]}` + "\n\n"
}

const lastFrames = `data: {"id":"c","object":"chat.completion.chunk","model":"m","choices":[{"index":0,"delta":{},` +
	`"finish_reason":"stop"}],"usage":{"completion_tokens":4}}` + "\n\ndata: [DONE]\n\n"

func encodeChunk(data string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(data), data) }

func wholeChunk(data string) streamStep {
	return streamStep{writes: []string{encodeChunk(data)}, dataBytes: len(data)}
}

var cleanEnd = streamEnd{write: encodeChunk(lastFrames) + "0\r\n\r\n"}

var streamEnds = []streamEnd{
	cleanEnd,
	{write: cleanEnd.write, action: "close"},
	{write: encodeChunk(lastFrames) + "0\r\nX-Sum: 7\r\n\r\n"},
	{write: "0\r\n\r\n"},
	{action: "close"},
	{action: "reset"},
	{action: "leave"},
	{write: encodeChunk(tokenFrame("last")), action: "close"},
	{write: encodeChunk(tokenFrame("cut"))[:40], action: "close"},
	{write: "a", action: "close"},
	{write: "zz\r\nab\r\n"},
	{write: "2\r\nabc\r\n"},
}

// randomSteps returns steps whose chunks reach the client in the same pieces, however the writes are timed.
func randomSteps(random *rand.Rand) (steps []streamStep) {
	for range 5 + random.IntN(60) {
		data := tokenFrame(strings.Repeat("a", random.IntN(300)))
		chunk := encodeChunk(data)
		switch random.IntN(16) {
		case 0: // Split, mostly within the framing.
			at := []int{1, 2, 3, 4, random.IntN(len(chunk)), len(chunk) - 3, len(chunk) - 2, len(chunk) - 1}[random.IntN(8)]
			steps = append(steps, streamStep{[]string{chunk[:at], chunk[at:]}, len(data)})
		case 1: // Joined.
			count := 2 + random.IntN(3)
			steps = append(steps, streamStep{[]string{strings.Repeat(chunk, count)}, count * len(data)})
		case 2: // Joined with the first digit of the next, whose rest then looks like a size line.
			steps = append(steps, streamStep{[]string{chunk + chunk[:1]}, len(data)}, streamStep{[]string{chunk[1:]}, len(data)})
		case 3: // Around the size of the buffer, or far above it.
			size := []int{2036 + random.IntN(16), 2048 + random.IntN(70_000)}[random.IntN(2)]
			steps = append(steps, wholeChunk(tokenFrame(strings.Repeat("b", size-len(tokenFrame(""))))))
		case 4: // Other spellings of the size.
			format := []string{"%X\r\n%s\r\n", "0%x\r\n%s\r\n", "%x;a=b\r\n%s\r\n", "%x \r\n%s\r\n"}[random.IntN(4)]
			steps = append(steps, streamStep{[]string{fmt.Sprintf(format, len(data), data)}, len(data)})
		case 5: // Data that looks like chunks, and arrives by itself just as the buffer is full.
			inner := encodeChunk(": comment\n\n")
			padding := ":" + strings.Repeat("x", []int{10, 2048, 2048 - len(inner)}[random.IntN(3)]-2) + "\n"
			size := len(padding) + 3*len(inner) + 1
			steps = append(steps, streamStep{[]string{fmt.Sprintf("%x\r\n%s", size, padding), inner, inner, inner, "\n\r\n"}, size})
		default:
			steps = append(steps, wholeChunk(data))
		}
	}
	// The stream meets its end in the shortcut.
	return append(steps, wholeChunk(tokenFrame("c")), wholeChunk(tokenFrame("d")))
}

// play streams one answer. The model writes a step only once the client has the previous one, so a sidecar that keeps a
// token back fails.
func (p *streamPod) play(t *testing.T, steps []streamStep, end streamEnd) (result streamResult) {
	t.Helper()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if p.client == nil {
		var err error
		p.client, err = net.Dial("tcp", strings.TrimPrefix(p.URL, "http://"))
		must(nil, err)
	}
	must(nil, p.client.SetDeadline(time.Now().Add(streamTimeout)))
	earlierEvents := len(p.exchangeEvents())
	const request = `{"model":"m","stream":true,"messages":[{"role":"user","content":"hi"}]}`
	must(fmt.Fprintf(p.client, "POST /v1/chat/completions HTTP/1.1\r\nHost: m\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\n\r\n%s", len(request), request))

	model := <-p.modelConns
	defer model.Close()
	must(nil, model.SetDeadline(time.Now().Add(streamTimeout)))
	must(io.WriteString(model, "HTTP/1.1 200 OK\r\nDate: x\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"))
	var wire, data bytes.Buffer
	response, err := http.ReadResponse(bufio.NewReader(io.TeeReader(p.client, &wire)), nil)
	must(nil, err)
	defer response.Body.Close()

	for _, step := range steps {
		for i, piece := range step.writes {
			if i > 0 {
				time.Sleep(time.Millisecond) // If the sidecar still reads both pieces at once, the result is the same.
			}
			must(io.WriteString(model, piece))
		}
		must(io.CopyN(&data, response.Body, int64(step.dataBytes)))
	}

	must(io.WriteString(model, end.write))
	switch end.action {
	case "reset":
		must(nil, model.SetLinger(0))
		model.Close()
	case "close":
		model.Close()
	case "leave":
		p.client.Close()
		must(io.Copy(io.Discard, model)) // The model must see an ordinary close.
	}
	if _, err = io.Copy(&data, response.Body); err != nil {
		result.clientErr = err.Error()[strings.LastIndex(err.Error(), ":")+1:] // The rest has port numbers.
		p.client.Close()
		p.client = nil
	}
	result.wire, result.data = wire.String(), data.String()

	agenttest.Eventually(t, "both events arrive", func() bool { return len(p.exchangeEvents()) >= earlierEvents+2 })
	events := p.exchangeEvents()[earlierEvents:]
	slices.SortFunc(events, func(a, b agenttest.Event) int { return strings.Compare(a.Kind(), b.Kind()) })
	for _, e := range events {
		attributes := maps.Collect(event.Attributes(&e.Event))
		for name := range attributes {
			if varyingAttribute.MatchString(name) {
				attributes[name] = ""
			}
		}
		attributes["data"] = string(e.Data())
		result.events = append(result.events, attributes)
	}
	return result
}

// The shortcut relies on net/http keeping no state between two whole chunks, so this test guards each upgrade of Go.
func TestShortcutChangesNothing(t *testing.T) {
	seeds := 10 * len(streamEnds)
	if testing.Short() {
		seeds = len(streamEnds)
	}
	for i, settings := range []string{"streams: merged", "streams: frames", "payload: None"} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			with := newStreamPod(t, true, agenttest.WithSettings(settings))
			without := newStreamPod(t, false, agenttest.WithSettings(settings))
			for seed := range seeds {
				steps, end := randomSteps(rand.New(rand.NewPCG(uint64(seed), uint64(i)))), streamEnds[seed%len(streamEnds)]
				got, want := with.play(t, steps, end), without.play(t, steps, end)
				if got.wire != want.wire || got.clientErr != want.clientErr {
					t.Errorf("seed %d: the client got %d bytes and the error %q, want %d and %q",
						seed, len(got.wire), got.clientErr, len(want.wire), want.clientErr)
				}
				if !reflect.DeepEqual(got.events, want.events) {
					t.Errorf("seed %d: got the events\n%.200q\nwant\n%.200q", seed, got.events, want.events)
				}
			}
			if got, all := with.bytesWritten.Load(), without.bytesWritten.Load(); got >= all {
				t.Errorf("got %d of %d bytes through net/http, want the shortcut to have taken some", got, all)
			}
		})
	}
}

// A new wrapper of the response body or of a socket would turn the shortcut off without any other sign.
func TestShortcutRunsByDefault(t *testing.T) {
	p := newStreamPod(t, true)
	got := p.play(t, slices.Repeat([]streamStep{wholeChunk(tokenFrame("a"))}, 200), cleanEnd)

	// net/http takes every fifth chunk if the next one is always there at once.
	if slow := p.bytesWritten.Load(); slow > int64(len(got.wire))/4 {
		t.Errorf("got %d of %d bytes through net/http, want at most a quarter", slow, len(got.wire))
	}
	if merged := got.events[1]["data"]; !strings.Contains(merged, `"`+strings.Repeat("a", 200)+`"`) {
		t.Errorf("got the response %s, want all tokens", merged)
	}
}

// The client reads nothing until its socket has taken only a part of a chunk.
func TestShortcutWaitsForSlowClient(t *testing.T) {
	var step streamStep
	var want strings.Builder
	for i := range 200 {
		data := tokenFrame(strings.Repeat(fmt.Sprintf("%03d", i), 500))
		step.writes, step.dataBytes = append(step.writes, encodeChunk(data)), step.dataBytes+len(data)
		want.WriteString(data)
	}
	p := newStreamPod(t, true, agenttest.WithSettings("streams: frames"))
	// With a small window, the kernel divides a chunk among segments, and may have room for only the first.
	dialer := net.Dialer{Control: func(_, _ string, conn syscall.RawConn) error {
		return conn.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4<<10) })
	}}
	var err error
	if p.client, err = dialer.Dial("tcp", strings.TrimPrefix(p.URL, "http://")); err != nil {
		t.Fatal(err)
	}
	got := p.play(t, []streamStep{step}, cleanEnd)

	want.WriteString(lastFrames)
	if got.data != want.String() || got.events[1]["data"] != want.String() {
		t.Errorf("got %d bytes at the client and %d in the event, want the model's %d",
			len(got.data), len(got.events[1]["data"]), want.Len())
	}
}
