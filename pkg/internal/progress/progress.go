/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package progress shows the progress of a command that reads many exchanges or files.
package progress

import (
	"os"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// UnknownTotal makes a bar show only a count.
const UnknownTotal = -1

// NewBar returns a progress bar, which is visible only if stderr is a terminal.
func NewBar(total int, description string) *progressbar.ProgressBar {
	// Write directly to os.Stderr. The Cobra command's error writer escapes control characters, which the bar needs to
	// redraw itself.
	return progressbar.NewOptions(total,
		progressbar.OptionSetWriter(os.Stderr),
		progressbar.OptionSetVisibility(terminal.IsTerminal(os.Stderr)),
		progressbar.OptionSetDescription(description),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionThrottle(200*time.Millisecond),
		progressbar.OptionClearOnFinish(),
	)
}

// StartCounter shows a progress bar for a known number of steps, if stderr is a terminal.
func StartCounter(total int, description string) (advance func(steps int), stop func()) {
	bar := NewBar(total, description)
	return func(steps int) { _ = bar.Add(steps) }, func() { _ = bar.Finish() }
}

// StartSpinner shows that work of unknown length is going on, if stderr is a terminal.
func StartSpinner(description string) (stop func()) {
	bar := NewBar(UnknownTotal, description)
	return func() { _ = bar.Finish() }
}
