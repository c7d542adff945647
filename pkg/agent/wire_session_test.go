/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// wireTimeout is how long a session waits for bytes that the sidecar must forward.
const wireTimeout = 10 * time.Second

var (
	sessionPattern = regexp.MustCompile(`session-[0-9-]+`)
	// volatileHeader matches what differs between two runs of a session.
	volatileHeader = regexp.MustCompile(`Date: [^\r]*\r\n|127\.0\.0\.1:[0-9]+`)
)

// wireRig is a sidecar between clients and a model that both speak raw bytes.
type wireRig struct {
	*agenttest.Harness
	hasTLS   bool
	sessions sync.Map
}

func startWire(t *testing.T, hasTLS bool, start func(...agenttest.Option) *agenttest.Harness) *wireRig {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	args := []string{"--target=http://" + listener.Addr().String()}
	model := listener
	if hasTLS {
		certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
		model = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{*certificate}})
		dir := t.TempDir()
		writeCertificate(t, dir)
		args = []string{"--target=https://" + listener.Addr().String(), "--tls-dir=" + dir}
	}
	w := &wireRig{hasTLS: hasTLS}
	go func() {
		for {
			conn, err := model.Accept()
			if err != nil {
				return
			}
			go w.assign(conn)
		}
	}()
	w.Harness = start(agenttest.WithArgs(append(args, "--log-level=info")...))
	return w
}

// assign gives a connection of the model to the session that its first request names.
func (w *wireRig) assign(conn net.Conn) {
	reader := bufio.NewReader(conn)
	line, _ := reader.ReadString('\n')
	if s, found := w.sessions.Load(sessionPattern.FindString(line)); found {
		s.(*wireSession).addPeer(conn, io.MultiReader(strings.NewReader(line), reader))
	} else {
		conn.Close()
	}
}

// wireSession plays both ends of one client's exchanges in lockstep, and writes down what each end sees.
type wireSession struct {
	// path names the session, and must begin the target of each request.
	path string
	// client is the client's connection, and model the connection on which the latest request has arrived.
	client, model *wirePeer
	request       *http.Request
	response      *http.Response
	transcript    []string

	mu      sync.Mutex
	changed *sync.Cond
	// peers has the client, and then the model's connections.
	peers []*wirePeer
}

// wirePeer is one end of a connection. A goroutine takes all that arrives, so that no write of the session blocks.
type wirePeer struct {
	net.Conn
	session  *wireSession
	reader   *bufio.Reader
	received bytes.Buffer
	hasEnded bool
}

func (w *wireRig) open(t *testing.T, id string) *wireSession {
	t.Helper()
	s := &wireSession{path: "/session-" + id}
	s.changed = sync.NewCond(&s.mu)
	w.sessions.Store(s.path[1:], s)
	var conn net.Conn = w.Dial()
	if w.hasTLS {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // The test has made the certificate.
	}
	s.client = s.addPeer(conn, conn)
	return s
}

func (s *wireSession) addPeer(conn net.Conn, source io.Reader) *wirePeer {
	p := &wirePeer{Conn: conn, session: s}
	p.reader = bufio.NewReaderSize(p, 16<<10)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = append(s.peers, p)
	go func() {
		for buffer := make([]byte, 16<<10); ; {
			n, err := source.Read(buffer)
			s.mu.Lock()
			p.received.Write(buffer[:n])
			p.hasEnded = err != nil
			s.changed.Broadcast()
			s.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return p
}

// await reports whether a condition, which runs under the lock, has come true in time.
func (s *wireSession) await(condition func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isLate := false
	timer := time.AfterFunc(wireTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		isLate = true
		s.changed.Broadcast()
	})
	defer timer.Stop()
	for !condition() {
		if isLate {
			return false
		}
		s.changed.Wait()
	}
	return true
}

func (p *wirePeer) Read(buffer []byte) (n int, err error) {
	hasNews := p.session.await(func() bool {
		n, err = p.received.Read(buffer)
		return n > 0 || p.hasEnded
	})
	if !hasNews {
		return 0, os.ErrDeadlineExceeded
	}
	return n, err
}

// send ignores errors, because the other end's transcript shows what has arrived.
func (p *wirePeer) send(parts ...string) {
	_, _ = io.WriteString(p.Conn, strings.Join(parts, ""))
}

// peekHead returns the bytes of the next header, or those that have arrived of it.
func (p *wirePeer) peekHead() string {
	for size := 1; ; size = p.reader.Buffered() + 1 {
		_, err := p.reader.Peek(size)
		data, _ := p.reader.Peek(p.reader.Buffered())
		if head, _, isWhole := strings.Cut(string(data), "\r\n\r\n"); isWhole || err != nil {
			return volatileHeader.ReplaceAllString(head+"\r\n", "") + describeEnd(err)
		}
	}
}

func describeEnd(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "<timeout>"
	default:
		return "<closed>"
	}
}

func (s *wireSession) note(who, text string) string {
	s.transcript = append(s.transcript, fmt.Sprintf("%s: %q", who, text))
	return text
}

// modelReadsHead returns the number of the connection on which the next request arrives, and its header.
func (s *wireSession) modelReadsHead() string {
	number := 0
	hasArrived := s.await(func() bool {
		number = 1 + slices.IndexFunc(s.peers[1:], func(p *wirePeer) bool { return p.received.Len() > 0 })
		s.model = s.peers[number]
		return number > 0
	})
	if !hasArrived {
		s.request = &http.Request{Body: http.NoBody}
		return s.note("model", "<timeout>")
	}
	head := s.model.peekHead()
	if s.request, _ = http.ReadRequest(s.model.reader); s.request == nil {
		s.request = &http.Request{Body: http.NoBody}
	}
	return s.note("model", fmt.Sprint(number, " ", head))
}

// respondEarly sends a response during an upload, and gives the sidecar time to read it. Nothing shows when it has,
// because the client may get the response only after the upload.
func (s *wireSession) respondEarly(response string) {
	s.model.send(response)
	time.Sleep(5 * time.Millisecond)
}

func (s *wireSession) clientReadsHead() string {
	head := s.client.peekHead()
	if s.response, _ = http.ReadResponse(s.client.reader, s.request); s.response == nil {
		s.response = &http.Response{Body: http.NoBody, Close: true}
	}
	return s.note("client", head)
}

// modelReads and clientReads return the next size bytes of the body. With -1, they return its rest and its trailer.
func (s *wireSession) modelReads(size int) string {
	return s.note("model", readPart(s.request.Body, size, &s.request.Trailer))
}

func (s *wireSession) clientReads(size int) string {
	return s.note("client", readPart(s.response.Body, size, &s.response.Trailer))
}

func readPart(body io.Reader, size int, trailer *http.Header) string {
	if size >= 0 {
		body = io.LimitReader(body, int64(size))
	}
	data, err := io.ReadAll(body)
	text := abbreviate(data) + describeEnd(err)
	if size < 0 && len(*trailer) > 0 {
		text += fmt.Sprint(" ", *trailer)
	}
	return text
}

func abbreviate(data []byte) string {
	if len(data) > 100 {
		return fmt.Sprintf("%d bytes, %.8x", len(data), sha256.Sum256(data))
	}
	return string(data)
}

// readsToEnd returns all that a peer gets until its connection is closed.
func (s *wireSession) readsToEnd(who string, p *wirePeer) string {
	data, err := io.ReadAll(p.reader)
	return s.note(who, abbreviate(data)+describeEnd(errors.Join(err, io.EOF)))
}

// close ends the session. The sidecar must then close each of its connections to the model, and send nothing more.
func (s *wireSession) close() (rest string) {
	s.client.Close()
	s.mu.Lock()
	peers := slices.Clone(s.peers[1:])
	s.mu.Unlock()
	for _, p := range peers {
		rest += s.readsToEnd("model", p)
		p.Close()
	}
	return rest
}
