/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestHelpFitsEightyColumns(t *testing.T) {
	root := NewCommand("test", io.Discard, io.Discard)
	for _, command := range append(root.Commands(), root) {
		path := strings.Fields(command.CommandPath())
		help := captureStdout(t, append(path[1:], "--help")...)

		if !strings.Contains(help, command.Example) {
			t.Errorf("%s: the help has changed the examples:\n%s", path, help)
		}
		if description := strings.Fields(command.Long); !slices.Equal(strings.Fields(help)[:len(description)], description) {
			t.Errorf("%s: the help has changed the words of the description:\n%s", path, help)
		}
		for line := range strings.SplitSeq(strings.Replace(help, command.Example, "", 1), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s: line is too long: %s", path, line)
			}
		}
	}
}

func TestRootHelpStartsWithTheDemo(t *testing.T) {
	introduction, _, _ := strings.Cut(captureStdout(t, "--help"), "Usage:")
	if !strings.Contains(introduction, "\n  sidenote dev --demo\n") {
		t.Errorf("got the introduction %q, want the command of the demo in it", introduction)
	}
	for _, command := range NewCommand("test", io.Discard, io.Discard).Commands() {
		if command.GroupID == "" && command.Name() != "version" {
			t.Errorf("%s is in no group", command.Name())
		}
	}
}
