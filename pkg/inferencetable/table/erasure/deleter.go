/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// deleter is the [handler] of an erasure. It deletes each batch on all servers before it returns.
type deleter struct {
	servers []Server
	request Request
	// kept loses the rows that are deleted.
	kept *keptRows
	// skipsScores is true if the table has never stored a score.
	skipsScores bool

	// scoreTargets counts the rows and scores for which the servers have deleted scores.
	scoreTargets int
	// result sums up the results of the servers, including those of failed calls.
	result Result
}

func (d *deleter) handleRows(ctx context.Context, rows []*table.Exchange) error {
	return d.eraseScores(ctx, scoring.Targets{Exchanges: rows})
}

func (d *deleter) handleScores(ctx context.Context, scores []scoring.Version) error {
	return d.eraseScores(ctx, scoring.Targets{Scores: scores})
}

func (d *deleter) eraseScores(ctx context.Context, targets scoring.Targets) error {
	if d.skipsScores {
		return nil
	}
	for _, server := range d.servers {
		erased, err := server.EraseScores(ctx, d.request.Filter, targets)
		d.result.Add(erased)
		if err != nil {
			return fmt.Errorf("erase scores: %w", err)
		}
	}
	d.scoreTargets += targets.Len()
	if d.request.Progress != nil && targets.Len() > 0 {
		d.request.Progress(Progress{Stage: StageScores, Done: d.scoreTargets})
	}
	return nil
}

func (d *deleter) handleHalves(ctx context.Context, halves []*table.Exchange) error {
	for _, server := range d.servers {
		if err := server.DropOtherEvents(ctx, halves); err != nil {
			return fmt.Errorf("drop the other events of split requests: %w", err)
		}
	}
	return nil
}

func (d *deleter) handleLinked(ctx context.Context, rows []*table.Exchange) error {
	for _, server := range d.servers {
		erased, err := server.EraseRows(ctx, rows, d.request.Reason)
		d.result.Add(erased)
		if err != nil {
			return fmt.Errorf("erase linked requests: %w", err)
		}
	}
	for _, x := range rows {
		d.kept.remove(x)
	}
	return nil
}
