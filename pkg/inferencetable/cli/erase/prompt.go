/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// findScreen returns an output of the command that is a terminal, or nil. Any other output often ends up in a log,
// which no erasure reaches.
func findScreen(command *cobra.Command) io.Writer {
	for _, out := range []io.Writer{command.OutOrStdout(), command.ErrOrStderr()} {
		if terminal.IsTerminal(out) {
			return out
		}
	}
	return nil
}

// askUser returns an error unless a person confirms. A piped answer was written before the matches were counted.
func askUser(command *cobra.Command, question string, isByText bool) error {
	if !terminal.IsTerminal(command.InOrStdin()) {
		remedy := "add --yes"
		if isByText {
			remedy = "add --yes and --max-delete"
		}
		return errors.New("nothing was erased: confirm on a terminal, or " + remedy)
	}
	out := findScreen(command)
	if out == nil {
		out = command.OutOrStdout()
	}
	if !confirm(command.Context(), command.InOrStdin(), out, question) {
		return errors.New("nothing was erased: answer y, or add --yes")
	}
	return nil
}

// confirm asks a question. Anything but yes, including the end of the input and the end of ctx, means no.
func confirm(ctx context.Context, in io.Reader, out io.Writer, question string) bool {
	fmt.Fprint(out, question+" [y/N] ")
	replies := make(chan string, 1)
	// Read in a goroutine, because a terminal read cannot be canceled. After Ctrl-C, it ends with the process.
	go func() {
		var reply string
		_, _ = fmt.Fscanln(in, &reply)
		replies <- reply
	}()

	select {
	case reply := <-replies:
		return strings.EqualFold(reply, "y") || strings.EqualFold(reply, "yes")
	case <-ctx.Done():
		fmt.Fprintln(out)
		return false
	}
}
