/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
)

// prefaceRequest is the part of HTTP/2's preface that an HTTP/1 server reads as a request.
const prefaceRequest = "PRI * HTTP/2.0\r\n\r\n"

// relayCleartext takes over a connection that has begun with HTTP/2's preface.
func (p *Proxy) relayCleartext(w http.ResponseWriter, client *clientConn) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()

	// Hijacking has released the connection's slot.
	if !p.acquireOrEvict(p.connSlots, p.evictIdleConns) {
		return
	}
	defer func() { <-p.connSlots }()
	rest, _ := buffered.Peek(buffered.Reader.Buffered())
	p.relayConn(client, conn, io.MultiReader(strings.NewReader(prefaceRequest+string(rest)), conn))
}

// relayTLS takes over a connection whose handshake has chosen HTTP/2.
func (p *Proxy) relayTLS(_ *http.Server, conn *tls.Conn, _ http.Handler) {
	p.idleSince.Delete(conn) // The server calls trackConn again only once the connection is closed.
	if client, found := p.findClient(conn); found {
		p.relayConn(client, conn, conn)
	}
}

// relayConn joins an HTTP/2 client to a connection of its own to the model server. If the dial fails, the client gets
// no SETTINGS, which gRPC treats like a refused connection.
func (p *Proxy) relayConn(client *clientConn, conn net.Conn, fromClient io.Reader) {
	if !p.acquireOrEvict(p.relaySlots, p.evictIdleRelays) {
		return
	}
	defer func() { <-p.relaySlots }()

	model, err := p.dialHTTP2(p.relayCtx, conn)
	if err != nil {
		p.droppedRelays.dial.Add(1)
		p.logger.Warn("failed to connect to the model server", zap.Error(err))
		return
	}
	defer model.Close()
	client.modelEnd.Store(otherEnd(model))
	unregister := context.AfterFunc(p.relayCtx, client.abort)
	defer unregister()

	if err := p.relay.Serve(client.ctx, conn, model, fromClient, client.meter); err != nil {
		p.droppedRelays.undecodable.Add(1)
		p.logger.Warn("closed an HTTP/2 connection", zap.Error(err))
	}
}

// acquireOrEvict waits for a slot, and calls evict while none is free. It returns false after a shutdown.
func (p *Proxy) acquireOrEvict(slots chan struct{}, evict func()) bool {
	for {
		select {
		case slots <- struct{}{}:
			return true
		case <-p.relayCtx.Done():
			return false
		case <-time.After(limitCheckInterval):
			evict()
		}
	}
}

func (p *Proxy) evictIdleRelays() {
	if count := p.relay.EndIdle(evictIdleAfter); count > 0 {
		p.droppedRelays.limit.Add(uint64(count))
		p.logger.Warn(evictionWarning)
	}
}

// DroppedRelays returns the number of HTTP/2 connections that the proxy has closed before a shutdown, by reason.
func (p *Proxy) DroppedRelays() map[string]uint64 {
	return map[string]uint64{
		"dial":        p.droppedRelays.dial.Load(),
		"undecodable": p.droppedRelays.undecodable.Load(),
		"limit":       p.droppedRelays.limit.Load(),
	}
}

func (p *Proxy) dialHTTP2(ctx context.Context, client net.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	target := *p.config.Target
	target.Host = p.upstreamHost(client.LocalAddr())
	conn, err := p.Dial(ctx, &target)
	if err != nil || target.Scheme != "https" {
		return conn, err
	}

	secured, err := handshake(ctx, conn, p.relayTLSConfig, target.Hostname(), "h2", "http/1.1")
	if err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	p.modelProtocol.Store(secured.ConnectionState().NegotiatedProtocol)
	return secured, nil
}

// OfferedProtocols returns the protocols for a client's TLS handshake. They include HTTP/2 only if the model server has
// chosen it in a handshake of its own.
func (p *Proxy) OfferedProtocols(hello *tls.ClientHelloInfo) []string {
	mayUseHTTP2 := p.config.Target.Scheme == "https" && slices.Contains(hello.SupportedProtos, "h2")
	if mayUseHTTP2 && p.modelProtocol.Load() == nil {
		if conn, err := p.dialHTTP2(hello.Context(), hello.Conn); err == nil {
			conn.Close()
		}
	}
	if p.modelProtocol.Load() == "h2" {
		return []string{"h2", "http/1.1"}
	}
	return []string{"http/1.1"}
}

// drainRelays waits until no stream is open, and then ends the relayed connections. If ctx is done first, it aborts them.
func (p *Proxy) drainRelays(ctx context.Context) {
	defer p.abortRelays(http.ErrServerClosed)
	for len(p.relaySlots) > 0 {
		if p.relay.OpenStreams() == 0 {
			p.relay.EndAll()
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(limitCheckInterval):
		}
	}
}
