/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// tableRuntimeLimit is the GOMEMLIMIT of a table server whose container has the default memory limit of 1Gi.
const tableRuntimeLimit = "819MiB"

// recordedEvent is an event in binary content mode, as the sidecar sent it.
type recordedEvent struct {
	header http.Header
	data   []byte
}

// completeExchanges drops the events of the exchanges that were still open, which a table server would not flush.
func completeExchanges(events []recordedEvent) []recordedEvent {
	counts := make(map[string]int)
	for _, event := range events {
		counts[event.header.Get("Ce-Requestid")]++
	}
	return slices.DeleteFunc(events, func(event recordedEvent) bool {
		return counts[event.header.Get("Ce-Requestid")] < 2
	})
}

// compareIngestion sends the same events to a table server of each build, and prints their costs. The servers take
// turns for each event, so that a machine whose speed varies slows them equally.
func compareIngestion(ctx context.Context, builds []build, events []recordedEvent, podBytesPerSecond float64) error {
	var servers []*tableServer
	for _, b := range builds {
		dir, err := os.MkdirTemp("", "sidenote-table-")
		if err != nil {
			return fmt.Errorf("create directory for a table: %w", err)
		}
		defer os.RemoveAll(dir)
		s, err := startTableServer(ctx, b, dir)
		if err != nil {
			return err
		}
		defer s.kill()
		servers = append(servers, s)
	}

	client := &http.Client{Timeout: time.Minute}
	var megabytes float64
	for _, event := range events {
		megabytes += float64(len(event.data)) / 1e6
		for _, s := range servers {
			data := bytes.NewReader(event.data)
			body, err := send(ctx, client, http.MethodPost, s.url("/"), event.header, data, http.StatusOK)
			if err != nil {
				return fmt.Errorf("send event to %s: %w", s.name, err)
			}
			body.Close()
		}
	}
	for _, s := range servers {
		_ = s.cmd.Process.Signal(syscall.SIGTERM) // Wait reports a server that has failed.
	}

	table := newMarkdownTable("Table server", "Bodies", "Files", "CPU per MB, with the flush", "Pod's traffic", "Cores")
	for _, s := range servers {
		if err := s.cmd.Wait(); err != nil {
			return fmt.Errorf("shut down %s: %w", s.name, err)
		}
		fileBytes, err := s.parquetBytes()
		if err != nil {
			return fmt.Errorf("measure the files of %s: %w", s.name, err)
		}
		cpuTime := s.cmd.ProcessState.UserTime() + s.cmd.ProcessState.SystemTime() - s.startupCPU
		secondsPerMegabyte := cpuTime.Seconds() / megabytes
		printMarkdownRow(table, s.name,
			fmt.Sprintf("%.0f MB", megabytes),
			fmt.Sprintf("%.2f MB", float64(fileBytes)/1e6),
			fmt.Sprintf("%.1f ms", 1000*secondsPerMegabyte),
			fmt.Sprintf("%.2f MB/s", podBytesPerSecond/1e6),
			fmt.Sprintf("%.3f", secondsPerMegabyte*podBytesPerSecond/1e6))
	}
	return table.Flush()
}

// tableServer is a running "sidenote table".
type tableServer struct {
	*process
	name, dir  string
	startupCPU time.Duration
}

func startTableServer(ctx context.Context, b build, dir string) (*tableServer, error) {
	address, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(b.binary,
		"table", "--dir", dir, "--listen", address, "--ui-address", anyLoopbackPort, "--drift-interval=0")
	cmd.Env = append(os.Environ(), "GOMEMLIMIT="+b.runtimeLimit)
	p, err := startProcess(cmd, address)
	if err != nil {
		return nil, err
	}
	if err := p.waitUntilServing(ctx, "/healthz"); err != nil {
		p.kill()
		return nil, err
	}
	return &tableServer{process: p, name: b.name, dir: dir, startupCPU: p.cpuTime()}, nil
}

func (s *tableServer) parquetBytes() (total int64, err error) {
	err = filepath.Walk(s.dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && strings.HasSuffix(path, ".parquet") {
			total += info.Size()
		}
		return err
	})
	return total, err
}
