/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package progress shows the progress of a command that reads many exchanges.
package progress

import (
	"cmp"
	"context"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Start shows a progress bar if stderr is a terminal. It counts the matching exchanges, up to a limit unless
// that is 0.
func Start(
	ctx context.Context, querier table.Querier, filter table.Filter, limit int,
) (bar *progressbar.ProgressBar, stop func()) {
	const unknownTotal = -1

	isVisible := terminal.IsTerminal(os.Stderr)
	// A command's stderr would escape the control characters that redraw the bar.
	bar = progressbar.NewOptions(unknownTotal,
		progressbar.OptionSetWriter(os.Stderr),
		progressbar.OptionSetVisibility(isVisible),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionThrottle(200*time.Millisecond),
		progressbar.OptionClearOnFinish(),
	)

	// Counting can take long, so the work does not wait for it.
	ctx, cancel := context.WithCancel(ctx)
	var counting sync.WaitGroup
	if isVisible {
		counting.Go(func() {
			if count, err := querier.Count(ctx, filter); err == nil {
				bar.ChangeMax(min(count.Exchanges, cmp.Or(limit, count.Exchanges)))
			}
		})
	}
	return bar, func() {
		cancel()
		counting.Wait()
		_ = bar.Finish()
	}
}
