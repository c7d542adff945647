/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"io"
	"testing"

	"github.com/spf13/pflag"
)

func TestShorthandOAlwaysMeansOutput(t *testing.T) {
	commands := 0
	for _, command := range NewCommand("devel", io.Discard, io.Discard).Commands() {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			if (flag.Name == "output") != (flag.Shorthand == "o") {
				t.Errorf("%s: --%s has the shorthand %q", command.Name(), flag.Name, flag.Shorthand)
			}
			if flag.Name == "output" {
				commands++
			}
		})
	}
	if commands < 9 {
		t.Errorf("got %d commands with --output, want at least 9", commands)
	}
}
