/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"strings"
	"testing"
)

func TestEraseDeletesWhatFindShows(t *testing.T) {
	for _, filter := range []string{
		"secret parcel",
		"--where user_id=1",
		"--where team=risk --where user_id=1",
		"--where id=exchange-1 --since 1h",
		"--where text=secret --until 2999-01-01",
	} {
		t.Run(filter, func(t *testing.T) {
			source := newTestTable(t)
			source.addChat(1, "What arrived?", "A SECRET PARCEL.")
			source.addChat(2, "What arrived?", "Nothing.")
			from := " --from " + source.url

			found := runCommand(t, "find "+filter+from)
			if !strings.Contains(found.stdout, "SECRET") || strings.Contains(found.stdout, "Nothing") {
				t.Errorf("find: want only the first exchange, got %s", found)
			}
			erased := runCommand(t, "erase --yes "+filter+from)
			if erased.err != nil || !strings.Contains(erased.stdout, "Erased 1 ") {
				t.Errorf("erase: want one exchange, got %s", erased)
			}
			left := runCommand(t, "find"+from)
			if strings.Contains(left.stdout, "SECRET") || !strings.Contains(left.stdout, "Nothing") {
				t.Errorf("find after erase: want only the second exchange, got %s", left)
			}
		})
	}
}

func TestEraseNeedsAValidFilterAndConfirmation(t *testing.T) {
	tests := []struct {
		name, stdin string
		args        []string
		wantOutput  string
		wantErased  bool
	}{
		{name: "confirmed", args: []string{"--where=team=risk"}, stdin: "y\n", wantErased: true,
			wantOutput: "has 1 matching exchanges. Erase them, including from previous file versions? [y/N] Erased 1 "},
		{name: "default answer", args: []string{"--where=team=risk"}, stdin: "\n", wantOutput: "nothing was erased"},
		{name: "no terminal", args: []string{"--where=team=risk"}, wantOutput: "nothing was erased"},
		{name: "no filter", args: []string{"--yes"}, wantOutput: "a filter is required"},
		{name: "blank text", args: []string{"--yes", "--where=team=risk", ""}, wantOutput: "must not be blank"},
		{name: "blank value", args: []string{"--yes", "--where=team=risk", "--where=user_id="},
			wantOutput: "invalid --where user_id=: must be NAME=VALUE"},
		{name: "blank time", args: []string{"--yes", "--where=team=risk", "--until="}, wantOutput: "invalid --until"},
		{name: "repeated name", args: []string{"--yes", "--where=user_id=1", "--where=user_id=2"},
			wantOutput: "each name may appear only once"},
		{name: "misspelled name", args: []string{"--yes", "--where=user=1"}, wantOutput: "use user_id"},
		{name: "limit", args: []string{"--yes", "--where=team=risk", "--limit=1"}, wantOutput: "unknown flag: --limit"},
		{name: "invalid status", args: []string{"--yes", "--where=status=high"}, wantOutput: `invalid status "high"`},
		{name: "reason", args: []string{"--yes", "--where=team=risk", "--reason=Ticket 7"}, wantErased: true},
		{name: "reason of two lines", args: []string{"--yes", "--where=team=risk", "--reason=a\nb"},
			wantOutput: "invalid reason"},
		{name: "long reason", args: []string{"--yes", "--where=team=risk", "--reason=" + strings.Repeat("a", 1025)},
			wantOutput: "invalid reason"},
		{name: "directory", args: []string{"--yes", "--where=team=risk", "--from=my-table"},
			wantOutput: "erase requires a running table server"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			source := newTestTable(t)
			source.addChat(1, "What arrived?", "A parcel.")

			got := runCommandWithInput(t, test.stdin, append([]string{"erase", "--from", source.url}, test.args...)...)
			if (got.err == nil) != test.wantErased || !strings.Contains(got.stdout+got.stderr, test.wantOutput) {
				t.Errorf("want %q, got %s", test.wantOutput, got)
			}
			left := runCommand(t, "find --from "+source.url)
			if isErased := left.stdout == ""; isErased != test.wantErased {
				t.Errorf("got erased = %t, want %t", isErased, test.wantErased)
			}
		})
	}
}
