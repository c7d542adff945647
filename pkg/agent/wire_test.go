/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"strings"
	"testing"
)

const (
	wireOK        = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	wireWebSocket = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
	wireSwitch    = "HTTP/1.1 101 Switching Protocols\r\n"
)

// post sends the header of a request, and the start of its body. The header's lines end in CRLF.
func (s *wireSession) post(header, body string) {
	s.client.send("POST ", s.path, " HTTP/1.1\r\nHost: m\r\n", header, "\r\n", body)
}

// predict plays an exchange, and returns the number of the model's connection and the body that the client gets.
func (s *wireSession) predict(response string) string {
	s.post("Content-Length: 2\r\n", "{}")
	number, _, _ := strings.Cut(s.modelReadsHead(), " ")
	s.modelReads(-1)
	s.model.send(response)
	s.clientReadsHead()
	return number + " " + s.clientReads(-1)
}

// wireRule is a promise of the proxy. play returns what the client and the model see of it.
type wireRule struct {
	name string
	play func(s *wireSession) []string
	want []string
}

var wireRules = []wireRule{
	{"a connection is reused", func(s *wireSession) []string {
		return []string{s.predict(wireOK), s.predict(wireOK)}
	}, []string{"1 ok", "1 ok"}},

	{"not after close", func(s *wireSession) []string {
		return []string{s.predict("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"), s.readsToEnd("model", s.model)}
	}, []string{"1 ok", "<closed>"}},

	{"not with bytes after the response", func(s *wireSession) []string {
		return []string{s.predict(wireOK + strings.ReplaceAll(wireOK, "ok", "no")), s.predict(wireOK)}
	}, []string{"1 ok", "2 ok"}},

	{"not with bytes that arrive while it is idle", func(s *wireSession) []string {
		first := s.predict(wireOK)
		s.model.send(strings.ReplaceAll(wireOK, "ok", "no"))
		return []string{first, s.predict(wireOK)}
	}, []string{"1 ok", "2 ok"}},

	{"not once the model has closed it", func(s *wireSession) []string {
		first := s.predict(wireOK)
		s.model.Close()
		return []string{first, s.predict(wireOK)}
	}, []string{"1 ok", "2 ok"}},

	{"not before the request is fully written", func(s *wireSession) []string {
		s.post("Content-Length: 4\r\n", "{}")
		s.modelReadsHead()
		part := s.modelReads(2)
		s.model.send(wireOK)
		return []string{part, s.clientReadsHead(), s.clientReads(-1), s.readsToEnd("model", s.model)}
	}, []string{"{}", "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n", "ok", "<closed>"}},

	{"a request is never sent twice", func(s *wireSession) []string {
		s.predict(wireOK)
		s.client.send("GET ", s.path, " HTTP/1.1\r\nHost: m\r\n\r\n")
		s.modelReadsHead()
		s.model.Close()
		return []string{s.readsToEnd("client", s.client), s.close()}
	}, []string{"<closed>", "<closed>"}},

	{"a header does not wait for its body", func(s *wireSession) []string {
		s.post("Content-Length: 2\r\n", "")
		head := s.modelReadsHead()
		s.client.send("{}")
		body := s.modelReads(-1)
		s.model.send(strings.TrimSuffix(wireOK, "ok"))
		return []string{head, body, s.clientReadsHead()}
	}, []string{"1 POST PATH HTTP/1.1\r\nHost: m\r\nContent-Length: 2\r\n", "{}", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n"}},

	{"a client that leaves ends an endless stream", func(s *wireSession) []string {
		s.post("Content-Length: 2\r\n", "{}")
		s.modelReadsHead()
		s.modelReads(-1)
		s.model.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
		s.clientReadsHead()
		return []string{s.clientReads(1), s.close()}
	}, []string{"a", "<closed>"}},

	{"hop-by-hop headers are removed, and none is added", func(s *wireSession) []string {
		s.post("Connection: a, B\r\nA: 1\r\nB: 1\r\nC: 1\r\nKeep-Alive: 1\r\nProxy-Authorization: 1\r\nTe: gzip, trailers\r\n", "")
		head := s.modelReadsHead()
		s.model.send("HTTP/1.1 204 No Content\r\nConnection: a\r\nA: 1\r\nC: 1\r\nKeep-Alive: 1\r\nUpgrade: h2\r\n\r\n")
		return []string{head, s.clientReadsHead()}
	}, []string{
		"1 POST PATH HTTP/1.1\r\nHost: m\r\nContent-Length: 0\r\nC: 1\r\nTe: trailers\r\n",
		"HTTP/1.1 204 No Content\r\nC: 1\r\n",
	}},

	{"a client cannot remove what the ingress has said of it", func(s *wireSession) []string {
		s.post("Connection: x-forwarded-for\r\nX-Forwarded-For: 192.0.2.1\r\n", "")
		return []string{s.modelReadsHead()}
	}, []string{"1 POST PATH HTTP/1.1\r\nHost: m\r\nContent-Length: 0\r\nX-Forwarded-For: 192.0.2.1\r\n"}},

	{"1xx passes, and its header does not reach the next", func(s *wireSession) []string {
		s.post("", "")
		s.modelReadsHead()
		s.model.send("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
		hint := s.clientReadsHead()
		s.model.send(wireOK)
		return []string{hint, s.clientReadsHead()}
	}, []string{"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n"}},

	{"nobody is asked for a body that a closing model has not asked for", func(s *wireSession) []string {
		s.post("Expect: 100-continue\r\nContent-Length: 2\r\n", "")
		s.modelReadsHead()
		s.model.send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok")
		return []string{s.clientReadsHead(), s.clientReads(-1), s.readsToEnd("model", s.model)}
	}, []string{"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n", "ok", "<closed>"}},

	{"an invalid header does not pass", func(s *wireSession) []string {
		s.post("", "")
		s.modelReadsHead()
		s.model.send("HTTP/1.1 200 OK\r\nA: b\x00c\r\nContent-Length: 0\r\n\r\n")
		return []string{s.readsToEnd("client", s.client)}
	}, []string{"<closed>"}},

	{"a response's header has a limit", func(s *wireSession) []string {
		s.post("", "")
		s.modelReadsHead()
		s.model.send("HTTP/1.1 200 OK\r\nA: ", strings.Repeat("a", 11<<20))
		return []string{s.readsToEnd("client", s.client)}
	}, []string{"<closed>"}},

	{"a WebSocket has the bytes that follow its handshake", func(s *wireSession) []string {
		s.client.send("GET ", s.path, " HTTP/1.1\r\nHost: m\r\n", wireWebSocket, "\r\n")
		s.modelReadsHead()
		s.model.send(wireSwitch, wireWebSocket, "\r\n\x81\x01a")
		head := s.clientReadsHead()
		s.model.Close()
		return []string{head, s.readsToEnd("client", s.client)}
	}, []string{wireSwitch + wireWebSocket, "\x81\x01a<closed>"}},

	{"no tunnel that the client has not asked for", func(s *wireSession) []string {
		s.post("", "")
		s.modelReadsHead()
		s.model.send(wireSwitch, wireWebSocket, "\r\n")
		return []string{s.readsToEnd("client", s.client), s.readsToEnd("model", s.model)}
	}, []string{"<closed>", "<closed>"}},

	{"no tunnel of another protocol", func(s *wireSession) []string {
		s.client.send("GET ", s.path, " HTTP/1.1\r\nHost: m\r\n", wireWebSocket, "\r\n")
		s.modelReadsHead()
		s.model.send(wireSwitch, "Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
		return []string{s.readsToEnd("client", s.client)}
	}, []string{"<closed>"}},

	{"no CONNECT", func(s *wireSession) []string {
		s.client.send("CONNECT ", s.path, " HTTP/1.1\r\nHost: m\r\n\r\n")
		return []string{s.readsToEnd("client", s.client), s.close()}
	}, []string{"<closed>", ""}},
}

func TestRulesOfTheWire(t *testing.T) {
	for _, hasTLS := range []bool{false, true} {
		w := startWireInProcess(t, hasTLS)
		for i, rule := range wireRules {
			t.Run(fmt.Sprintf("%s, TLS %t", rule.name, hasTLS), func(t *testing.T) {
				s := w.open(t, fmt.Sprint(i))
				defer s.close()
				got := strings.ReplaceAll(fmt.Sprintf("%q", rule.play(s)), s.path, "PATH")
				if want := fmt.Sprintf("%q", rule.want); got != want {
					t.Errorf("got\n%s\nwant\n%s", got, want)
				}
			})
		}
	}
}
