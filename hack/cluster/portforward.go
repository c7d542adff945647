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

// Loopback ports of the machine lead into the node's network. A socket belongs to
// the namespace in which it was made: up makes the listeners and hands them on, so
// the node accepts what comes from the machine and dials where it is itself. socat
// in Debian 12 can't do that.

// forwards are the addresses within the namespace, in the order in which the
// listeners are handed to the node.
func forwards(id identity) []forward {
	return []forward{
		{port: id.RegistryPort, target: id.registry()},
		{port: id.APIPort, target: fmt.Sprintf("127.0.0.1:%d", apiPort)},
		{port: id.IngressPort, target: fmt.Sprintf("127.0.0.1:%d", ingressPort)},
	}
}

type forward struct {
	port   int
	target string
}

// listen opens loopback ports of the machine, as files to hand on.
func listen(all []forward) (opened []*os.File, err error) {
	for _, f := range all {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", f.port))
		if err != nil {
			closeAll(opened)
			return nil, fmt.Errorf("another program took a port of this cluster (end it, or move the checkout: the ports follow from its path): %w", err)
		}
		file, err := listener.(*net.TCPListener).File()
		// The file is a duplicate that keeps the socket open.
		_ = listener.Close()
		if err != nil {
			closeAll(opened)
			return nil, err
		}
		opened = append(opened, file)
	}
	return opened, nil
}

func closeAll(opened []*os.File) {
	for _, file := range opened {
		_ = file.Close()
	}
}

// serveForwards serves the listeners that the node got as descriptors 3 and up.
func serveForwards(all []forward) error {
	for i, f := range all {
		file := os.NewFile(uintptr(3+i), f.target)
		listener, err := net.FileListener(file)
		if err != nil {
			return fmt.Errorf("listener for %s: %w", f.target, err)
		}
		_ = file.Close()
		go forwardAll(listener, f.target)
	}
	return nil
}

// forwardAll carries every connection to the target, byte by byte.
func forwardAll(listener net.Listener, target string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			fmt.Fprintln(os.Stderr, "accepting for", target, err)
			time.Sleep(time.Second)
			continue
		}
		go carry(client.(*net.TCPConn), target)
	}
}

// carry joins a client's connection with one of its own to the target. Each
// direction ends on its own: a client may close its side and still read.
func carry(client *net.TCPConn, target string) {
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	connection, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	server := connection.(*net.TCPConn)
	defer server.Close()
	var both sync.WaitGroup
	both.Go(func() { pour(server, client) })
	both.Go(func() { pour(client, server) })
	both.Wait()
}

func pour(to, from *net.TCPConn) {
	_, err := io.Copy(to, from)
	if err != nil {
		// Broken, not ended: let both sides know.
		_ = from.Close()
		_ = to.Close()
		return
	}
	_ = to.CloseWrite()
}
