/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/moby/spdystream"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/httpstream"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport/websocket"
)

const (
	forwardProtocol = "portforward.k8s.io"
	spdyProtocol    = "SPDY/3.1"
	// pingInterval keeps the load balancers in front of an API server from closing an idle connection.
	pingInterval = 10 * time.Second
	// reasonTimeout bounds the wait for the reason why the node ended a connection.
	reasonTimeout = 2 * time.Second
	maxErrorBytes = 4 << 10
)

// PodTransport returns a transport that sends every request to one port of a pod, whatever the host of its URL is. The
// caller calls CloseIdleConnections when it is done.
func (c *Client) PodTransport(namespace, pod string, port int) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.DialPod(ctx, namespace, pod, port)
		},
		IdleConnTimeout: time.Minute,
	}
}

// DialPod connects to a port on the loopback interface of a pod, as kubectl port-forward does, but opens no local port.
// ctx bounds only the setup. If nothing listens on the port, the first Read fails. The connection has no deadlines:
// close it to end a Read or a Write.
//
// Each connection has its own tunnel, because the streams of a tunnel have no flow control and would block each other.
func (c *Client) DialPod(ctx context.Context, namespace, pod string, port int) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	tunnel, err := c.openTunnel(ctx, namespace, pod)
	if err != nil {
		return nil, fmt.Errorf("forward a port of pod %s: %w", pod, err)
	}
	conn, err := newPodConn(ctx, tunnel, port)
	if err != nil {
		return nil, fmt.Errorf("forward a port of pod %s: %w", pod, err)
	}
	return conn, nil
}

// openTunnel returns a connection that carries SPDY. Like kubectl, it prefers a WebSocket, which more proxies pass.
func (c *Client) openTunnel(ctx context.Context, namespace, pod string) (io.ReadWriteCloser, error) {
	path, err := Pods.path(namespace, pod, "portforward")
	if err != nil {
		return nil, err
	}
	target := c.rest.Get().AbsPath(path).URL().String()

	tunnel, err := c.upgradeToWebSocket(ctx, target)
	if httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err) {
		return c.upgradeToSPDY(ctx, target)
	}
	return tunnel, err
}

func (c *Client) upgradeToWebSocket(ctx context.Context, target string) (io.ReadWriteCloser, error) {
	transport, holder, err := websocket.RoundTripperFor(c.config)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return nil, err
	}
	conn, err := websocket.Negotiate(transport, holder, request, spdyProtocol+"+"+forwardProtocol)
	if err != nil {
		return nil, err
	}
	return &messageStream{conn: conn}, nil
}

// upgradeToSPDY leaves the upgrade to net/http, because client-go's package for it links a reverse proxy and an HTML
// parser.
func (c *Client) upgradeToSPDY(ctx context.Context, target string) (io.ReadWriteCloser, error) {
	config := rest.CopyConfig(c.config)
	config.NextProtos = []string{"http/1.1"}
	transport, err := rest.TransportFor(config)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(httpstream.HeaderConnection, httpstream.HeaderUpgrade)
	request.Header.Set(httpstream.HeaderUpgrade, spdyProtocol)
	request.Header.Set(httpstream.HeaderProtocolVersion, forwardProtocol)

	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if tunnel, ok := response.Body.(io.ReadWriteCloser); ok && response.StatusCode == http.StatusSwitchingProtocols {
		return tunnel, nil
	}
	defer response.Body.Close()
	return nil, upgradeError(response)
}

func upgradeError(response *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes)) // The status code is enough.
	var status metav1.Status
	if json.Unmarshal(body, &status) == nil && status.Kind == "Status" {
		return &apierrors.StatusError{ErrStatus: status}
	}
	return fmt.Errorf("upgrade the connection: %s: %s", response.Status, strings.TrimSpace(string(body)))
}

// podConn is a forwarded connection: a stream for the data, and one on which the node reports a failure.
type podConn struct {
	streamConn
	data *spdystream.Stream
	// reason is valid once hasReason is closed. It is io.EOF if the node reported no failure.
	reason    error
	hasReason chan struct{}
}

// newPodConn owns tunnel, even if it fails.
func newPodConn(ctx context.Context, tunnel io.ReadWriteCloser, port int) (_ *podConn, err error) {
	defer func() {
		if err != nil {
			tunnel.Close()
		}
	}()
	session, err := spdystream.NewConnection(streamConn{tunnel}, false)
	if err != nil {
		return nil, err
	}
	go session.Serve(func(stream *spdystream.Stream) { _ = stream.Refuse() })

	failures, err := openStream(ctx, session, "error", port)
	if err != nil {
		return nil, err
	}
	conn := &podConn{streamConn: streamConn{tunnel}, hasReason: make(chan struct{})}
	go conn.readReason(failures)
	conn.data, err = openStream(ctx, session, "data", port)
	if err != nil {
		return nil, err
	}
	go keepAlive(session)
	return conn, nil
}

func openStream(ctx context.Context, session *spdystream.Connection, kind string, port int) (*spdystream.Stream, error) {
	headers := http.Header{}
	headers.Set("streamType", kind)
	headers.Set("port", strconv.Itoa(port))
	headers.Set("requestID", "0")
	stream, err := session.CreateStream(headers, nil, false)
	if err != nil {
		return nil, fmt.Errorf("open %s stream: %w", kind, err)
	}

	accepted := make(chan error, 1)
	go func() { accepted <- stream.WaitTimeout(requestTimeout) }()
	select {
	case err = <-accepted:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("open %s stream: %w", kind, err)
	}
	return stream, nil
}

func keepAlive(session *spdystream.Connection) {
	for {
		select {
		case <-session.CloseChan():
			return
		case <-time.After(pingInterval):
			_, _ = session.Ping() // A broken tunnel also fails the next Read.
		}
	}
}

func (c *podConn) readReason(failures io.Reader) {
	defer close(c.hasReason)
	c.reason = io.EOF
	// A stream's only error is its end.
	if message, _ := io.ReadAll(io.LimitReader(failures, maxErrorBytes)); len(message) > 0 {
		c.reason = errors.New(strings.TrimSpace(string(message)))
	}
}

func (c *podConn) Read(p []byte) (int, error) {
	n, err := c.data.Read(p)
	if err == nil {
		return n, nil
	}
	select {
	case <-c.hasReason:
		return n, c.reason
	case <-time.After(reasonTimeout):
		return n, err
	}
}

func (c *podConn) Write(p []byte) (int, error) {
	return c.data.Write(p)
}

func (c *podConn) Close() error {
	err := c.streamConn.Close()
	// This frees the session, which may be waiting for Read to take a frame. The node cannot be told any more.
	_ = c.data.Reset()
	return err
}

// streamConn makes a net.Conn of a stream that has neither addresses nor deadlines.
type streamConn struct {
	io.ReadWriteCloser
}

func (streamConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (streamConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (streamConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (streamConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (streamConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
