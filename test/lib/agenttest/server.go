/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// anyLoopbackPort lets the kernel pick a free port.
const anyLoopbackPort = "127.0.0.1:0"

// Server is an HTTP server on loopback that accepts HTTP/1.1 and cleartext HTTP/2 (h2c).
type Server struct {
	// URL is the base URL, without a trailing slash.
	URL string
	// Address is the host:port of URL.
	Address string

	server *http.Server
	socket syscall.RawConn
	wg     sync.WaitGroup
}

// Serve serves handler on a free port, without TLS, until the test finishes.
func Serve(t testing.TB, handler http.Handler) *Server {
	t.Helper()
	return ServeTLS(t, handler, nil)
}

// ServeAt is like Serve, but listens on the given host:port.
func ServeAt(t testing.TB, address string, handler http.Handler) *Server {
	t.Helper()
	return startServer(t, address, handler, nil)
}

// ServeTLS is like Serve, but uses TLS unless cert is nil.
func ServeTLS(t testing.TB, handler http.Handler, cert *tls.Certificate) *Server {
	t.Helper()
	// A stopped agent may still be sending its final report. That must not reach the next server with this port.
	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal("failed to reserve a port:", err)
	}
	return startServer(t, address, handler, cert)
}

func startServer(t testing.TB, address string, handler http.Handler, cert *tls.Certificate) *Server {
	t.Helper()
	listener := listen(t, address)
	socket, err := listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal("failed to get the listener's socket:", err)
	}
	scheme := "http"
	if cert != nil {
		scheme = "https"
		listener = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{*cert}})
	}

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)

	s := &Server{
		URL:     scheme + "://" + listener.Addr().String(),
		Address: listener.Addr().String(),
		socket:  socket,
		server: &http.Server{
			Handler:                      handler,
			Protocols:                    &protocols,
			DisableGeneralOptionsHandler: true,
			ErrorLog:                     log.New(io.Discard, "", 0),
		},
	}
	s.wg.Go(func() { _ = s.server.Serve(listener) })
	t.Cleanup(s.Close)
	return s
}

func listen(t testing.TB, address string) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal("failed to listen:", err)
	}
	return listener
}

// Port returns the port that the server listens on.
func (s *Server) Port() string {
	return s.Address[strings.LastIndexByte(s.Address, ':')+1:]
}

// Close closes the listener and all connections, and waits for the accept loop to return.
func (s *Server) Close() {
	// A child process has a copy of the socket from its fork to its exec. Closing ours would leave that one listening.
	_ = s.socket.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) })
	s.server.Close()
	s.wg.Wait()
}

// HTTP1Client returns an HTTP/1.1 client that neither follows redirects nor decompresses bodies.
func HTTP1Client(t testing.TB) *http.Client {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	return newClient(t, &protocols)
}

// HTTP2Client is like HTTP1Client, but uses cleartext HTTP/2 (h2c).
func HTTP2Client(t testing.TB) *http.Client {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return newClient(t, &protocols)
}

// Clients maps each protocol name to its client constructor, for tests that run over both protocols.
var Clients = map[string]func(testing.TB) *http.Client{
	"HTTP/1.1": HTTP1Client,
	"HTTP/2":   HTTP2Client,
}

func newClient(t testing.TB, protocols *http.Protocols) *http.Client {
	transport := &http.Transport{
		Protocols:             protocols,
		DisableCompression:    true,
		ExpectContinueTimeout: 5 * time.Second,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
