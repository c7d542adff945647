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
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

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

// compareIngestion sends the same events to a table server of each build, and prints their costs.
func (s podScenario) compareIngestion(
	ctx context.Context, builds []build, events []recordedEvent, podBytesPerSecond float64,
) error {
	var servers []*tableServer
	for _, b := range builds {
		dir, err := os.MkdirTemp("", "sidenote-table-")
		if err != nil {
			return fmt.Errorf("create directory for a table: %w", err)
		}
		defer os.RemoveAll(dir)
		server, err := startTableServer(ctx, b, dir)
		if err != nil {
			return err
		}
		defer server.kill()
		servers = append(servers, server)
	}

	var podBytes float64
	for _, event := range events {
		podBytes += float64(len(event.data))
	}
	var err error
	if s.ingestedPods == 0 {
		err = sendInTurns(ctx, servers, events)
	} else {
		duration := time.Duration(podBytes / podBytesPerSecond * float64(time.Second))
		err = sendAsPods(ctx, servers, events, s.ingestedPods, duration)
	}
	if err != nil {
		return err
	}
	pods := float64(max(s.ingestedPods, 1))
	return printIngestion(servers, pods*podBytes/1e6, pods*podBytesPerSecond)
}

// sendInTurns sends one event at a time. The servers take turns for each event, so that a machine whose speed varies
// slows them equally.
func sendInTurns(ctx context.Context, servers []*tableServer, events []recordedEvent) error {
	client := &http.Client{Timeout: time.Minute}
	for _, event := range events {
		for _, s := range servers {
			if err := s.send(ctx, client, event); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendAsPods loads one server after the other. Each pod spreads its copy of the events over duration, and falls behind
// if the server does. On a busy server, events share wake-ups and fsyncs, so the cost is not linear.
func sendAsPods(ctx context.Context, servers []*tableServer, events []recordedEvent, pods int, duration time.Duration) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: pods}, Timeout: time.Minute}
	interval := duration / time.Duration(len(events))
	for _, s := range servers {
		start := time.Now()
		group, ctx := errgroup.WithContext(ctx)
		for pod := range pods {
			group.Go(func() error {
				for i, event := range events {
					// The pods must not send in step, or their events would share more than real ones.
					due := start.Add(time.Duration(i)*interval + rand.N(interval))
					if err := sleep(ctx, time.Until(due)); err != nil {
						return err
					}
					if err := s.send(ctx, client, event.copyForPod(pod)); err != nil {
						return err
					}
				}
				return nil
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		fmt.Printf("The server %s took %.1f s for %.1f s of traffic.\n\n", s.name, time.Since(start).Seconds(), duration.Seconds())
	}
	return nil
}

// copyForPod returns the event with IDs that no other pod uses.
func (e recordedEvent) copyForPod(pod int) recordedEvent {
	e.header = e.header.Clone()
	for _, name := range []string{"Ce-Id", "Ce-Correlationid", "Ce-Requestid", "Ce-Agentinstance"} {
		e.header.Set(name, fmt.Sprintf("%d-%s", pod, e.header.Get(name)))
	}
	return e
}

// printIngestion stops the servers, and prints what the megabytes of bodies have cost each.
func printIngestion(servers []*tableServer, megabytes, podBytesPerSecond float64) error {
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
	cmd.Env = append(os.Environ(), oneThread, "GOMEMLIMIT="+b.runtimeLimit)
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

func (s *tableServer) send(ctx context.Context, client *http.Client, event recordedEvent) error {
	body, err := send(ctx, client, http.MethodPost, s.url("/"), event.header, bytes.NewReader(event.data), http.StatusOK)
	if err != nil {
		return fmt.Errorf("send event to %s: %w", s.name, err)
	}
	return body.Close()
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
