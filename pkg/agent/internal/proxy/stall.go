/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/progress"
)

// AbortStalledClients closes the connections that have outlived the model server and whose client is stalled, until ctx
// is done. The model server must be in the same pod, and isPortRefused must report whether it has stopped listening.
//
// A closed port alone proves no exit: a model server that shuts down closes it first, and then finishes its requests.
// So the model server must also have closed its end of the client's connection.
func (p *Proxy) AbortStalledClients(ctx context.Context, isPortRefused func() bool) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(progress.CheckInterval):
		}
		openSockets, err := readOpenSockets()
		if err != nil {
			continue
		}

		var stalled []*clientConn
		for _, value := range p.clients.Range {
			client := value.(*clientConn)
			modelEnd, _ := client.modelEnd.Load().(socketPorts)
			if client.servedAt.IsZero() || openSockets[modelEnd] {
				client.servedAt = time.Now()
			}
			silence, _ := client.meter.Check()
			if min(silence, time.Since(client.servedAt)) >= progress.StallTimeout {
				stalled = append(stalled, client)
			}
		}
		if len(stalled) > 0 && isPortRefused() {
			p.logger.Info("closing the connections of clients that make no progress", zap.Int("count", len(stalled)))
			for _, client := range stalled {
				client.abort()
			}
		}
	}
}

// socketPorts identifies a TCP socket within the pod. The ports are written as in /proc/net/tcp: 1F90 is 8080.
type socketPorts struct {
	local, remote string
}

// otherEnd returns the socket to which conn is connected.
func otherEnd(conn net.Conn) socketPorts {
	port := func(address net.Addr) string { return fmt.Sprintf("%04X", address.(*net.TCPAddr).Port) }
	return socketPorts{local: port(conn.RemoteAddr()), remote: port(conn.LocalAddr())}
}

// readOpenSockets returns the set of the pod's socketPorts whose owner can still write. It fails outside Linux.
//
// The proxy's own socket does not show that the model server has closed its end. The FIN is queued behind response
// data, which the proxy does not read while the client is stalled.
func readOpenSockets() (map[socketPorts]bool, error) {
	const established, closeWait = "01", "08"
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return nil, fmt.Errorf("list sockets: %w", err)
	}
	ipv6Table, _ := os.ReadFile("/proc/net/tcp6") // A kernel may lack IPv6.

	open := map[socketPorts]bool{}
	for line := range strings.Lines(string(table) + string(ipv6Table)) {
		// For example, "0: 0100007F:1F90 0100007F:D2F0 01 ...".
		var number, local, remote, state string
		_, _ = fmt.Sscan(line, &number, &local, &remote, &state)
		if state == established || state == closeWait {
			_, localPort, _ := strings.Cut(local, ":")
			_, remotePort, _ := strings.Cut(remote, ":")
			open[socketPorts{local: localPort, remote: remotePort}] = true
		}
	}
	return open, nil
}
