/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import "context"

const (
	// largeRowBytes is the body size from which background work reserves memory for a row. Batches of smaller rows fit
	// into the memory outside the budget.
	largeRowBytes = 4 << 20
	// rewriteCopies is the memory for reading, indexing and compressing a row, in multiples of its bodies.
	rewriteCopies = 12
)

var backgroundAccount = account{kind: Ingest, team: "(background)"}

type budgetKey struct{}

// Background returns a context for work that must not be refused, such as a flush. See [Throttle].
func (b *Budget) Background(ctx context.Context) context.Context {
	return context.WithValue(ctx, budgetKey{}, b)
}

// Throttle waits for memory for background work, and holds it until release is called. If the wait times out, the work
// proceeds anyway. Throttle does nothing unless ctx comes from [Budget.Background].
func Throttle(ctx context.Context, bytes int64) (release func()) {
	b, _ := ctx.Value(budgetKey{}).(*Budget)
	if b == nil {
		return func() {}
	}
	ctx, lease := b.Open(ctx, backgroundAccount.kind, backgroundAccount.team)
	// Reserve at most 3/4 of the budget: ingestion keeps 1/8 while this lease waits, and 1/8 stays free.
	_ = Reserve(ctx, min(bytes, b.sizeBytes/4*3))
	return lease.Close
}

// ThrottleRow is [Throttle] for writing a row whose bodies total bodyBytes.
func ThrottleRow(ctx context.Context, bodyBytes int64) (release func()) {
	if bodyBytes < largeRowBytes {
		return func() {}
	}
	return Throttle(ctx, rewriteCopies*bodyBytes)
}
