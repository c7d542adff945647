/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// newMirror returns a model that responds as the client asks it to.
func newMirror() *agenttest.RecordingModel {
	return &agenttest.RecordingModel{Handler: http.HandlerFunc(mirror)}
}

func mirror(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/early":
		w.Header().Add("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("X-Final", "yes")
		w.WriteHeader(http.StatusOK)
	case "/trailers":
		w.Header().Set("Trailer", "X-Announced")
		w.WriteHeader(http.StatusOK)
		_, _ = io.WriteString(w, "body")
		w.Header().Set("X-Announced", "a")
		w.Header().Set(http.TrailerPrefix+"X-Unannounced", "b")
	case "/many":
		for i := range 50 {
			w.Header().Add("X-Many", fmt.Sprint("value-", i))
		}
		w.Header().Set("X-Large", strings.Repeat("x", 20_000))
		w.Header().Add("Set-Cookie", "a=1")
		w.Header().Add("Set-Cookie", "b=2")
	case "/nocontent":
		w.WriteHeader(http.StatusNoContent)
	case "/notmodified":
		w.Header().Set("Etag", `"x"`)
		w.WriteHeader(http.StatusNotModified)
	case "/redirect":
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	case "/untyped":
		w.Header()["Content-Type"] = nil
		_, _ = io.WriteString(w, "<html>")
	case "/large":
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(make([]byte, 3<<20))
	case "/error":
		http.Error(w, "the model failed", http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.Copy(w, r.Body)
	}
}

func describeRequest(r agenttest.Request) string {
	return fmt.Sprintf("%s %s %s host=%s length=%d coding=%v\n%s\nbody %d bytes %.100q error %v\ntrailer\n%s",
		r.Method, r.RequestURI, r.Proto, r.Host, r.ContentLength, r.TransferEncoding,
		describeHeader(r.Header), len(r.BodyBytes), r.BodyBytes, r.Err != nil, describeHeader(r.Trailer))
}

// describeHeader returns the values of each end-to-end header in their order.
func describeHeader(header http.Header) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(header)) {
		switch name {
		case "Date", "Connection", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade":
		default:
			lines = append(lines, fmt.Sprintf("%s: %.200q", name, header[name]))
		}
	}
	return strings.Join(lines, "\n")
}

type transparencyCase struct {
	name, method, path string
	// body makes the request's body anew; nil is none.
	body            func() io.Reader
	header, trailer http.Header
}

func sized(text string) func() io.Reader {
	return func() io.Reader { return strings.NewReader(text) }
}

// chunked returns a body whose length the client doesn't announce.
func chunked(text string) func() io.Reader {
	return func() io.Reader { return io.MultiReader(strings.NewReader(text)) }
}

// TestExchangeIsUnchangedByTheAgent compares exchanges through the agent
// with the same ones made directly, as the client and the model see them.
func TestExchangeIsUnchangedByTheAgent(t *testing.T) {
	cases := []transparencyCase{
		{name: "sized body", method: "POST", path: "/v1/models/m:predict", body: sized(`{"instances":[]}`)},
		{name: "chunked body", method: "POST", path: "/", body: chunked("hello")},
		{name: "empty sized body", method: "POST", path: "/", body: sized("")},
		{name: "empty chunked body", method: "POST", path: "/", body: chunked("")},
		{name: "large body both ways", method: "POST", path: "/", body: sized(strings.Repeat("x", 2<<20))},
		{name: "get without body", method: "GET", path: "/v1/models/m"},
		{name: "get with body", method: "GET", path: "/", body: sized("odd")},
		{name: "head", method: "HEAD", path: "/large"},
		{name: "options", method: "OPTIONS", path: "/"},
		{name: "odd method", method: "PURGE", path: "/"},
		{name: "encoded slashes", method: "GET", path: "/a%2Fb//c/../d%20e;p=1/%E6%9D%B1"},
		{name: "odd query", method: "GET", path: "/?x=1;y=2&z=%zz&&=&a+b=%20"},
		{name: "bare question mark", method: "GET", path: "/a?"},
		{name: "early hints", method: "GET", path: "/early"},
		{name: "response trailers", method: "GET", path: "/trailers"},
		{name: "request trailers", method: "POST", path: "/", body: chunked("body"), trailer: http.Header{"X-Sum": {"1"}}},
		{name: "many and large headers", method: "GET", path: "/many", header: http.Header{
			"X-In": {"1", "2", "3"}, "X-Long": {strings.Repeat("y", 30_000)}, "X-Empty": {""},
		}},
		{name: "forwarding headers", method: "GET", path: "/", header: http.Header{
			"Forwarded": {"for=192.0.2.1;proto=https"}, "X-Forwarded-For": {"192.0.2.1, 10.0.0.1", "10.0.0.2"},
			"X-Forwarded-Host": {"example.com"}, "X-Forwarded-Proto": {"https"},
		}},
		{name: "no user agent", method: "GET", path: "/", header: http.Header{"User-Agent": {""}}},
		{name: "accepted encodings", method: "GET", path: "/", header: http.Header{"Accept-Encoding": {"gzip, br"}}},
		{name: "expect continue", method: "POST", path: "/", body: sized("body"), header: http.Header{"Expect": {"100-continue"}}},
		{name: "a client's request id", method: "GET", path: "/", header: http.Header{"X-Request-Id": {"mine"}, "Traceparent": {"odd"}}},
		{name: "credentials", method: "GET", path: "/", header: http.Header{"Authorization": {"Bearer x"}, "Cookie": {"a=b; c=d"}}},
		{name: "no content", method: "GET", path: "/nocontent"},
		{name: "not modified", method: "GET", path: "/notmodified"},
		{name: "redirect", method: "POST", path: "/redirect", body: sized("x")},
		{name: "response without a content type", method: "GET", path: "/untyped"},
		{name: "large response", method: "GET", path: "/large"},
		{name: "error", method: "GET", path: "/error"},
	}
	model := newMirror()
	r := newRig(t, agenttest.WithModel(model), agenttest.WithSettings("maxPayloadBytes: 100000"))
	for protocol, clientOf := range agenttest.Clients {
		client := clientOf(t)
		for _, test := range cases {
			t.Run(protocol+" "+test.name, func(t *testing.T) {
				direct := exchangeWith(t, client, r.Model.URL, test)
				seenDirect := describeRequest(model.Last())
				through := exchangeWith(t, client, r.URL, test)
				seenThrough := describeRequest(model.Last())
				if direct != through {
					t.Errorf("the client saw directly\n%s\nand through the agent\n%s", direct, through)
				}
				if seenDirect != seenThrough {
					t.Errorf("the model saw directly\n%s\nand through the agent\n%s", seenDirect, seenThrough)
				}
			})
		}
	}
	if counts := r.WaitIdle().Events; counts.Numbered != counts.Sent || counts.Numbered == 0 {
		t.Errorf("counted: %+v", counts)
	}
}

func exchangeWith(t *testing.T, client *http.Client, base string, test transparencyCase) string {
	t.Helper()
	var body io.Reader
	if test.body != nil {
		body = test.body()
	}
	request, err := http.NewRequest(test.method, base+test.path, body)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = "model.example.com"
	for name, values := range test.header {
		request.Header[name] = values
	}
	request.Trailer = test.trailer.Clone()
	var early strings.Builder
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(code int, header textproto.MIMEHeader) error {
			fmt.Fprintf(&early, "%d %s\n", code, describeHeader(http.Header(header)))
			return nil
		},
	})
	response, err := client.Do(request.WithContext(ctx))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	return fmt.Sprintf("%s%s\n%s\nlength=%d body %d bytes %.100q error %v\ntrailer\n%s", early.String(), response.Status,
		describeHeader(response.Header), response.ContentLength, len(content), content, err, describeHeader(response.Trailer))
}

// TestAsteriskFormReachesModel: net/http would respond to it itself.
func TestAsteriskFormReachesModel(t *testing.T) {
	model := newMirror()
	r := newRig(t, agenttest.WithModel(model))
	connection := r.Dial()
	defer connection.Close()
	fmt.Fprint(connection, "OPTIONS * HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	if _, err := io.ReadAll(connection); err != nil {
		t.Fatal(err)
	}
	if seen := describeRequest(model.Last()); !strings.HasPrefix(seen, "OPTIONS * HTTP/1.1 host=h") {
		t.Errorf("the model saw %s", seen)
	}
}

// TestModelMayRespondWithoutReading ends the exchange, although the client
// has more to send.
func TestModelMayRespondWithoutReading(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		_, _ = io.WriteString(w, "enough")
	})
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			r := newRig(t, agenttest.WithModel(model))
			reader, writer := io.Pipe()
			defer writer.Close()
			request, err := http.NewRequest(http.MethodPost, r.URL+"/", reader)
			if err != nil {
				t.Fatal(err)
			}
			response, err := clientOf(t).Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if content, err := io.ReadAll(response.Body); string(content) != "enough" || err != nil {
				t.Errorf("the client got %q, %v", content, err)
			}
			r.Sink.WaitForKind("response")
			r.WaitIdle()
		})
	}
}

// TestTheRestOfABodyIsNoRequest: a model may respond before it has read the request. What the client sends
// after that is never taken for another request.
func TestTheRestOfABodyIsNoRequest(t *testing.T) {
	const begin, rest = "0123456789", "GET /smuggled HTTP/1.1\r\nHost: m\r\n\r\n"
	for name, framing := range map[string][2]string{
		"with a length": {fmt.Sprintf("Content-Length: %d\r\n\r\n", len(begin+rest)), ""},
		"in chunks":     {fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", len(begin+rest)), "\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var smuggled atomic.Bool
			r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/smuggled" {
					smuggled.Store(true)
				}
				w.Header().Set("Connection", "close")
				w.WriteHeader(http.StatusUnauthorized)
			})))
			client, err := net.Dial("tcp", strings.TrimPrefix(r.URL, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			fmt.Fprintf(client, "POST /first HTTP/1.1\r\nHost: m\r\n%s%s", framing[0], begin)
			reader := bufio.NewReader(client)
			response, err := http.ReadResponse(reader, nil)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != http.StatusUnauthorized || !response.Close {
				t.Errorf("the client got %s, and is told that the connection ends: %t", response.Status, response.Close)
			}
			fmt.Fprint(client, rest, framing[1])
			_ = client.(*net.TCPConn).CloseWrite()
			// The connection may end by a reset.
			if more, _ := io.ReadAll(reader); len(more) > 0 || smuggled.Load() {
				t.Errorf("the rest was a request: %t, and the client got %q more", smuggled.Load(), more)
			}
		})
	}
}

// TestModelAbortInBodyReachesClient is seen by the client as without the agent.
func TestModelAbortInBodyReachesClient(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "1000")
		_, _ = io.WriteString(w, "half")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			r := newRig(t, agenttest.WithModel(model))
			response, err := clientOf(t).Get(r.URL + "/answer")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			content, err := io.ReadAll(response.Body)
			if string(content) != "half" || err == nil {
				t.Errorf("the client got %q, %v", content, err)
			}
			if got := string(r.Sink.WaitForKind("failure").Data()); got != "half" {
				t.Errorf("data: %q", got)
			}
		})
	}
}

// TestAModelThatIsGoneGives502, as queue-proxy would without the agent.
func TestAModelThatIsGoneGives502(t *testing.T) {
	r := newRig(t)
	r.Post("/", `{}`)
	r.Model.Close()
	if status, _ := r.Post("/", `{}`); status != http.StatusBadGateway {
		t.Errorf("the client got %d", status)
	}
	if event := r.Sink.WaitForKind("failure"); event.Attribute("statuscode") != "502" {
		t.Errorf("unexpected event: %v", event)
	}
}

// TestStreamFlowsChunkByChunk: each chunk of the model is at the client
// before the model goes on.
func TestStreamFlowsChunkByChunk(t *testing.T) {
	goOn := make(chan struct{})
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range 3 {
			fmt.Fprintf(w, "data: %d\n\n", i)
			_ = http.NewResponseController(w).Flush()
			select {
			case <-goOn:
			case <-r.Context().Done():
			}
		}
	})
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			r := newRig(t, agenttest.WithModel(model))
			response, err := clientOf(t).Get(r.URL + "/stream")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			lines := bufio.NewReader(response.Body)
			for i := range 3 {
				line, err := lines.ReadString('\n')
				if err != nil || line != fmt.Sprintf("data: %d\n", i) {
					t.Fatalf("line %d is %q, %v", i, line, err)
				}
				_, _ = lines.ReadString('\n')
				goOn <- struct{}{}
			}
			if _, err := lines.ReadByte(); err != io.EOF {
				t.Fatalf("the stream ends with %v", err)
			}
			event := r.Sink.WaitForKind("response")
			if got := string(event.Data()); got != "data: 0\n\ndata: 1\n\ndata: 2\n\n" {
				t.Errorf("stream data: %q", got)
			}
		})
	}
}

// TestModelMayRespondWhileItReads would lose the response without full duplex.
func TestModelMayRespondWhileItReads(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		lines := bufio.NewReader(r.Body)
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			_, _ = io.WriteString(w, "got "+line)
			_ = http.NewResponseController(w).Flush()
		}
	})
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			r := newRig(t, agenttest.WithModel(model))
			reader, writer := io.Pipe()
			request, err := http.NewRequest(http.MethodPost, r.URL+"/", reader)
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = io.WriteString(writer, "0\n") }()
			response, err := clientOf(t).Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			lines := bufio.NewReader(response.Body)
			for i := range 3 {
				line, err := lines.ReadString('\n')
				if err != nil || line != fmt.Sprintf("got %d\n", i) {
					t.Fatalf("line %d is %q, %v", i, line, err)
				}
				if i < 2 {
					_, _ = fmt.Fprintf(writer, "%d\n", i+1)
				}
			}
			writer.Close()
			_, _ = io.Copy(io.Discard, lines)
			r.WaitIdle()
			if got := string(r.Sink.WaitForKind("request").Data()); got != "0\n1\n2\n" {
				t.Errorf("request data: %q", got)
			}
		})
	}
}

// TestAStreamEndsItsConnection, as llama.cpp's server has it, which doesn't say so. The next request needs another one.
func TestAStreamEndsItsConnection(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		connection, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer connection.Close()
		_, _ = io.WriteString(connection, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\ne\r\ndata: [DONE]\n\n\r\n0\r\n\r\n")
		_, _ = buffered.ReadByte() // What comes now is lost.
	})
	certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	folder := t.TempDir()
	overTLS := newTLSClient(t, folder)
	for scheme, test := range map[string]struct {
		client *http.Client
		option agenttest.Option
	}{
		"http":  {agenttest.HTTP1Client(t), agenttest.WithModel(model)},
		"https": {overTLS, agenttest.WithArgs("--target="+agenttest.ServeTLS(t, model, certificate).URL, "--tls-dir="+folder)},
	} {
		r := newRig(t, test.option)
		for range 3 {
			response, err := test.client.Post(scheme+"://"+r.Address()+"/v1/chat/completions", "application/json", strings.NewReader(`{"stream":true}`))
			if err != nil {
				t.Fatal(scheme, err)
			}
			if got := agenttest.ReadAll(t, response); got != "data: [DONE]\n\n" {
				t.Errorf("%s: the client got %q", scheme, got)
			}
			response.Body.Close()
		}
	}
}

// TestOddPathsReachTheModel as the client wrote them. net/http would escape them.
func TestOddPathsReachTheModel(t *testing.T) {
	model := newMirror()
	r := newRig(t, agenttest.WithModel(model))
	for _, path := range []string{"/v2/models/org|model/infer", "/v1/models/modèle:predict?x=é"} {
		connection := r.Dial()
		fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", path)
		_, _ = io.ReadAll(connection)
		connection.Close()
		if got := model.Last().RequestURI; got != path {
			t.Errorf("the model got %q, want %q", got, path)
		}
	}
	for _, e := range r.Sink.WaitForEvents(4) {
		if !strings.Contains(e.Subject(), "|") && e.Subject() != "/v1/models/modèle:predict" {
			t.Errorf("unexpected subject %q", e.Subject())
		}
	}
}

// TestAModelThatRefusesALargeRequestIsHeard, although it closes with most of the request unread.
func TestAModelThatRefusesALargeRequestIsHeard(t *testing.T) {
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connection, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.WriteString(connection, "HTTP/1.1 413 Request Entity Too Large\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")
		connection.Close() // The kernel resets it, because there is more to read.
	})))
	body := strings.Repeat("x", 4<<20)
	for range 50 {
		if status, got := r.Post("/", body); status != http.StatusRequestEntityTooLarge || got != "no" {
			t.Fatalf("the client got %d %q", status, got)
		}
	}
}

// TestARefusalReachesAClientThatWaits to be asked for its body, which it then never sends.
func TestARefusalReachesAClientThatWaits(t *testing.T) {
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connection, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer connection.Close()
		_, _ = io.WriteString(connection, "HTTP/1.1 413 Request Entity Too Large\r\nContent-Length: 2\r\n\r\nno")
		_, _ = io.Copy(io.Discard, buffered)
	})))
	for range 20 {
		connection := r.Dial()
		_ = connection.SetReadDeadline(time.Now().Add(time.Minute)) // Without a response it would wait for ever.
		fmt.Fprint(connection, "POST / HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n")
		// The agent may have asked for the body by then.
		if got, err := io.ReadAll(connection); err != nil || !strings.Contains(string(got), "HTTP/1.1 413 ") || !strings.HasSuffix(string(got), "\r\n\r\nno") {
			t.Fatalf("the client got %q, %v", got, err)
		}
		connection.Close()
	}
}

// TestAModelGetsAllOfABodyThatItAskedFor, although it responds before the end.
func TestAModelGetsAllOfABodyThatItAskedFor(t *testing.T) {
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = r.Body.Read(make([]byte, 1))
		_ = http.NewResponseController(w).Flush()
		rest, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, rest, err)
	})))
	_, got := r.Do(http.MethodPost, "/", http.Header{"Expect": {"100-continue"}}, strings.NewReader(strings.Repeat("x", 8<<20+1)))
	if want := fmt.Sprint(8<<20, " <nil>"); got != want {
		t.Errorf("the model got %s, want %s", got, want)
	}
}
