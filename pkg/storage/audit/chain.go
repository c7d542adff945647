/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// chain is what a verification knows about the seals of one key.
type chain struct {
	*seal.Chain
	key *seal.PublicKey

	// history is the result of checking files.
	history *seal.History
	files   []seal.File

	// summary describes the chain at its horizon, which is the last seal when the verification began.
	summary table.ChainSummary
	horizon uint64
	// unfinished has the seals up to the horizon whose rows the server was still working on.
	unfinished map[uint64]bool
	// inProgress has the seals up to the horizon whose operations may not have ended when the files were listed.
	inProgress []uint64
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
		}
		for _, bucket := range buckets {
			c := &chain{Chain: seal.NewChain(bucket, key), key: key}
			if err := a.readChain(ctx, c); err != nil {
				return err
			}
			c.setHorizon(a.options.IsUnfinished)
			a.chains = append(a.chains, c)
			if len(c.files) == 0 && !a.options.AllowEmpty {
				a.report(directory, "this key has no seals: they were deleted, or the key or the location is wrong")
			}
		}
	}
	for directory := range directories {
		a.report(directory, "these seals have none of the given keys: they are forged, or a key was left out")
	}
	return nil
}

// readChain checks a chain, unless it is unchanged. A listing that overlaps with the expiry of seals can be incoherent,
// so a problem counts only if the next listing is the same, or if it persists.
func (a *Auditor) readChain(ctx context.Context, c *chain) error {
	const maxChecks = 3

	files, err := c.List(ctx)
	if err != nil || c.history != nil && slices.Equal(files, c.files) {
		return err
	}
	for check := 1; ; check++ {
		c.files = files
		history, checkErr := c.Check(ctx)
		isDoubtful := errors.Is(checkErr, table.ErrNotFound) || checkErr == nil && len(history.Problems) > 0
		if isDoubtful && check < maxChecks {
			if files, err = c.List(ctx); err != nil {
				return err
			}
			if !slices.Equal(files, c.files) {
				continue
			}
		}
		if checkErr != nil {
			return fmt.Errorf("check the seals: %w", checkErr)
		}

		c.history = history
		for _, problem := range history.Problems {
			a.report(problem.Name, problem.Reason)
		}
		if c.lastSequence() < c.horizon {
			a.report(c.Name(c.horizon), "the seal has disappeared during the verification")
		}
		return nil
	}
}

func (c *chain) lastSequence() uint64 {
	if len(c.history.Seals) == 0 {
		return 0
	}
	return c.history.Seals[len(c.history.Seals)-1].Sequence
}

func (c *chain) setHorizon(isUnfinished func(*seal.PublicKey, uint64) bool) {
	seals := c.history.Seals
	c.summary = table.ChainSummary{Key: c.key.String(), Seals: len(seals)}
	if len(seals) == 0 {
		return
	}
	last := seals[len(seals)-1]
	c.summary.LastSeal = last.Hash.String()
	c.summary.LastKind = string(last.Kind)
	c.summary.LastTime = last.Time
	c.summary.RetainedFrom = string(c.history.Checkpoint.Cutoff)

	c.horizon = last.Sequence
	c.inProgress = append(slices.Clone(last.Unfinished), last.Sequence)

	c.unfinished = make(map[uint64]bool)
	for _, s := range seals {
		if isUnfinished != nil && isUnfinished(c.key, s.Sequence) {
			c.unfinished[s.Sequence] = true
		}
	}
}

// settle forgets the operations that have ended according to the last seal. A new listing of the files must follow.
func (c *chain) settle() {
	if c.lastSequence() <= c.horizon {
		return
	}
	last := c.history.Seals[len(c.history.Seals)-1]
	c.inProgress = slices.DeleteFunc(c.inProgress, func(sequence uint64) bool {
		return !slices.Contains(last.Unfinished, sequence)
	})
}

// isBinding reports whether the files have to reflect a seal.
func (c *chain) isBinding(s *seal.Seal) bool {
	return s.Sequence <= c.horizon && !c.unfinished[s.Sequence]
}

// mayBeInProgress reports whether a binding seal may have been ahead of the files when they were listed.
func (c *chain) mayBeInProgress(s *seal.Seal) bool {
	return slices.Contains(c.inProgress, s.Sequence)
}

func (c *chain) erasures() []table.SealedErasure {
	var erasures []table.SealedErasure
	for _, s := range c.history.Seals {
		if s.Kind == seal.KindErasure {
			erasure := table.SealedErasure{Time: s.Time, Rows: s.NumRows(), Reason: s.Reason, Seal: c.Name(s.Sequence)}
			erasures = append(erasures, erasure)
		}
	}
	return erasures
}

func (a *Auditor) countSettled() (count int) {
	for _, c := range a.chains {
		count -= len(c.inProgress)
	}
	return count
}

func (a *Auditor) checkExpectedSeals() {
	for _, hash := range a.options.ExpectedSeals {
		isFound := slices.ContainsFunc(a.chains, func(c *chain) bool {
			expired := c.history.Checkpoint.Expired
			return expired.Sequence > 0 && expired.Hash == hash ||
				slices.ContainsFunc(c.history.Seals, func(s *seal.Seal) bool { return s.Hash == hash })
		})
		if !isFound {
			a.report(seal.Prefix, fmt.Sprintf(
				"no chain has the expected seal %s: its end was cut off, or that seal has expired", hash))
		}
	}
}

// cutoff returns the first day that has not expired.
func (a *Auditor) cutoff() (cutoff seal.Day) {
	for _, c := range a.chains {
		cutoff = max(cutoff, c.history.Checkpoint.Cutoff)
	}
	return cutoff
}

// countEntries returns how many rows the seals list for each day, and how many of all those should be present.
func (a *Auditor) countEntries() (rowsByDay map[seal.Day]int, numSealed int) {
	rowsByDay = make(map[seal.Day]int)
	removedByDay := make(map[seal.Day]int)
	for _, c := range a.chains {
		for _, s := range c.history.Seals {
			for _, group := range s.Groups {
				if s.Kind.IsRemoval() {
					removedByDay[group.Day] += group.Rows
					numSealed -= group.Rows
				} else {
					rowsByDay[group.Day] += group.Rows
					numSealed += group.Rows
				}
			}
		}
	}
	for day, count := range removedByDay {
		rowsByDay[day] = max(rowsByDay[day], count)
	}
	return rowsByDay, max(numSealed, 0)
}
