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

// sweep purges the matching rows that no listed file has, such as those that another engine has deleted, and adds what
// remains to remains. It follows purge, which has described the files that are still scheduled.
func (p *purger) sweep(ctx context.Context, matcher *table.Matcher, remains []string) ([]string, error) {
	sweeper, canSweep := p.bucket.(objstore.Sweeper)
	if !canSweep {
		return remains, nil
	}
	for _, err := range sweeper.Sweep(ctx, search{matcher: matcher, scheduled: p.scheduled()}) {
		if !slices.Contains(remains, err.Error()) {
			remains = append(remains, err.Error())
		}
	}
	return remains, ctx.Err()
}

// search implements [objstore.Search].
type search struct {
	matcher *table.Matcher
	// scheduled is sorted.
	scheduled []string
}

func (s search) MayMatch(text string) bool {
	_, isScheduled := slices.BinarySearch(s.scheduled, text)
	name, err := block.ParseName(text)
	return !isScheduled && err == nil && name.MayMatch(s.matcher)
}

func (s search) Matches(ctx context.Context, name string, file objstore.Reader) (bool, error) {
	opened, err := block.OpenReader(ctx, name, file)
	if err != nil {
		return false, err
	}
	defer opened.Close()
	rows, err := s.matcher.Select(ctx, opened, table.AllRows(opened))
	return len(rows) > 0, err
}
