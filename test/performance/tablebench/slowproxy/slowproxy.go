/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package slowproxy delays and counts the requests to an S3 server or a catalog.
//
// The proxy shares the machine with the program under test, so it relays bytes instead of parsing HTTP. A client of
// HTTP/1.1 sends a request only after the previous response, so each request begins at the start of a read.
package slowproxy

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Delay is the least time from a request to its response. It includes the server's own time. A new connection is not
// delayed, although it would cost several round trips in a cloud.
const Delay = 30 * time.Millisecond

// The keys of [Proxy.Counts]. Requests is the sum of List, Get, Head and Other.
const (
	Requests    = "requests"
	List        = "LIST"
	Get         = "GET"
	Head        = "HEAD"
	Other       = "other"
	Connections = "connections"
	// Downloaded and Uploaded include the headers.
	Downloaded = "MB down"
	Uploaded   = "MB up"
)

type buffer = [64 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Proxy relays connections to one server. It is safe for concurrent use.
type Proxy struct {
	mu     sync.Mutex
	counts map[string]float64
}

// Start relays the connections to address to upstream, until the process exits. Both are host:port.
func Start(address, upstream string) (*Proxy, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("start the proxy: %w", err)
	}
	p := &Proxy{counts: map[string]float64{}}
	go func() {
		defer listener.Close()
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client, upstream)
		}
	}()
	return p, nil
}

// Counts returns the totals since the start.
func (p *Proxy) Counts() map[string]float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.counts)
}

func (p *Proxy) count(keys ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range keys {
		p.counts[key]++
	}
}

func (p *Proxy) countBytes(key string, chunk []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[key] += float64(len(chunk)) / 1e6
}

func (p *Proxy) serve(client net.Conn, upstream string) {
	p.count(Connections)
	server, err := net.Dial("tcp", upstream)
	if err != nil {
		client.Close()
		return
	}
	var due atomic.Pointer[time.Time]
	due.Store(new(time.Now()))
	go relay(server, client, func(chunk []byte) {
		p.countBytes(Uploaded, chunk)
		if kind, isRequest := classify(chunk); isRequest {
			due.Store(new(time.Now().Add(Delay)))
			p.count(Requests, kind)
		}
	})
	relay(client, server, func(chunk []byte) {
		p.countBytes(Downloaded, chunk)
		time.Sleep(time.Until(*due.Load()))
	})
}

func relay(to, from net.Conn, beforeWrite func(chunk []byte)) {
	defer to.Close()
	chunk := buffers.Get().(*buffer)
	defer buffers.Put(chunk)
	for {
		n, err := from.Read(chunk[:])
		if err != nil {
			return
		}
		beforeWrite(chunk[:n])
		if _, err := to.Write(chunk[:n]); err != nil {
			return
		}
	}
}

func classify(chunk []byte) (kind string, isRequest bool) {
	line, _, _ := bytes.Cut(chunk, []byte("\r\n"))
	method, target, _ := bytes.Cut(line, []byte(" "))
	switch {
	case !bytes.HasSuffix(line, []byte(" HTTP/1.1")):
		return "", false
	case bytes.Contains(target, []byte("list-type=")), bytes.Contains(target, []byte("prefix=")):
		return List, true
	case string(method) == Get, string(method) == Head:
		return string(method), true
	default:
		return Other, true
	}
}
