/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// Loopback ports on the host are forwarded into the node's network namespace. A socket belongs to
// the namespace in which it was created, so "up" opens the listeners on the host and passes them to
// the node process. The node accepts connections on them and dials the targets in its own
// namespace. The version of socat in Debian 12 cannot do this.

const (
	// firstExtraFD is the file descriptor that a child process gets for exec.Cmd.ExtraFiles[0].
	firstExtraFD = 3
	dialTimeout  = 10 * time.Second
)

// portForward maps a loopback port on the host to an address in the node's network namespace.
type portForward struct {
	hostPort      int
	targetAddress string
}

// portForwards returns the forwarded ports in the order in which their listeners are passed to the
// node process.
func portForwards(id clusterIdentity) []portForward {
	return []portForward{
		{hostPort: id.registryHostPort, targetAddress: id.RegistryAddress()},
		{hostPort: id.apiServerHostPort, targetAddress: loopbackAddress(apiServerPort)},
		{hostPort: id.ingressHostPort, targetAddress: loopbackAddress(ingressPort)},
	}
}

// listenOnHostPorts opens the host ports and returns the listeners as files for exec.Cmd.ExtraFiles.
func listenOnHostPorts(forwards []portForward) ([]*os.File, error) {
	var files []*os.File
	for _, forward := range forwards {
		listener, err := net.Listen("tcp", loopbackAddress(forward.hostPort))
		if err != nil {
			closeFiles(files)
			return nil, fmt.Errorf("a cluster port is in use (stop the process that uses it, or move the "+
				"checkout: the ports are derived from its path): %w", err)
		}

		// File duplicates the descriptor, so the socket stays open after the listener is closed.
		file, err := listener.(*net.TCPListener).File()
		_ = listener.Close()
		if err != nil {
			closeFiles(files)
			return nil, fmt.Errorf("duplicate listener: %w", err)
		}
		files = append(files, file)
	}
	return files, nil
}

func closeFiles(files []*os.File) {
	for _, file := range files {
		_ = file.Close()
	}
}

// startPortForwards serves the listeners that the node process inherited, in the background.
func startPortForwards(forwards []portForward) error {
	for i, forward := range forwards {
		file := os.NewFile(uintptr(firstExtraFD+i), forward.targetAddress)
		listener, err := net.FileListener(file)
		if err != nil {
			return fmt.Errorf("open inherited listener for %s: %w", forward.targetAddress, err)
		}
		_ = file.Close()

		go acceptLoop(listener, forward.targetAddress)
	}
	return nil
}

// acceptLoop proxies every accepted connection to targetAddress. It never returns.
func acceptLoop(listener net.Listener, targetAddress string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			fmt.Fprintf(os.Stderr, "failed to accept a connection for %s: %v\n", targetAddress, err)
			time.Sleep(time.Second)
			continue
		}
		go proxyConn(client.(*net.TCPConn), targetAddress)
	}
}

// proxyConn copies bytes between client and a new connection to targetAddress. The two directions
// finish independently, so a client can half-close its connection and continue to read.
func proxyConn(client *net.TCPConn, targetAddress string) {
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", targetAddress)
	if err != nil {
		return
	}
	server := conn.(*net.TCPConn)
	defer server.Close()

	var wg sync.WaitGroup
	wg.Go(func() { copyAndCloseWrite(server, client) })
	wg.Go(func() { copyAndCloseWrite(client, server) })
	wg.Wait()
}

// copyAndCloseWrite copies src to dst and half-closes dst at EOF. On an error it closes both
// connections, so that both peers notice the failure.
func copyAndCloseWrite(dst, src *net.TCPConn) {
	if _, err := io.Copy(dst, src); err != nil {
		_ = src.Close()
		_ = dst.Close()
		return
	}
	_ = dst.CloseWrite()
}
