/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Compare runs KServe's own agent and Sidenote's one in front of the same model, with the same arguments.
// It stops the sink for ten seconds on the way, and prints what became of the events. With -cost it prints
// what each takes beside Knative's queue-proxy alone.
package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

func main() {
	log.SetFlags(0)
	kserve := flag.String("kserve-agent", "", "KServe's agent, if it is built already")
	cost := flag.Bool("cost", false, "print CPU time, latency and memory. It needs a quiet machine")
	address := flag.String("sink", "", "be the sink of -cost at this address")
	flag.Parse()
	if *address != "" {
		log.Fatal(http.ListenAndServe(*address, newSink()))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *kserve, *cost); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, kserve string, cost bool) error {
	directory, err := os.MkdirTemp("", "sidenote-compare-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(directory)
	sidenote := filepath.Join(directory, "sidenote")
	if err := build(ctx, ".", "./cmd/agent", sidenote); err != nil {
		return err
	}
	if kserve == "" {
		kserve = filepath.Join(directory, "kserve")
		log.Print("building KServe's agent from its module: some minutes the first time")
		if err := build(ctx, "third_party/kserve", "github.com/kserve/kserve/cmd/agent", kserve); err != nil {
			return err
		}
	}
	if cost {
		queueProxy := filepath.Join(directory, "queue-proxy")
		if err := queueproxy.Build(ctx, ".", queueProxy); err != nil {
			return err
		}
		return costs(ctx, queueProxy, kserve, sidenote)
	}
	return outages(ctx, kserve, sidenote)
}

func build(ctx context.Context, folder, of, to string) error {
	command := exec.CommandContext(ctx, "go", "-C", folder, "build", "-trimpath", "-ldflags=-s -w", "-o", to, of)
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	command.Stderr = os.Stderr
	return command.Run()
}
