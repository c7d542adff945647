/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package audit compares the rows in a bucket with the seals that list them. It trusts only the keys that it is given.
//
// An [Auditor] makes one pass for each day. A pass reads the day's entries from the seals and hashes the rows of its
// files, each once. It divides both into shards by the row IDs, in a temporary file if they are many, and then matches
// one shard at a time.
//
// A table server may be writing meanwhile. It writes a seal before it changes files, so the order of the steps makes a
// running table look consistent:
//
//  1. Read the seals. This is the horizon: the files must agree with these.
//  2. List the files.
//  3. Read the new seals. They explain every listed file, but need not have taken effect.
//
// What remains is the operations that the horizon calls unfinished, and a file that is replaced between the listing and
// its turn. Both make a pass repeat steps 2 and 3, and read what is new.
package audit

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// defaultBufferBytes is enough for a day of 190,000 rows.
	defaultBufferBytes = 16 << 20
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
	// sealed are then only counted, and no file counts as rewritten.
	IsShared bool
	// AllowEmpty makes a key without seals no discrepancy. It is for a server that knows that it has not written one.
	AllowEmpty bool
	// IsUnfinished lets a server name the seals whose rows it has yet to write or remove.
	IsUnfinished func(key *seal.PublicKey, sequence uint64) bool

	// OnProgress is called often, and may block to slow the verification down.
	OnProgress func(Progress)
	// TempDir takes 88 bytes for each row of a day once they exceed BufferBytes, and 44 bytes for each row in a file
	// without a day. They default to os.TempDir and 16 MiB.
	TempDir     string
	BufferBytes int
	// Now defaults to time.Now.
	Now func() time.Time
}

// Progress says how far a verification is.
type Progress struct {
	// Rows counts the rows that were read, and SealedRows those that are expected in all.
	Rows, SealedRows int
	// IsWaiting means that the files are behind the last seal, and that [Options.Wait] is not over.
	IsWaiting bool
}

// Auditor carries out one verification.
type Auditor struct {
	options Options
	chains  []*chain
	// sources has the groups of all seals, and files the latest listing.
	sources         map[seal.Day][]*source
	files           map[seal.Day][]*file
	isSegmentSealed map[uuid.UUID]bool
	// undatedRows keeps the rows of the files without a day for the passes of their days.
	undatedRows *spill[fileDay]

	progress Progress
	// deadline ends the waiting for operations in progress.
	deadline time.Time

	rewritten     []string
	counts        table.RowCounts
	discrepancies map[table.Discrepancy]bool
	faults        map[rowFault]int
}

// New returns an Auditor. It does not contact the buckets.
func New(options Options) *Auditor {
	options.BufferBytes = cmp.Or(options.BufferBytes, defaultBufferBytes)
	if options.Now == nil {
		options.Now = time.Now
	}
	return &Auditor{
		options:         options,
		sources:         make(map[seal.Day][]*source),
		isSegmentSealed: make(map[uuid.UUID]bool),
		undatedRows:     newSpill[fileDay](&options),
		rewritten:       []string{},
		discrepancies:   make(map[table.Discrepancy]bool),
		faults:          make(map[rowFault]int),
	}
}

// Verify compares the table with its seals. An error means that it could not, and never that something was found. Call
// it at most once.
func (a *Auditor) Verify(ctx context.Context) (*table.Verification, error) {
	if len(a.options.Buckets) == 0 || len(a.options.Keys) == 0 {
		return nil, table.Invalidf("a verification needs a location and a public key")
	}
	defer a.undatedRows.close()
	start := a.options.Now()
	if err := a.findChains(ctx); err != nil {
		return nil, err
	}
	a.checkExpectedSeals()
	if err := a.refresh(ctx); err != nil {
		return nil, err
	}

	for _, c := range a.chains {
		// The seal's time is by another clock.
		a.extendDeadline(slices.MinFunc([]time.Time{c.summary.LastTime, start}, time.Time.Compare))
	}

	days := slices.AppendSeq(slices.Collect(maps.Keys(a.sources)), maps.Keys(a.files))
	days = slices.DeleteFunc(days, func(day seal.Day) bool { return day == seal.AnyDay })
	slices.Sort(days)
	// The files without a day come last, because another engine can add one to any pass.
	for _, day := range append(slices.Compact(days), seal.AnyDay) {
		outcome, err := a.verifyDay(ctx, day)
		if err != nil {
			return nil, err
		}
		a.record(outcome)
	}
	return a.result(start), nil
}

// verifyDay compares again whenever the files have changed, until no operation in progress explains a fault or the
// deadline has passed. It looks again at least once, and extends the deadline while the operations make progress.
func (a *Auditor) verifyDay(ctx context.Context, day seal.Day) (*tally, error) {
	p := newPass(a, day)
	defer p.records.close()
	outcome, err := p.compare(ctx)
	if err != nil {
		return nil, err
	}

	for delay := minDelay; outcome.countAwaited() > 0; delay = min(2*delay, maxDelay) {
		files, numAwaited := a.listedFiles(day), outcome.countAwaited()
		if err := a.refresh(ctx); err != nil {
			return nil, err
		}
		if !slices.Equal(files, a.listedFiles(day)) {
			if outcome, err = p.compare(ctx); err != nil {
				return nil, err
			}
		}
		if outcome.countAwaited() < numAwaited {
			a.extendDeadline(a.options.Now())
		}

		remaining := a.deadline.Sub(a.options.Now())
		if remaining <= 0 || outcome.countAwaited() == 0 {
			break
		}
		if err := a.sleep(ctx, min(delay, remaining)); err != nil {
			return nil, err
		}
	}
	return outcome, nil
}

// extendDeadline takes a time at which an operation was known to be alive.
func (a *Auditor) extendDeadline(aliveAt time.Time) {
	if deadline := aliveAt.Add(a.options.Wait); deadline.After(a.deadline) {
		a.deadline = deadline
	}
}

func (a *Auditor) sleep(ctx context.Context, duration time.Duration) error {
	a.progress.IsWaiting = true
	a.reportProgress()
	a.progress.IsWaiting = false
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *Auditor) reportProgress() {
	if a.options.OnProgress != nil {
		a.options.OnProgress(a.progress)
	}
}

func (a *Auditor) record(outcome *tally) {
	a.rewritten = append(a.rewritten, outcome.rewritten...)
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
	slices.Sort(a.rewritten)
	result.Rewritten = a.rewritten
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
	case result.LostRows() > 0:
		result.Verdict = table.VerdictLost
	case len(result.Rewritten) > 0:
		result.Verdict = table.VerdictRewritten
	case slices.ContainsFunc(result.Chains, func(c table.ChainSummary) bool { return c.Seals == 0 }):
		result.Verdict = table.VerdictEmpty
	case a.options.IsShared:
		result.Verdict = table.VerdictPartial
	default:
		result.Verdict = table.VerdictIntact
	}
	return result
}
