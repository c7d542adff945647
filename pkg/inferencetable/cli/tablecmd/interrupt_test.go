//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// The signal goes to the whole process, so this test must not be parallel.
func TestHangupRemovesTheTemporaryFile(t *testing.T) {
	// Handle the signal here too, because the tests may run under nohup.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	source := clitest.NewTable(t)
	source.AddChat(1, "Hello", "Hello")
	for _, command := range []string{"erase user_id=1 --yes --copy", "export --output"} {
		dir := t.TempDir()
		from := intercept(t, source, func(r *http.Request) error {
			if files, _ := filepath.Glob(filepath.Join(dir, fsync.TempPattern)); len(files) == 0 {
				return nil
			}
			if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
				return err
			}
			_, _ = io.Copy(io.Discard, r.Body) // The server notices a closed connection only after the body.
			<-r.Context().Done()
			return r.Context().Err()
		})
		clitest.CheckResult(t, cli.Run(t, command+" "+filepath.Join(dir, "copy.jsonl")+" --from "+from), 2)
		if entries, err := os.ReadDir(dir); len(entries) > 0 || err != nil {
			t.Errorf("%s has left %v: %v", command, entries, err)
		}
	}
	checkRows(t, "exchange-1", source)
}

func TestLeftoverFileIsNamedAndKept(t *testing.T) {
	t.Parallel()
	source, dir := clitest.NewTable(t), t.TempDir()
	source.AddChat(1, "Hello", "Hello")
	leftover := filepath.Join(dir, ".sidenote-123.tmp")
	if err := os.WriteFile(leftover, []byte("Hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, command := range []string{"export --output", "erase user_id=1 --yes --copy"} {
		got := cli.Run(t, fmt.Sprintf("%s %s/%d.jsonl --from %s", command, dir, i, source.URL))
		clitest.CheckResult(t, got, 0, leftover+" is the temporary file")
		if _, err := os.Stat(leftover); err != nil || strings.Count(got.String(), "temporary file") != 1 {
			t.Errorf("got %v and %s", err, got)
		}
	}
}

func TestInterruptedErasureSaysToKeepTheCopy(t *testing.T) {
	t.Parallel()
	source, path := clitest.NewTable(t), filepath.Join(t.TempDir(), "copy.jsonl")
	source.AddChat(1, "Hello", "Hello")
	broken := intercept(t, source, func(r *http.Request) error {
		if r.Method == http.MethodDelete {
			return os.ErrDeadlineExceeded
		}
		return nil
	})
	erase := "erase user_id=1 --yes --copy " + path + " --from "
	clitest.CheckResult(t, cli.Run(t, erase+broken), 2, "Keep "+path)
	clitest.CheckResult(t, cli.Run(t, erase+source.URL), 2, "Keep it, and choose another name")
}
