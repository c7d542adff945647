/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Stricttest runs go test with its arguments, and does not let a test go missing without notice. Unlike go test:
//
//   - It fails if no test ran, or if one alternative of -run matched none. In -run='^TestA$|^TestB$', both must exist.
//   - It prints each skipped test with its reason, and fails because of it if the variable CI is set. Two kinds of skip
//     are expected: any with -short, and a fuzz target's refusal of an input.
//
// Like go test, it prints the output of a test that passes only with -v.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Getenv("CI") != "", os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "stricttest:", err)
		os.Exit(1)
	}
}

func run(args []string, isCI bool, out io.Writer) error {
	goArgs := slices.Concat([]string{"test", "-json"}, args)
	if len(args) > 0 && strings.HasPrefix(args[0], "-C=") {
		// The go command takes -C only as its first flag.
		goArgs = slices.Concat([]string{"test", args[0], "-json"}, args[1:])
	}
	cmd := exec.Command("go", goArgs...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("create pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start go test: %w", err)
	}

	r := newReport(out, slices.Contains(args, "-v"), slices.Contains(args, "-short"))
	if err := errors.Join(r.read(events), cmd.Wait()); err != nil {
		return fmt.Errorf("go test: %w", err)
	}

	if err := r.checkPattern(runPattern(args)); err != nil {
		return err
	}
	if isCI && len(r.skipped) > 0 {
		return fmt.Errorf("CI must not skip a test, but skipped %s", strings.Join(r.skipped, ", "))
	}
	return nil
}

// runPattern returns the value of the last -run flag, or "" if there is none.
func runPattern(args []string) string {
	var pattern string
	for i, arg := range args {
		if value, ok := strings.CutPrefix(arg, "-run="); ok {
			pattern = value
		} else if arg == "-run" && i+1 < len(args) {
			pattern = args[i+1]
		}
	}
	return pattern
}
