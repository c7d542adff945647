/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package clitest

import (
	"context"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

// Running is a command in the background. Output receives its stdout and stderr in order, and then its result.
type Running struct {
	T         testing.TB
	Output    chan string
	Interrupt func()
	// partial holds writes until one ends a line.
	partial *strings.Builder
}

// Start runs a command in the background, until it is interrupted or the test ends.
func (c CLI) Start(t testing.TB, backends tableclient.Backends, args ...string) Running {
	ctx, cancel := context.WithCancel(t.Context())
	running := Running{T: t, Output: make(chan string, 100), Interrupt: cancel, partial: new(strings.Builder)}
	root := c.newRoot(backends)
	root.SilenceErrors = true
	root.SetArgs(args)
	root.SetOut(running)
	root.SetErr(running)
	go func() {
		defer close(running.Output)
		if err := root.ExecuteContext(ctx); err != nil {
			running.Output <- "failed: " + err.Error()
			return
		}
		running.Output <- "succeeded"
	}()
	return running
}

// Write implements io.Writer.
func (r Running) Write(text []byte) (int, error) {
	r.partial.Write(text)
	if strings.HasSuffix(r.partial.String(), "\n") {
		r.Output <- r.partial.String()
		r.partial.Reset()
	}
	return len(text), nil
}

// Expect waits for the next output, and checks that it contains want.
func (r Running) Expect(want string) {
	r.T.Helper()
	if got := <-r.Output; !strings.Contains(got, want) {
		r.T.Fatalf("got the output %q, want %q in it", got, want)
	}
}
