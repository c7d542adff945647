/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package audit compares the rows in a bucket with the seals that list them. It trusts only the keys that it is given.
//
// An [Auditor] works in passes, each of which covers as many days as fit into memory. A pass loads what the seals say
// about those days into a tally, and then ticks off the rows of the files.
//
// A table server may be writing meanwhile. It writes a seal before it changes files, so the order of the steps makes a
// running table look consistent:
//
//  1. Read the seals. This is the horizon: the files must agree with these.
//  2. List the files.
//  3. Read the seals again. They explain every listed file, but those beyond the horizon need not have taken effect.
//
// What remains is the last operation before the horizon, which may not have ended, and a file that is replaced between
// the listing and its turn. Both make a pass repeat steps 2 and 3, and start over.
package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// defaultPassRows bounds a map whose entries have 64 bytes.
	defaultPassRows = 1_500_000
	// maxAttempts bounds how often a pass starts over because the files have changed.
	maxAttempts = 20
	// The delay between two looks at an operation in progress doubles from the first of these to the second.
	minDelay = 20 * time.Millisecond
	maxDelay = 5 * time.Second
)

// Options configures an [Auditor]. Buckets and Keys are required.
type Options struct {
	// Buckets hold one table together, as the volumes of servers that share a catalog do. No file may be in two.
	Buckets []objstore.Bucket
	// Keys are the public keys of all servers that have written the table.
	Keys []*seal.PublicKey
	// ExpectedSeals are hashes that were noted earlier. Each must still be in one of the chains.
	ExpectedSeals []seal.Hash
	// Wait is how long the files may stay behind the last seal without catching up, before that is a discrepancy.
	Wait time.Duration

	// IsShared means that servers whose seals are out of reach write and erase rows too. Rows that are absent or not
	// sealed are then only counted.
	IsShared bool
	// AllowEmpty makes a key without seals no discrepancy. It is for a server that knows that it has not written one.
	AllowEmpty bool
	// IsUnfinished lets a server name the seals whose rows it has yet to write or remove.
	IsUnfinished func(key *seal.PublicKey, sequence uint64) bool

	// OnProgress is called often, and may block to slow the verification down.
	OnProgress func(Progress)
	// PassRows bounds the rows whose hashes are in memory. The files of a day with more are read several times.
	PassRows int
	// Now defaults to time.Now.
	Now func() time.Time
}

// Progress says how far a verification is.
type Progress struct {
	// Rows counts the rows that were checked, and SealedRows those that are expected in all.
	Rows, SealedRows int
	// IsWaiting means that the files are behind the last seal, and that [Options.Wait] is not over.
	IsWaiting bool
}

// Auditor carries out one verification.
type Auditor struct {
	options Options
	chains  []*chain
	// files is the latest listing.
	files []file
	// spans remembers the times in the files without a day, so that a pass can skip the files that have only other
	// days.
	spans map[objstore.Object]table.TimeRange

	progress Progress
	// recordedRows is the progress at the end of the last pass.
	recordedRows int

	counts        table.RowCounts
	discrepancies map[table.Discrepancy]bool
	faults        map[rowFault]int
}

// New returns an Auditor. It does not contact the buckets.
func New(options Options) *Auditor {
	options.PassRows = cmp.Or(options.PassRows, defaultPassRows)
	if options.Now == nil {
		options.Now = time.Now
	}
	return &Auditor{
		options:       options,
		spans:         make(map[objstore.Object]table.TimeRange),
		discrepancies: make(map[table.Discrepancy]bool),
		faults:        make(map[rowFault]int),
	}
}

// Verify compares the table with its seals. An error means that it could not, and never that something was found. Call
// it at most once.
func (a *Auditor) Verify(ctx context.Context) (*table.Verification, error) {
	if len(a.options.Buckets) == 0 || len(a.options.Keys) == 0 {
		return nil, table.Invalidf("a verification needs a location and a public key")
	}
	start := a.options.Now()
	if err := a.findChains(ctx); err != nil {
		return nil, err
	}
	a.checkExpectedSeals()
	if err := a.refresh(ctx); err != nil {
		return nil, err
	}

	rowsByDay, numSealed := a.countEntries()
	a.progress.SealedRows = numSealed
	for _, next := range planPasses(rowsByDay, a.options.PassRows) {
		if err := a.runPass(ctx, next); err != nil {
			return nil, err
		}
	}
	return a.result(start), nil
}

// runPass repeats a pass until its outcome cannot be the effect of an operation in progress, and records that.
func (a *Auditor) runPass(ctx context.Context, scope scope) error {
	outcome, err := a.compareCurrent(ctx, scope)
	if err != nil {
		return err
	}
	if outcome.awaited != nil {
		// The seal's time is by another clock.
		sealedAt := slices.MinFunc([]time.Time{outcome.awaited.Time, a.options.Now()}, time.Time.Compare)
		if outcome, err = a.await(ctx, scope, outcome, sealedAt.Add(a.options.Wait)); err != nil {
			return err
		}
	}
	a.record(outcome)
	return nil
}

// compareCurrent starts over if a file is replaced before it has been read.
func (a *Auditor) compareCurrent(ctx context.Context, scope scope) (*tally, error) {
	for range maxAttempts {
		a.progress.Rows = a.recordedRows
		outcome, err := a.compare(ctx, scope)
		vanished, hasVanished := errors.AsType[*vanishedError](err)
		if !hasVanished {
			return outcome, err
		}
		if err := a.refresh(ctx); err != nil {
			return nil, err
		}
		a.markIfListed(vanished.object)
	}
	return nil, fmt.Errorf("the files kept changing during %d attempts: %w", maxAttempts, table.ErrConflict)
}

// await compares again whenever the table has changed, until the last operation has ended or a deadline has passed. It
// looks at least once, and extends the deadline while that operation makes progress.
func (a *Auditor) await(ctx context.Context, scope scope, outcome *tally, deadline time.Time) (*tally, error) {
	defer func() { a.progress.IsWaiting = false }()
	for delay := minDelay; ; delay = min(2*delay, maxDelay) {
		files, numSettled := a.files, a.countSettled()
		if err := a.refresh(ctx); err != nil {
			return nil, err
		}
		isSame := slices.EqualFunc(files, a.files, func(a, b file) bool { return a.object == b.object })
		if !isSame || a.countSettled() > numSettled {
			next, err := a.compareCurrent(ctx, scope)
			if err != nil || next.awaited == nil {
				return next, err
			}
			if next.numAwaited < outcome.numAwaited {
				deadline = a.options.Now().Add(a.options.Wait)
			}
			outcome = next
		}

		remaining := deadline.Sub(a.options.Now())
		if remaining <= 0 {
			return outcome, nil
		}
		a.progress.IsWaiting = true
		a.reportProgress()
		select {
		case <-time.After(min(delay, remaining)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (a *Auditor) record(outcome *tally) {
	a.recordedRows = a.progress.Rows
	a.counts.Intact += outcome.counts.Intact
	a.counts.Erased += outcome.counts.Erased
	a.counts.Expired += outcome.counts.Expired
	a.counts.Unchecked += outcome.counts.Unchecked
	for fault, count := range outcome.faults {
		a.faults[fault] += count
	}
	for _, discrepancy := range outcome.discrepancies {
		a.discrepancies[discrepancy] = true
	}
}

func (a *Auditor) report(file, problem string) {
	a.discrepancies[table.Discrepancy{File: file, Problem: problem}] = true
}

func (a *Auditor) result(start time.Time) *table.Verification {
	result := &table.Verification{Time: start.UTC(), RowCounts: a.counts, Erasures: []table.SealedErasure{}}
	for fault, count := range a.faults {
		*fault.kind.counter(&result.RowCounts) += count
		a.report(fault.file, fault.kind.describe(count))
	}
	result.Discrepancies = slices.AppendSeq([]table.Discrepancy{}, maps.Keys(a.discrepancies))
	slices.SortFunc(result.Discrepancies, func(a, b table.Discrepancy) int {
		return cmp.Or(strings.Compare(a.File, b.File), strings.Compare(a.Problem, b.Problem))
	})

	for _, c := range a.chains {
		result.Chains = append(result.Chains, c.summary)
		result.Erasures = append(result.Erasures, c.erasures()...)
	}
	slices.SortStableFunc(result.Erasures, func(a, b table.SealedErasure) int { return a.Time.Compare(b.Time) })

	switch {
	case len(result.Discrepancies) > 0:
		result.Verdict = table.VerdictFailed
	case slices.ContainsFunc(result.Chains, func(c table.ChainSummary) bool { return c.Seals == 0 }):
		result.Verdict = table.VerdictEmpty
	case a.options.IsShared:
		result.Verdict = table.VerdictPartial
	default:
		result.Verdict = table.VerdictIntact
	}
	return result
}
