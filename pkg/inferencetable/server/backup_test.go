/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The tests in this file follow "Back up" in docs/table/backup.md.

func TestRestoreFromBackup(t *testing.T) {
	everything := []string{"flushed: whole", "unflushed: whole", "pending: whole"}
	tests := map[string]struct {
		isStopped bool
		// pattern selects the directories to copy.
		pattern string
		want    []string
	}{
		"the directory of a stopped server": {isStopped: true, pattern: ".", want: everything},
		"a snapshot of a running server":    {pattern: ".", want: everything},
		"only the Parquet files": {
			pattern: "requests",
			want:    []string{"flushed: whole", "flushed: half", "pending: half"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			original, sender := openIdleServer(t, db.Options{Dir: dir})
			sendExchange(sender, "flushed")
			mustSucceed(t, original.DB.Flush(t.Context()))
			sendExchange(sender, "unflushed")
			sender.send("request", "pending", firstRequest)
			if test.isStopped {
				mustSucceed(t, original.Close())
			}

			// Only a backup with the head knows that the first event is a duplicate, and can join the second.
			restored, sender := openIdleServer(t, db.Options{Dir: copyDirectories(t, dir, test.pattern)})
			sender.send("request", "flushed", firstRequest)
			sender.send("response", "pending", firstResponse)
			mustSucceed(t, restored.DB.Flush(t.Context()))

			if got := describeRows(t, restored); !slices.Equal(got, test.want) {
				t.Errorf("got rows %q, want %q", got, test.want)
			}
		})
	}
}

func TestDocumentedBackup(t *testing.T) {
	page, err := os.ReadFile("../../../docs/table/backup.md")
	mustSucceed(t, err)
	pattern := regexp.MustCompile("stopped server:\n\n```\n([^`]+)bin/sidenote table --dir restored\n```")
	example := pattern.FindStringSubmatch(string(page))
	if example == nil {
		t.Fatal("the guide has no example")
	}

	root := t.TempDir()
	original, sender := openIdleServer(t, db.Options{Dir: filepath.Join(root, "my-table")})
	sendExchange(sender, "before")
	score := table.Score{Exchange: "before", Name: "helpful", Label: "yes", ID: "alice"}
	_, err = original.DB.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	mustSucceed(t, errors.Join(err, original.Close()))
	command := exec.CommandContext(t.Context(), "sh", "-ec", example[1])
	command.Dir = root
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	restored, _ := openIdleServer(t, db.Options{Dir: filepath.Join(root, "restored")})
	scored, err := table.Count(t.Context(), restored.DB, table.Filter{Where: map[string][]string{"score.helpful": {"yes"}}})
	mustSucceed(t, errors.Join(err, restored.Close()))
	if scored.Exchanges != 1 {
		t.Error("the restored table has lost the score")
	}
	assertRestartHasRows(t, filepath.Join(root, "restored"), "before: whole")
}

func TestRemediesForDamagedFiles(t *testing.T) {
	// The first file is the damaged one. The error has to name all.
	for _, names := range [][]string{
		{"head/checkpoint.db"}, {"state.json", "sidenote-owner"}, {"tombstones.json"},
	} {
		t.Run(names[0], func(t *testing.T) {
			dir := t.TempDir()
			original, sender := openIdleServer(t, db.Options{Dir: dir})
			sendExchange(sender, "flushed")
			mustSucceed(t, original.DB.Flush(t.Context()))
			sendExchange(sender, "unflushed")
			dir = copyDirectories(t, dir, ".")

			mustSucceed(t, os.WriteFile(filepath.Join(dir, names[0]), make([]byte, 100), 0o600))
			_, err := embedded.Open(embedded.Options{DB: db.Options{Dir: dir}})
			for _, name := range names {
				if text := fmt.Sprint(err); !strings.Contains(text, path.Base(name)) || !strings.Contains(text, "delete") {
					t.Errorf("got error %v, want advice to delete %s", err, name)
				}
				mustSucceed(t, os.Remove(filepath.Join(dir, name)))
			}
			assertRestartHasRows(t, dir, "flushed: whole", "unflushed: whole")
		})
	}
}

// assertRestartHasRows starts a server, and checks that it can flush and has each exchange whole.
func assertRestartHasRows(t *testing.T, dir string, want ...string) {
	t.Helper()
	restarted, _ := openIdleServer(t, db.Options{Dir: dir})
	mustSucceed(t, errors.Join(restarted.DB.Tick(t.Context(), 0), restarted.DB.Flush(t.Context())))

	if got := describeRows(t, restarted); !slices.Equal(got, want) {
		t.Errorf("got rows %q, want %q", got, want)
	}
}

func TestNewVolumeTakesOverBucket(t *testing.T) {
	bucketDir := t.TempDir()
	bucket := objstore.NewDirectory(bucketDir, fsync.None{})
	lost, sender := openIdleServer(t, db.Options{Dir: t.TempDir(), Bucket: bucket})
	sendExchange(sender, "before")
	mustSucceed(t, lost.Close())

	successor, sender := openIdleServer(t, db.Options{Dir: t.TempDir(), Bucket: bucket})
	if err := successor.DB.AcquireOwnership(t.Context()); !errors.Is(err, db.ErrOwned) {
		t.Fatalf("got error %v, want %v", err, db.ErrOwned)
	}
	mustSucceed(t, os.Remove(filepath.Join(bucketDir, objstore.OwnerName)))
	sendExchange(sender, "after")
	mustSucceed(t, successor.DB.Flush(t.Context()))

	if got, want := describeRows(t, successor), []string{"before: whole", "after: whole"}; !slices.Equal(got, want) {
		t.Errorf("got rows %q, want %q", got, want)
	}
}

// openIdleServer opens a table without its background work, so that a copy of its directory is as atomic as a volume
// snapshot. The sender can only send events.
func openIdleServer(t *testing.T, options db.Options) (tableServer *embedded.Server, sender *runningServer) {
	t.Helper()
	options.Syncer = fsync.None{}
	tableServer, err := embedded.Open(embedded.Options{DB: options})
	mustSucceed(t, err)
	eventPort := httptest.NewServer(tableServer.EventHandler())
	t.Cleanup(func() {
		eventPort.Close()
		mustSucceed(t, tableServer.Close())
	})
	return tableServer, &runningServer{t: t, eventURL: eventPort.URL}
}

func sendExchange(sender *runningServer, correlationID string) {
	sender.t.Helper()
	sender.send("request", correlationID, firstRequest)
	sender.send("response", correlationID, firstResponse)
}

// copyDirectories returns a new directory with copies of those in source that match a pattern.
func copyDirectories(t *testing.T, source, pattern string) string {
	t.Helper()
	matches, err := filepath.Glob(filepath.Join(source, pattern))
	mustSucceed(t, err)

	target := t.TempDir()
	for _, match := range matches {
		name, err := filepath.Rel(source, match)
		mustSucceed(t, err)
		mustSucceed(t, os.CopyFS(filepath.Join(target, name), os.DirFS(match)))
	}
	return target
}

// describeRows says of each row, oldest first, whether it has both of its events.
func describeRows(t *testing.T, tableServer *embedded.Server) []string {
	t.Helper()
	var rows []string
	for _, x := range selectAll(t, tableServer.DB) {
		extent := "half"
		if x.Request == firstRequest && x.Response == firstResponse {
			extent = "whole"
		}
		rows = append(rows, x.CorrelationID+": "+extent)
	}
	return rows
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
