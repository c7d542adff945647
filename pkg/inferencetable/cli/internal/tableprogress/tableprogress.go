/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tableprogress shows the progress of a scan or an erasure of the table.
package tableprogress

import (
	"cmp"
	"context"
	"os"
	"sync"

	"github.com/schollz/progressbar/v3"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// Start shows a progress bar if stderr is a terminal. It counts the matching exchanges, up to a limit unless
// that is 0.
func Start(
	ctx context.Context, querier table.Querier, filter table.Filter, limit int,
) (bar *progressbar.ProgressBar, stop func()) {
	bar = progress.NewBar(progress.UnknownTotal, "")

	// Count the total in the background, because that can take long.
	ctx, cancel := context.WithCancel(ctx)
	var counting sync.WaitGroup
	if terminal.IsTerminal(os.Stderr) {
		counting.Go(func() {
			if count, err := table.Count(ctx, querier, filter); err == nil {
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

// stageDescriptions maps stages to fixed texts, so that no string from the server reaches the terminal.
var stageDescriptions = map[erasure.Stage]string{
	erasure.StageScores:    "Erasing scores",
	erasure.StageWaiting:   "Waiting for the table",
	erasure.StageSearching: "Searching files",
	erasure.StageRewriting: "Rewriting files",
	erasure.StagePurging:   "Purging old versions",
}

// StartErasure shows a progress bar for each stage of an erasure if stderr is a terminal. update is for
// [erasure.Request.Progress].
func StartErasure() (update func(erasure.Progress), stop func()) {
	var bar *progressbar.ProgressBar
	var shown erasure.Progress
	stop = func() {
		if bar != nil {
			_ = bar.Finish()
		}
	}
	return func(next erasure.Progress) {
		if bar == nil || next.Stage != shown.Stage || next.Total != shown.Total {
			stop()
			bar = progress.NewBar(cmp.Or(next.Total, progress.UnknownTotal), stageDescriptions[next.Stage])
		}
		shown = next
		_ = bar.Set(next.Done)
	}, stop
}
