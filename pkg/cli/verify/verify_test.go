/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package verify

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// rewrittenCopy returns a copy of a table whose only file has the same rows, and another hash.
func rewrittenCopy(t *testing.T, dir string) string {
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(copied, "day=*", "*.parquet"))
	if len(files) != 1 {
		t.Fatalf("got %q, want one file", files)
	}
	content, err := os.ReadFile(files[0])
	if err == nil {
		// The second footer points into the first copy.
		err = os.WriteFile(files[0], append(content, content...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestVerify(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddChat(1, "May I?", "refused")
	tt.AddChat(2, "May I?", "granted")
	request := table.EraseRequest{Filter: table.Filter{Where: map[string]string{"user_id": "2"}}, Reason: "ticket 7"}
	if _, err := tt.Erase(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	lastSeal := tt.LastSeal().Hash.String()
	otherSeal := strings.Repeat("A", 43) + "="
	key := tt.PublicKey().String()
	replacer := strings.NewReplacer("REWRITTEN", rewrittenCopy(t, tt.Dir), "DIR", tt.Dir, "EMPTY", t.TempDir(),
		"URL", tt.URL, "KEY", key, "TWICE", key+"\n"+key+"\n", "JUNK", key+"\njunk")

	tests := []struct {
		flags      string
		wantStatus int
		wantText   string
	}{
		{"--from DIR --key KEY", 0, "1 intact, 1 erased, 0 altered, 0 missing, 0 added\n"},
		{"--from DIR --key KEY --key DIR/sidenote.pub", 0, `1 erased, reason "ticket 7"`},
		{"--from DIR --key KEY --expect-seal " + lastSeal, 0, "--expect-seal " + lastSeal},
		{"--from DIR --key KEY -o json", 0, `{"verdict":"intact",`},
		{"--from DIR --key KEY --expect-seal " + otherSeal, 1, "no chain has the expected seal"},
		{"--from REWRITTEN --key KEY", 2, "rewritten 1 file: pass --allow-rewritten"},
		{"--from REWRITTEN --key KEY -o json", 2, `"rewritten":["day=`},
		{"--from REWRITTEN --key KEY --allow-rewritten", 0, "only their rows were checked:\n  day="},
		{"--from REWRITTEN --key KEY --allow-rewritten --expect-seal " + otherSeal, 1, "no chain has the expected seal"},
		{"--from EMPTY --key KEY", 1, "this key has no seals"},
		{"--from DIR", 2, "--key is required"},
		{"--key KEY", 2, "--from is required"},
		{"--from DIR --key DIR/sidenote.key", 2, "invalid public key"},
		{"--from DIR --key TWICE", 0, "1 intact"},
		{"--from DIR --key JUNK", 2, "not a public key"},
		{"--from DIR --key none", 2, "not a public key"},
		{"--from DIR --key KEY --expect-seal 12", 2, "invalid --expect-seal"},
		{"--from DIR/none --key KEY", 2, "invalid --from"},
		{"--from URL --key KEY", 2, "must be a directory or a bucket"},
	}
	for _, tc := range tests {
		args := []string{"verify"}
		for _, arg := range strings.Fields(tc.flags) {
			if arg != lastSeal {
				arg = replacer.Replace(arg)
			}
			args = append(args, arg)
		}
		got := cli.RunWithInput(t, "", args...)
		if got.Status() != tc.wantStatus || !strings.Contains(got.Stdout+got.Stderr, tc.wantText) {
			t.Errorf("%s: got %s\nwant status %d and %q", tc.flags, got, tc.wantStatus, tc.wantText)
		}
	}

	if err := os.WriteFile(filepath.Join(tt.Dir, "sidenote.pub"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := cli.RunWithInput(t, "", "verify", "--from", tt.Dir, "--key", tt.PublicKey().String()); got.Err != nil {
		t.Errorf("the key beside the data matters: %s", got)
	}
}

func TestVerifyReportsLosses(t *testing.T) {
	now := time.Now()
	tt := clitest.NewTable(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	add := func(id, omitted string) {
		t.Helper()
		x := table.Exchange{Time: table.NewTimestamp(now), CorrelationID: id, RequestOmitted: omitted, Input: "text-" + id}
		event := table.Event{Kind: table.KindRequest, ID: table.NewDigest(id), Time: now, IsUnpaired: true, Exchange: x}
		check(tt.Append(t.Context(), &event))
	}
	expect := func(wantStatus int, wantText string) {
		t.Helper()
		tt.MustFlush()
		got := cli.RunWithInput(t, "", "verify", "--from", tt.Dir, "--key", tt.PublicKey().String())
		if got.Status() != wantStatus || !strings.Contains(got.Stdout, now.UTC().Format(time.DateOnly)+wantText) {
			t.Errorf("got %s\nwant status %d and %q", got, wantStatus, wantText)
		}
	}

	add("a", "memory")
	expect(0, " is incomplete: 1 without a body (memory)\n  memory: The agent's buffer was full.")

	add("b", "")
	logs, _ := filepath.Glob(filepath.Join(tt.Dir, "head", "*.log"))
	if len(logs) != 1 {
		t.Fatalf("got %q, want one segment", logs)
	}
	content, err := os.ReadFile(logs[0])
	check(err)
	check(os.WriteFile(logs[0], bytes.Replace(content, []byte("text-b"), []byte("text-B"), 1), 0o600))
	expect(1, " is incomplete: 1 without a body (memory); 1 lost in storage\n")

	// The seals remember the row even if the server does not.
	check(tt.Close())
	check(os.RemoveAll(filepath.Join(tt.Dir, "head")))
	dir, bucket := tt.Dir, tt.Bucket()
	tt = clitest.NewTableWith(t, func(options *db.Options) { options.Dir, options.Bucket = dir, bucket })
	tt.Dir = dir
	add("c", "")
	expect(1, " is incomplete: 1 lost in storage\n")
}
