/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// sweep purges the matching rows that no listed file has, such as those that another engine has deleted, and reports
// what remains. It follows the purge, which has described the files that are still scheduled.
func (e *eraser) sweep(ctx context.Context) error {
	sweeper, canSweep := e.files.bucket.(objstore.Sweeper)
	if !canSweep {
		return nil
	}
	v, err := e.flusher.openView()
	if err != nil {
		return err
	}
	defer e.flusher.closeView(v)

	wanted := search{eraser: e, scheduled: e.purger.scheduled(), view: v}
	for _, err := range sweeper.Sweep(ctx, wanted) {
		if !slices.Contains(e.result.Remains, err.Error()) {
			e.result.Remains = append(e.result.Remains, err.Error())
		}
	}
	return ctx.Err()
}

// search implements [objstore.Search].
type search struct {
	*eraser
	// scheduled is sorted.
	scheduled []string
	// view stays open, so that it hides each file that a flush is uploading at any time during the sweep.
	view *view
}

func (s search) MayMatch(text string) bool {
	_, isScheduled := slices.BinarySearch(s.scheduled, text)
	name, err := block.ParseName(text)
	return !isScheduled && err == nil && name.MayMatch(s.matcher) && !s.flusher.isHidden(s.view, name)
}

func (s search) Matches(ctx context.Context, name string, file objstore.Reader) (bool, error) {
	opened, err := block.OpenReader(ctx, name, file)
	if err != nil {
		return false, err
	}
	defer opened.Close()
	rows, err := s.selectRows(ctx, opened, table.AllRows(opened))
	return len(rows) > 0, err
}
