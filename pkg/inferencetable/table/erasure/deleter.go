/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// eraseScores deletes the scores of targets on all servers. The targets must fit into [table.MaxScoreTargetBytes].
func (w *walker) eraseScores(ctx context.Context, targets []*table.Exchange) error {
	if w.copy != nil {
		return w.copyTargets(ctx, targets) // Every row comes here before it is erased.
	}
	if w.isPreview || !w.hasScores {
		return nil
	}
	for _, server := range w.Servers {
		erased, err := server.EraseScores(ctx, w.request.Filter, trimTargets(targets))
		w.result.Add(erased)
		if err != nil {
			return fmt.Errorf("erase scores: %w", err)
		}
	}
	w.scoreTargets += len(targets)
	if w.request.Progress != nil && len(targets) > 0 {
		w.request.Progress(Progress{Stage: StageScores, Done: w.scoreTargets})
	}
	return nil
}

func (w *walker) dropOtherEvents(ctx context.Context, halves []*table.Exchange) error {
	if w.isPreview {
		return nil
	}
	for _, server := range w.Servers {
		if err := server.DropOtherEvents(ctx, halves); err != nil {
			return fmt.Errorf("drop the other events of split requests: %w", err)
		}
	}
	return nil
}

// eraseRows erases one batch of linked rows. Rows that match the filter are left to the caller of [Table.Erase].
func (w *walker) eraseRows(ctx context.Context, rows []*table.Exchange) error {
	rows, err := w.withoutMatches(ctx, rows)
	if err != nil || len(rows) == 0 {
		return err
	}
	if w.isPreview {
		for _, x := range rows {
			w.previewed[hop.NewRef(x)] = x
		}
		return nil
	}
	for _, server := range w.Servers {
		erasure, err := server.EraseRows(ctx, rows, w.request.Reason)
		w.result.Add(erasure)
		if err != nil {
			return fmt.Errorf("erase linked requests: %w", err)
		}
	}
	for _, x := range rows {
		delete(w.kept, hop.NewRef(x))
	}
	return nil
}
