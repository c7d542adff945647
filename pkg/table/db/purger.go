/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/block"
	"github.com/sidenote-dev/sidenote/pkg/table/objstore"
)

// purger deletes the old versions that a bucket keeps of replaced and deleted files. Its methods need the write lock.
type purger struct {
	bucket objstore.Bucket
	state  *stateFile
}

// schedule durably records that files are about to change. After the change, nothing else would show that their old
// versions hold erased rows.
func (p *purger) schedule(files []file) error {
	if len(files) == 0 {
		return nil
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.object.Name
	}
	return p.state.update(func(s *state) { s.Purges = sortedUnion(s.Purges, names) })
}

// purge purges the scheduled files that may have had a matching row, and describes what remains. Those files stay
// scheduled, unless the bucket cannot purge at all.
func (p *purger) purge(ctx context.Context, matcher *table.Matcher) (remains []string, err error) {
	scheduled := p.state.get().Purges
	var unfinished []string
	for _, text := range scheduled {
		name, err := block.ParseName(text)
		if ctx.Err() != nil || err == nil && !name.MayMatch(matcher) {
			unfinished = append(unfinished, text)
			continue
		}

		err = p.bucket.PurgeVersions(ctx, text)
		if err == nil {
			continue
		}
		if !slices.Contains(remains, err.Error()) {
			remains = append(remains, err.Error())
		}
		if !errors.Is(err, errors.ErrUnsupported) {
			unfinished = append(unfinished, text)
		}
	}

	if len(unfinished) < len(scheduled) {
		err = p.state.update(func(s *state) { s.Purges = unfinished })
	}
	return remains, errors.Join(err, ctx.Err())
}
