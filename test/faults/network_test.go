//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// networkMode is how a faultyNetwork treats connections.
type networkMode string

const (
	// networkHealthy forwards all traffic.
	networkHealthy networkMode = "healthy"
	// networkRefuse refuses connections.
	networkRefuse networkMode = "refuse"
	// networkReset resets each connection after its first byte.
	networkReset networkMode = "reset"
	// networkBlackhole accepts connections, discards their data, and never responds.
	networkBlackhole networkMode = "blackhole"
	// networkHalfOpen forwards requests to the sink, but drops everything that comes back, including the FIN.
	networkHalfOpen networkMode = "half-open"
	// networkTrickle forwards responses at one byte per second.
	networkTrickle networkMode = "trickle"
	// networkSlow delays each chunk by slowChunkDelay, in both directions.
	networkSlow networkMode = "slow"
)

const (
	slowChunkBytes = 32 << 10
	slowChunkDelay = 150 * time.Millisecond
)

// faultyNetwork is a fault-injecting TCP proxy between the agent and the sink. Its address never changes.
type faultyNetwork struct {
	t       *testing.T
	address string
	wg      sync.WaitGroup

	// mu guards the fields below.
	mu       sync.Mutex
	mode     networkMode
	upstream string
	// listener is nil while the mode is networkRefuse.
	listener net.Listener
	// connCtx is the context of the connections accepted in the current mode. closeConns cancels it.
	connCtx    context.Context
	closeConns context.CancelFunc
	// conns are those connections. Canceling connCtx alone would close them only after setMode has returned.
	conns []net.Conn
}

// newFaultyNetwork starts a healthy proxy to the upstream host:port. It runs until the test finishes.
func newFaultyNetwork(t *testing.T, upstream string) *faultyNetwork {
	t.Helper()
	n := &faultyNetwork{t: t, address: reserveAddress(t), upstream: upstream}
	n.connCtx, n.closeConns = context.WithCancel(context.Background())
	n.setMode(networkHealthy)

	t.Cleanup(func() {
		n.setMode(networkRefuse)
		n.closeConns()
		n.wg.Wait()
	})
	return n
}

// reserveAddress binds a loopback port without listening on it. Connections to the port are refused, but the kernel
// does not assign it to any other socket. Only listenReusePort can listen on it.
func reserveAddress(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal("failed to create socket:", err)
	}
	t.Cleanup(func() { unix.Close(fd) })

	if err := setReusePort(fd); err != nil {
		t.Fatal("failed to set SO_REUSEPORT:", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal("failed to bind socket:", err)
	}
	sockaddr, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal("failed to get socket address:", err)
	}

	address := net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: sockaddr.(*unix.SockaddrInet4).Port}
	return address.String()
}

func listenReusePort(address string) (net.Listener, error) {
	config := net.ListenConfig{
		Control: func(_, _ string, conn syscall.RawConn) error {
			var sockoptErr error
			controlErr := conn.Control(func(fd uintptr) { sockoptErr = setReusePort(int(fd)) })
			return errors.Join(controlErr, sockoptErr)
		},
	}
	return config.Listen(context.Background(), "tcp", address)
}

func setReusePort(fd int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
}

// setMode closes all open connections, and applies mode to new ones.
func (n *faultyNetwork) setMode(mode networkMode) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()

	n.mode = mode
	n.closeConns()
	for _, conn := range n.conns {
		conn.Close()
	}
	n.conns = nil
	n.connCtx, n.closeConns = context.WithCancel(context.Background())

	switch {
	case mode == networkRefuse && n.listener != nil:
		n.listener.Close()
		n.listener = nil
	case mode != networkRefuse && n.listener == nil:
		listener, err := listenReusePort(n.address)
		if err != nil {
			n.t.Error("failed to listen on the reserved address:", err)
			return
		}
		n.listener = listener
		n.wg.Go(func() { n.acceptLoop(listener) })
	}
}

// setUpstream changes the host:port that new connections are forwarded to.
func (n *faultyNetwork) setUpstream(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.upstream = address
}

func (n *faultyNetwork) acceptLoop(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}

		n.mu.Lock()
		ctx := n.connCtx
		mode := n.mode
		upstream := n.upstream
		n.conns = append(n.conns, conn)
		n.mu.Unlock()

		n.wg.Go(func() { handleConn(ctx, mode, conn.(*net.TCPConn), upstream) })
	}
}

// handleConn applies mode to one connection, until it closes or ctx is canceled.
func handleConn(ctx context.Context, mode networkMode, agentConn *net.TCPConn, upstream string) {
	defer agentConn.Close()

	switch mode {
	case networkReset:
		_, _ = io.ReadFull(agentConn, make([]byte, 1))
		_ = agentConn.SetLinger(0) // Close now sends RST instead of FIN.
	case networkBlackhole:
		_, _ = io.Copy(io.Discard, agentConn)
	default:
		forwardConn(ctx, mode, agentConn, upstream)
	}
}

// forwardConn connects to the sink and copies data in both directions.
func forwardConn(ctx context.Context, mode networkMode, agentConn *net.TCPConn, upstream string) {
	conn, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	sinkConn := conn.(*net.TCPConn)
	defer sinkConn.Close()
	stop := context.AfterFunc(ctx, func() { sinkConn.Close() })
	defer stop()

	var wg sync.WaitGroup
	wg.Go(func() {
		forwardResponses(ctx, mode, agentConn, sinkConn)
		_ = agentConn.CloseWrite()
	})

	if mode == networkSlow {
		copyWithDelay(ctx, sinkConn, agentConn, slowChunkBytes, slowChunkDelay)
	} else {
		_, _ = io.Copy(sinkConn, agentConn)
	}
	_ = sinkConn.CloseWrite()

	if mode == networkHalfOpen || mode == networkTrickle {
		// The agent has stopped waiting for the response, so stop reading it.
		sinkConn.Close()
	}
	wg.Wait()
}

func forwardResponses(ctx context.Context, mode networkMode, dst io.Writer, src io.Reader) {
	switch mode {
	case networkHalfOpen:
		_, _ = io.Copy(io.Discard, src)
		<-ctx.Done()
	case networkTrickle:
		copyWithDelay(ctx, dst, src, 1, time.Second)
	case networkSlow:
		copyWithDelay(ctx, dst, src, slowChunkBytes, slowChunkDelay)
	default:
		_, _ = io.Copy(dst, src)
	}
}

// copyWithDelay copies src to dst in chunks of up to chunkBytes, and waits for delay before it writes each one.
func copyWithDelay(ctx context.Context, dst io.Writer, src io.Reader, chunkBytes int, delay time.Duration) {
	buf := make([]byte, chunkBytes)
	for {
		n, readErr := src.Read(buf)
		if n > 0 {
			if !sleep(ctx, delay) {
				return
			}
			if _, err := dst.Write(buf[:n]); err != nil {
				return
			}
		}
		if readErr != nil {
			return
		}
	}
}
