/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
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
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "What arrived?", "A parcel.")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	command := erase.NewCommand(tableclient.Backends{})
	command.SetArgs([]string{"--from", source.URL, "--where=team=risk"})
	command.SetIn(clitest.Terminal{Reader: interruptedInput{interrupt: cancel, closed: t.Context().Done()}})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	if err := command.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), "nothing was erased") {
		t.Errorf("got error %v, want that nothing was erased", err)
	}
	clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL), 0, "1 of 1")
}

func TestTextsAndAnswersNeedATerminal(t *testing.T) {
	t.Parallel()
	for terminals, want := range map[string]string{
		"":                    "add --yes and --max-delete",
		"stdout":              "add --yes and --max-delete",
		"stdin":               "<nil>",
		"stdin stderr":        "<nil>",
		"stdin stdout stderr": "<nil>",
	} {
		t.Run(terminals, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddChat(1, "I am Marisol, and my biopsy was positive.", "I am sorry.")
			var screen, log strings.Builder
			output := func(name string) io.Writer {
				if strings.Contains(terminals, name) {
					return clitest.Terminal{Writer: &screen}
				}
				return &log
			}
			command := erase.NewCommand(tableclient.Backends{})
			command.SetArgs([]string{"--from", source.URL, "Marisol"})
			command.SetOut(output("stdout"))
			command.SetErr(output("stderr"))
			command.SetIn(strings.NewReader("y\n"))
			if strings.Contains(terminals, "stdin") {
				command.SetIn(clitest.Terminal{Reader: command.InOrStdin()})
			}

			err := command.ExecuteContext(t.Context())
			isErased := cli.Run(t, "find --from "+source.URL).Stdout == ""
			if !strings.Contains(fmt.Sprint(err), want) || isErased != (err == nil) {
				t.Errorf("got the error %v and erased = %t, want %q", err, isErased, want)
			}
			hasScreen := terminals != "" && terminals != "stdin"
			if strings.Contains(log.String(), "biopsy") || strings.Contains(screen.String(), "biopsy") != hasScreen {
				t.Errorf("want the text only on a terminal, got there:\n%s\nand in the log:\n%s", &screen, &log)
			}
		})
	}
}
