/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
)

// interruptedInput is a terminal on which the user presses Ctrl-C instead of answering.
type interruptedInput struct {
	interrupt func()
	closed    <-chan struct{}
}

func (i interruptedInput) Read([]byte) (int, error) {
	i.interrupt()
	<-i.closed
	return 0, io.EOF
}

func TestInterruptEndsThePrompt(t *testing.T) {
	source := clitest.NewTable(t)
	source.AddChat(1, "What arrived?", "A parcel.")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	command := NewCommand(tableclient.Backends{})
	command.SetArgs([]string{"--from", source.URL, "--where=team=risk"})
	command.SetIn(interruptedInput{interrupt: cancel, closed: t.Context().Done()})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	if err := command.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), "nothing was erased") {
		t.Errorf("got error %v, want that nothing was erased", err)
	}
	clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL), 0, "1 of 1")
}
