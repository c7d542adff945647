/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/httpstream"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
)

const (
	// reasonTimeout bounds the wait for the node's error message after a port forward has closed.
	reasonTimeout = 2 * time.Second
	maxErrorBytes = 4 << 10
)

// maxPodResponseBytes bounds the status or the metrics of a pod.
const maxPodResponseBytes = 4 << 20

// GetFromPod returns the body of a successful GET of a path on a port of a pod.
func (c *Client) GetFromPod(ctx context.Context, namespace, pod string, port int, path string) ([]byte, error) {
	transport := c.PodTransport(namespace, pod, port)
	defer transport.CloseIdleConnections()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("unexpected status %d", response.StatusCode)
	}
	return io.ReadAll(http.MaxBytesReader(nil, response.Body, maxPodResponseBytes))
}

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
// ctx bounds only the setup. If nothing listens on the port, the first Read fails with syscall.ECONNREFUSED.
//
// Each connection has its own tunnel, because the streams of a tunnel have no flow control and would block each other.
func (c *Client) DialPod(ctx context.Context, namespace, pod string, port int) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	// client-go takes no context, so the setup runs in the background. Closing conn also ends a tunnel that opens late.
	local, remote := net.Pipe()
	conn := &podConn{Conn: local}
	opened := make(chan error, 1)
	go func() {
		dialer, err := c.newDialer(ctx, namespace, pod)
		if err == nil {
			err = conn.forward(dialer, port, remote)
		}
		opened <- err
	}()

	var err error
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("forward a port of pod %s: %w", pod, err)
	}
	return conn, nil
}

// newDialer returns a dialer for a port forward. Like kubectl, it tries a WebSocket first, which needs the right to get
// pods/portforward. It falls back to plain SPDY, which needs only the right to create it.
func (c *Client) newDialer(ctx context.Context, namespace, pod string) (httpstream.Dialer, error) {
	path, err := podPath(namespace, pod, "portforward")
	if err != nil {
		return nil, err
	}
	target := c.rest.Get().AbsPath(path).URL()
	config := rest.CopyConfig(c.config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return contextTransport{ctx: ctx, next: next} })

	primary, err := portforward.NewSPDYOverWebsocketDialer(target, config)
	if err != nil {
		return nil, err
	}
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	secondary := spdy.NewDialer(upgrader, &http.Client{Transport: transport}, http.MethodPost, target)
	return portforward.NewFallbackDialer(primary, secondary, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}

// contextTransport adds a context to the requests of client-go's dialers, so that an abandoned handshake ends.
type contextTransport struct {
	ctx  context.Context
	next http.RoundTripper
}

func (t contextTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	return t.next.RoundTrip(request.WithContext(t.ctx))
}

// podConn is the caller's end of a pipe to a pod. Unlike closing a tunnel, closing a pipe never waits for the network.
type podConn struct {
	net.Conn
	// reason is the failure that the node has reported, if any. It is set before the other end is closed.
	reason atomic.Pointer[string]
}

// forward opens a tunnel to a port, and copies between it and remote until the caller's end of the pipe is closed.
func (c *podConn) forward(dialer httpstream.Dialer, port int, remote net.Conn) error {
	tunnel, _, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
	if err != nil {
		return err
	}
	failures, err := openStream(tunnel, corev1.StreamTypeError, port)
	if err != nil {
		return err
	}
	data, err := openStream(tunnel, corev1.StreamTypeData, port)
	if err != nil {
		return err
	}

	// A failed read or copy needs no report of its own: it ends the pipe, and so fails the caller's next Read.
	messages := make(chan string, 1)
	go func() {
		message, _ := io.ReadAll(io.LimitReader(failures, maxErrorBytes))
		messages <- strings.TrimSpace(string(message))
	}()
	go func() {
		defer tunnel.Close()
		_, _ = io.Copy(data, remote)
	}()
	go func() {
		defer remote.Close()
		_, _ = io.Copy(remote, data)
		select {
		case message := <-messages:
			if message != "" {
				c.reason.Store(&message)
			}
		case <-time.After(reasonTimeout):
		}
	}()
	return nil
}

// openStream opens the data or error stream of a port forward. If that fails, it closes the tunnel.
func openStream(tunnel httpstream.Connection, streamType string, port int) (httpstream.Stream, error) {
	headers := http.Header{}
	headers.Set(corev1.StreamType, streamType)
	headers.Set(corev1.PortHeader, strconv.Itoa(port))
	headers.Set(corev1.PortForwardRequestIDHeader, "0")
	stream, err := tunnel.CreateStream(headers)
	if err != nil {
		tunnel.Close()
		return nil, fmt.Errorf("open %s stream: %w", streamType, err)
	}
	return stream, nil
}

func (c *podConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.explain(err)
}

func (c *podConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.explain(err)
}

// explain replaces a read or write error with the error message from the pod's node, if there is one.
func (c *podConn) explain(err error) error {
	if reason := c.reason.Load(); err != nil && reason != nil {
		return nodeError(*reason)
	}
	return err
}

// nodeError is a failure that a node has reported. The port forward protocol carries only its text.
type nodeError string

func (e nodeError) Error() string { return string(e) }

// Is lets callers recognize a closed port as they would after a local dial.
func (e nodeError) Is(target error) bool {
	return target == syscall.ECONNREFUSED && strings.Contains(string(e), "connection refused")
}
