/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// chain is what a verification knows about the seals of one key.
type chain struct {
	*seal.Chain
	key *seal.PublicKey

	// seals are valid and in order, and checkpoint is the latest one among them.
	seals      []*seal.Seal
	checkpoint seal.Checkpoint
	// sealedBy has for each seal the earliest time among it and its successors. Unlike the seal's own time, that is not
	// in the future once a wrong clock has been corrected.
	sealedBy []time.Time
	// checkpoints has the indexes of the checkpoints in seals.
	checkpoints []int

	// summary describes the chain at its horizon, which is the last seal when the verification began.
	summary table.ChainSummary
	horizon uint64
	// unfinished has the seals up to the horizon whose rows the server was still working on.
	unfinished map[uint64]bool
	// inProgress has the seals up to the horizon whose operations may not have ended when the files were listed.
	inProgress []uint64
}

// source is a group of a seal.
type source struct {
	chain *chain
	seal  *seal.Seal
	// index is the position of seal in chain.seals.
	index int
	group int
	// problem says why its content could not be read.
	problem string
	// isExpired is the latest result of Auditor.hasExpired.
	isExpired bool
}

func (s *source) sealName() string {
	return s.chain.Name(s.seal.Sequence)
}

// isBinding reports whether the files have to reflect the seal.
func (s *source) isBinding() bool {
	return s.seal.Sequence <= s.chain.horizon && !s.chain.unfinished[s.seal.Sequence]
}

// mayBeInProgress reports whether a binding seal may have been ahead of the files when they were listed.
func (s *source) mayBeInProgress() bool {
	return slices.Contains(s.chain.inProgress, s.seal.Sequence)
}

// findChains reads the chains up to their horizon, and reports the seals that belong to none of the keys.
func (a *Auditor) findChains(ctx context.Context) error {
	// directories has the buckets in which each directory of seals was found.
	directories := make(map[string][]objstore.Bucket)
	for _, bucket := range a.options.Buckets {
		objects, err := bucket.List(ctx, seal.Prefix)
		if err != nil {
			return fmt.Errorf("list the seals: %w", err)
		}
		for _, object := range objects {
			if directory := path.Dir(object.Name) + "/"; !slices.Contains(directories[directory], bucket) {
				directories[directory] = append(directories[directory], bucket)
			}
		}
	}

	for _, key := range a.options.Keys {
		if slices.ContainsFunc(a.chains, func(c *chain) bool { return c.key.String() == key.String() }) {
			continue
		}
		directory := seal.Prefix + key.ID() + "/"
		buckets := directories[directory]
		delete(directories, directory)
		if len(buckets) == 0 {
			buckets = a.options.Buckets[:1]
			if !a.options.AllowEmpty {
				a.report(directory, "this key has no seals: they were deleted, or the key or the location is wrong")
			}
		}
		for _, bucket := range buckets {
			if err := a.addChain(ctx, &chain{Chain: seal.NewChain(bucket, key), key: key}); err != nil {
				return err
			}
		}
	}
	for directory := range directories {
		a.report(directory, "these seals have none of the given keys: they are forged, or a key was left out")
	}
	return nil
}

// addChain checks a chain, and sets its horizon.
func (a *Auditor) addChain(ctx context.Context, c *chain) error {
	history, err := c.Check(ctx)
	if errors.Is(err, table.ErrNotFound) {
		// Seals have expired since they were listed, which happens once a day.
		history, err = c.Check(ctx)
	}
	if err != nil {
		return fmt.Errorf("check the seals: %w", err)
	}
	for _, problem := range history.Problems {
		a.report(problem.Name, problem.Reason)
	}
	a.addSeals(c, history.Seals)
	c.setHorizon(a.options.IsUnfinished)
	a.checkCutoffs(c)
	a.chains = append(a.chains, c)
	return nil
}

// addSeals appends seals to a chain, and to the sources of their days.
func (a *Auditor) addSeals(c *chain, seals []*seal.Seal) {
	for _, s := range seals {
		index := c.add(s)
		if s.Kind == seal.KindFlush {
			a.isSegmentSealed[s.Segment] = true
		}
		for i, group := range s.Groups {
			a.sources[group.Day] = append(a.sources[group.Day], &source{chain: c, seal: s, index: index, group: i})
		}
		// No flush can have written these.
		if s.Kind == seal.KindErasure && s.Unsalted > 0 {
			a.faults[rowFault{c.Name(s.Sequence), faultAddedThenRemoved}] += s.Unsalted
		}
		if s.Kind.IsRemoval() {
			a.progress.SealedRows -= s.NumRows()
		} else {
			a.progress.SealedRows += s.NumRows()
		}
	}
}

// add appends a seal, and returns its index.
func (c *chain) add(s *seal.Seal) int {
	index := len(c.seals)
	c.seals = append(c.seals, s)
	c.sealedBy = append(c.sealedBy, s.Time)
	for i := index - 1; i >= 0 && c.sealedBy[i].After(s.Time); i-- {
		c.sealedBy[i] = s.Time
	}
	if s.Checkpoint != nil {
		c.checkpoint = *s.Checkpoint
		c.checkpoints = append(c.checkpoints, index)
	}
	return index
}

func (c *chain) lastSequence() uint64 {
	if len(c.seals) == 0 {
		return 0
	}
	return c.seals[len(c.seals)-1].Sequence
}

func (c *chain) setHorizon(isUnfinished func(*seal.PublicKey, uint64) bool) {
	seals := c.seals
	c.summary = table.ChainSummary{Key: c.key.String(), Seals: len(seals)}
	if len(seals) == 0 {
		return
	}
	last := seals[len(seals)-1]
	c.summary.LastSeal = last.Hash.String()
	c.summary.LastKind = string(last.Kind)
	c.summary.LastTime = last.Time
	c.summary.IncompleteDays = incompleteDays(seals)
	// A longer retention does not bring days back.
	for _, i := range c.checkpoints {
		c.summary.RetainedFrom = max(c.summary.RetainedFrom, string(seals[i].Checkpoint.Cutoff))
	}

	c.horizon = last.Sequence
	c.inProgress = append(slices.Clone(last.Unfinished), last.Sequence)

	c.unfinished = make(map[uint64]bool)
	for _, s := range seals {
		if isUnfinished != nil && isUnfinished(c.key, s.Sequence) {
			c.unfinished[s.Sequence] = true
		}
	}
}

// incompleteDays returns the last counts of each day that has findings. Late events can lower a count, but nothing
// brings back a row that was lost in storage, even if the server has lost its ledger since.
func incompleteDays(seals []*seal.Seal) []table.DayCounts {
	latest := make(map[string]table.DayCounts)
	for _, s := range seals {
		for _, counts := range s.Completeness {
			if lostRows := latest[counts.Day].Losses.Rows(); lostRows > counts.Losses.Rows() {
				counts.Losses = counts.Losses.With(table.LossStorage, lostRows)
			}
			latest[counts.Day] = counts
		}
	}

	var days []table.DayCounts
	for _, day := range slices.Sorted(maps.Keys(latest)) {
		if len(latest[day].Findings()) > 0 {
			days = append(days, latest[day])
		}
	}
	return days
}

// settle forgets the operations that have ended according to the last seal. A new listing of the files must follow.
func (c *chain) settle() {
	if c.lastSequence() <= c.horizon {
		return
	}
	last := c.seals[len(c.seals)-1]
	c.inProgress = slices.DeleteFunc(c.inProgress, func(sequence uint64) bool {
		return !slices.Contains(last.Unfinished, sequence)
	})
}

func (c *chain) erasures() []table.SealedErasure {
	var erasures []table.SealedErasure
	for _, s := range c.seals {
		if s.Kind == seal.KindErasure {
			erasure := table.SealedErasure{Time: s.Time, Rows: s.NumRows(), Reason: s.Reason, Seal: c.Name(s.Sequence)}
			erasures = append(erasures, erasure)
		}
	}
	return erasures
}

func (a *Auditor) checkExpectedSeals() {
	for _, hash := range a.options.ExpectedSeals {
		isFound := slices.ContainsFunc(a.chains, func(c *chain) bool {
			expired := c.checkpoint.Expired
			return expired.Sequence > 0 && expired.Hash == hash ||
				slices.ContainsFunc(c.seals, func(s *seal.Seal) bool { return s.Hash == hash })
		})
		if !isFound {
			a.report(seal.Prefix, fmt.Sprintf(
				"no chain has the expected seal %s: its end was cut off, or that seal has expired", hash))
		}
	}
}

// checkCutoffs reports the checkpoints that have let a day expire which was still to come, by a later seal or by the
// verifier's clock. That ends when both have passed the checkpoint's time. Its rows are then due anyway, or it was the
// later seal that had a wrong time.
func (a *Auditor) checkCutoffs(c *chain) {
	now := a.options.Now()
	for _, i := range c.checkpoints {
		s := c.seals[i]
		today := min(seal.NewDay(c.sealedBy[i]), seal.NewDay(now))
		isInFuture := s.Time.After(c.summary.LastTime) || s.Time.After(now)
		if isInFuture && s.Checkpoint.Cutoff > today {
			a.report(c.Name(s.Sequence), fmt.Sprintf("the days before %s have expired, but a later seal or this "+
				"machine's clock has the date %s: a clock was wrong, and rows may have been deleted early",
				s.Checkpoint.Cutoff, today))
		}
	}
}

// hasExpired reports whether a checkpoint that was written after a source lets its day expire. Only times can order the
// seals of different chains.
func (a *Auditor) hasExpired(from *source, day seal.Day) bool {
	for _, c := range a.chains {
		for _, i := range c.checkpoints {
			isLater := i > from.index
			if c != from.chain {
				isLater = !c.sealedBy[i].Before(from.chain.sealedBy[from.index])
			}
			if isLater && day < c.seals[i].Checkpoint.Cutoff {
				return true
			}
		}
	}
	return false
}
