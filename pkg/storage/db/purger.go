/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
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
// scheduled. If the bucket cannot purge at all, the list would grow forever, so one file stands for all with its error.
func (p *purger) purge(ctx context.Context, matcher *table.Matcher) (remains []string, err error) {
	before := p.state.get()
	var unfinished, unsupported []string
	for _, text := range sortedUnion(before.Purges, before.UnsupportedPurges) {
		standsForOthers := slices.Contains(before.UnsupportedPurges, text)
		name, err := block.ParseName(text)
		if !standsForOthers && (ctx.Err() != nil || err == nil && !name.MayMatch(matcher)) {
			unfinished = append(unfinished, text)
			continue
		}

		err = p.bucket.PurgeVersions(ctx, text)
		if err == nil {
			continue
		}
		isNew := !slices.Contains(remains, err.Error())
		if isNew {
			remains = append(remains, err.Error())
		}
		switch isUnsupported := errors.Is(err, errors.ErrUnsupported); {
		case isUnsupported && isNew, !isUnsupported && standsForOthers:
			unsupported = append(unsupported, text)
		case !isUnsupported:
			unfinished = append(unfinished, text)
		}
	}

	if !slices.Equal(unfinished, before.Purges) || !slices.Equal(unsupported, before.UnsupportedPurges) {
		err = p.state.update(func(s *state) { s.Purges, s.UnsupportedPurges = unfinished, unsupported })
	}
	return remains, errors.Join(err, ctx.Err())
}
