/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// leftoverCounter completes the result of an erasure or a dry run with what remains. It counts the rows that are neither
// matches nor linked, but may still contain the person's data: anonymous rows, and rows with pseudonyms or redacted
// values.
type leftoverCounter struct {
	*criteria
	request    Request
	kept       *keptRows
	unreadable *table.UnreadableFiles
	// previewed is nil, except in a dry run.
	previewed linkedRows

	result Result
}

// newLeftoverCounter takes over the findings of a selector that has ended. deleted is what its handler has deleted.
func newLeftoverCounter(s *selector, request Request, previewed linkedRows, deleted Result) *leftoverCounter {
	return &leftoverCounter{
		criteria: s.criteria, request: request, kept: s.kept, unreadable: s.unreadable, previewed: previewed,
		result: deleted,
	}
}

func (l *leftoverCounter) count(ctx context.Context) error {
	err := l.countAnonymous(ctx)
	if err == nil {
		l.result.MissingKeys, err = l.FindMissingKeys(ctx, l.filter, l.request.AllowedMissingKeys)
	}
	if err != nil {
		return err
	}
	return l.countRedacted(ctx)
}

// report returns the result. Call it once, also after an error.
func (l *leftoverCounter) report() Result {
	for _, id := range l.result.MissingKeys {
		l.result.Remains = append(l.result.Remains, "requests with pseudonyms of the key "+id)
	}
	l.result.AddUnreadable(*l.unreadable...)
	l.result.Kept = append(l.kept.list(l.previewed), l.result.Kept...)
	if l.kept.isFull && !l.request.AllowsLinked {
		l.result.Remains = append(l.result.Remains, fmt.Sprintf("linked requests beyond the first %d", maxKept))
	}
	return l.result
}
