/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
)

// upgradedConn is the body of a response that has switched protocols.
type upgradedConn struct {
	conn *modelConn
}

func (u upgradedConn) Read(p []byte) (int, error)  { return u.conn.reader.Read(p) }
func (u upgradedConn) Write(p []byte) (int, error) { return u.conn.Write(p) }
func (u upgradedConn) Close() error                { return u.conn.Close() }
func (u upgradedConn) CloseWrite() error           { return closeWrite(u.conn.Conn) }

// tunnel joins the client to the model server, if both have agreed on a WebSocket. Otherwise it aborts the request.
func (p *proxiedRequest) tunnel(request *http.Request, response *http.Response) {
	closeModel := sync.OnceValue(response.Body.Close)
	defer closeModel() //nolint:errcheck // Nobody could act on the error.
	model, isUpgraded := response.Body.(io.ReadWriter)
	if !isUpgraded || !isWebSocket(upgradeType(request.Header)) || !isWebSocket(upgradeType(response.Header)) {
		panic(http.ErrAbortHandler)
	}
	client, buffered, err := http.NewResponseController(&p.writer).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer client.Close()
	defer context.AfterFunc(request.Context(), func() { _ = closeModel() })()

	head := *response
	head.Body = nil
	if head.Write(buffered) != nil || buffered.Flush() != nil {
		return
	}
	ended := make(chan error, 2)
	pass := func(to io.Writer, from io.Reader) {
		_, err := io.Copy(to, from)
		if err == nil {
			err = closeWrite(to)
		}
		ended <- err
	}
	go pass(model, client)
	go pass(client, model)
	if <-ended == nil { // After a half-close, the other direction goes on.
		<-ended //nolint:errcheck // Either way, the tunnel has ended.
	}
}

func closeWrite(conn any) error {
	if halfCloser, ok := conn.(interface{ CloseWrite() error }); ok {
		return halfCloser.CloseWrite()
	}
	return errors.ErrUnsupported
}
