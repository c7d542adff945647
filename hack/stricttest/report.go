/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json. See "go doc test2json". Test is empty for the events of a package or a build.
type event struct {
	Action, Package, Test, Output string
}

// report prints the events of go test, and records which tests ran.
type report struct {
	out                io.Writer
	isVerbose, isShort bool

	// held is the output of the tests that have not ended, by package and test.
	held    map[string]map[string][]string
	started []string
	skipped []string
}

func newReport(out io.Writer, isVerbose, isShort bool) *report {
	return &report{out: out, isVerbose: isVerbose, isShort: isShort, held: make(map[string]map[string][]string)}
}

// read handles events until the end of the stream. It prints a line that is no event unchanged.
func (r *report) read(events io.Reader) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		r.handle(e)

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read events: %w", err)
		}
	}
}

func (r *report) handle(e event) {
	if e.Test == "" {
		r.handlePackage(e)
		return
	}

	switch e.Action {
	case "run":
		r.started = append(r.started, e.Test)
	case "output":
		r.hold(e)
	case "pass":
		// A race between two tests fails the package, but its report is in the output of a test that passed.
		if slices.Contains(r.held[e.Package][e.Test], "WARNING: DATA RACE\n") {
			r.release(e.Package, e.Test)
		}
		delete(r.held[e.Package], e.Test)
	case "fail":
		r.release(e.Package, e.Test)
	case "skip":
		isFuzzInput := strings.HasPrefix(e.Test, "Fuzz") && strings.Contains(e.Test, "/")
		if r.isShort || isFuzzInput {
			delete(r.held[e.Package], e.Test)
			return
		}
		r.skipped = append(r.skipped, e.Test)
		r.release(e.Package, e.Test)
	}
}

func (r *report) handlePackage(e event) {
	if e.Output != "PASS\n" {
		fmt.Fprint(r.out, e.Output)
	}
	if e.Action == "fail" {
		// After a crash or a timeout, the cause is in the output of a test that never ended.
		for test := range r.held[e.Package] {
			r.release(e.Package, test)
		}
	}
}

func (r *report) hold(e event) {
	if r.isVerbose {
		fmt.Fprint(r.out, e.Output)
		return
	}
	if r.held[e.Package] == nil {
		r.held[e.Package] = make(map[string][]string)
	}
	r.held[e.Package][e.Test] = append(r.held[e.Package][e.Test], e.Output)
}

func (r *report) release(pkg, test string) {
	fmt.Fprint(r.out, strings.Join(r.held[pkg][test], ""))
	delete(r.held[pkg], test)
}

// checkPattern returns an error unless each alternative of a -run pattern matches a test that started. The empty pattern
// matches any test.
func (r *report) checkPattern(pattern string) error {
	var errs []error
	for _, alternative := range splitPattern(pattern, '|') {
		levels := splitPattern(alternative, '/')
		if !slices.ContainsFunc(r.started, func(test string) bool { return matchesLevels(test, levels) }) {
			errs = append(errs, fmt.Errorf("no test matches -run=%q", alternative))
		}
	}
	return errors.Join(errs...)
}

// matchesLevels reports whether a name such as TestA/case has a matching part for each regular expression.
func matchesLevels(test string, levels []string) bool {
	parts := strings.Split(test, "/")
	if len(parts) < len(levels) {
		return false
	}
	for i, level := range levels {
		// Spaces in the name of a subtest become underscores. go test has already rejected an invalid expression.
		if isMatch, _ := regexp.MatchString(strings.ReplaceAll(level, " ", "_"), parts[i]); !isMatch {
			return false
		}
	}
	return true
}

// splitPattern splits at each separator that is neither escaped nor in brackets or parentheses, as go test does.
func splitPattern(pattern string, separator byte) []string {
	var parts []string
	start, depth := 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '(' || c == '[':
			depth++
		case c == ')' || c == ']':
			depth--
		case c == separator && depth == 0:
			parts = append(parts, pattern[start:i])
			start = i + 1
		}
	}
	return append(parts, pattern[start:])
}
