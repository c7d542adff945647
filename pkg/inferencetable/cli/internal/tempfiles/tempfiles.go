/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tempfiles helps the commands that write payloads to a file to leave no unmentioned temporary file behind.
package tempfiles

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// CancelOnHangup makes SIGHUP cancel the command's context, as SIGTERM does, so that the command removes its temporary
// file when its terminal closes. A process that ignores SIGHUP, as under nohup, continues to ignore it.
func CancelOnHangup(command *cobra.Command) (stop func()) {
	if signal.Ignored(syscall.SIGHUP) {
		return func() {}
	}
	ctx, stop := signal.NotifyContext(command.Context(), syscall.SIGHUP)
	command.SetContext(ctx)
	return stop
}

// WarnOfLeftovers prints the name of each temporary file in the directory of path. It deletes none, because another
// command may still be writing it.
func WarnOfLeftovers(stderr io.Writer, path string) {
	dir := filepath.Dir(path)
	entries, _ := os.ReadDir(dir) // A directory can be writable without being readable.
	for _, entry := range entries {
		if isTemporary, _ := filepath.Match(fsync.TempPattern, entry.Name()); isTemporary {
			fmt.Fprintf(stderr, "Warning: %s is the temporary file of another sidenote command, and can contain personal "+
				"data. Delete it, unless that command is still running.\n", filepath.Join(dir, entry.Name()))
		}
	}
}
