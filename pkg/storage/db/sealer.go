/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxSealAttempts bounds how often a seal is prepared again because its name was taken.
	maxSealAttempts = 3
	// completenessDays is how many days before the current one have their counts in a seal.
	completenessDays = 7
)

// chainState is what a table remembers of its seals. Each new seal follows Last whatever the bucket holds, so seals
// that someone has dropped from the end leave a gap.
type chainState struct {
	KeyID    string    `json:"key_id"`
	Last     seal.Link `json:"last,omitzero"`
	LastTime time.Time `json:"last_time,omitzero"`
	// Checkpoint is the latest one.
	Checkpoint seal.Checkpoint `json:"checkpoint,omitzero"`
	// Unfinished has the seals whose rows may not all be written or removed yet.
	Unfinished []unfinishedSeal `json:"unfinished,omitempty"`
}

type unfinishedSeal struct {
	Sequence uint64 `json:"sequence"`
	// Segment is zero for a removal.
	Segment uuid.UUID `json:"segment,omitzero"`
}

func (u unfinishedSeal) isRemoval() bool {
	return u.Segment == uuid.Nil
}

// advance makes a seal the last one.
func (c *chainState) advance(header *seal.Header, hash seal.Hash) {
	c.Last = seal.Link{Sequence: header.Sequence, Hash: hash}
	c.LastTime = header.Time
	if header.Checkpoint != nil {
		c.Checkpoint = *header.Checkpoint
	}
	if header.Kind == seal.KindFlush || header.Kind.IsRemoval() {
		c.Unfinished = append(c.Unfinished, unfinishedSeal{Sequence: header.Sequence, Segment: header.Segment})
	}
}

// sealer extends the table's chain of seals. It is safe for concurrent use.
type sealer struct {
	// isOff is true for a table of scores. Such a sealer has no key, and writes nothing.
	isOff  bool
	key    *seal.PrivateKey
	chain  *seal.Chain
	bucket objstore.Bucket
	head   *head.Head
	state  *stateFile
	now    func() time.Time
	logger *zap.Logger

	// lock is held while the end of the chain is looked for or moved.
	lock *semaphore.Weighted
	// next is the sequence number of the next seal. It is 0 while the bucket may have seals that the state lacks: after
	// a start, and after a failed write. Changing it needs the lock.
	next atomic.Uint64
	// sealedQuarantined is the head's count of quarantined records as of the last seal with completeness counts.
	sealedQuarantined atomic.Uint64
}

func newSealer(key *seal.PrivateKey, h *head.Head, state *stateFile, options *Options) *sealer {
	if options.isForScores() {
		return &sealer{isOff: true}
	}
	s := &sealer{
		key:    key,
		chain:  seal.NewChain(options.Bucket, key.Public()),
		bucket: options.Bucket,
		head:   h,
		state:  state,
		now:    options.Now,
		logger: options.Logger,
		lock:   semaphore.NewWeighted(1),
	}
	if previous := state.get().Chain.KeyID; previous != "" && previous != key.Public().ID() {
		s.logger.Warn("the signing key has changed; a verification needs both public keys",
			zap.String("previousKeyID", previous), zap.Stringer("publicKey", key.Public()))
	}
	return s
}

// current returns the state of the chain.
func (s *sealer) current() chainState {
	if s.isOff {
		return chainState{}
	}
	return s.ownChain(s.state.get().Chain)
}

// ownChain begins a new chain in place of one of another key.
func (s *sealer) ownChain(chain chainState) chainState {
	if keyID := s.key.Public().ID(); chain.KeyID != keyID {
		return chainState{KeyID: keyID}
	}
	return chain
}

// update only logs a failure, because a flush has to go on when the volume is full. After a crash, catchUp finds in the
// bucket what the file lacks.
func (s *sealer) update(change func(*chainState)) {
	err := s.state.update(func(current *state) {
		current.Chain = s.ownChain(current.Chain)
		current.Chain.Unfinished = slices.Clone(current.Chain.Unfinished)
		change(&current.Chain)
	})
	if err != nil {
		s.logger.Warn("failed to record the last seal on the volume", zap.Error(err))
	}
}

func (s *sealer) isCaughtUp() bool {
	return s.next.Load() != 0
}

// catchUp adopts the valid seals that follow the last known one. They stem from a write whose response was lost, from
// just before a crash, or from after the backup that the volume was restored from.
func (s *sealer) catchUp(ctx context.Context) error {
	if s.isCaughtUp() {
		return nil
	}
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.lock.Release(1)
	return s.catchUpLocked(ctx)
}

func (s *sealer) catchUpLocked(ctx context.Context) error {
	if s.isCaughtUp() {
		return nil
	}
	first, err := s.skipExpired(ctx, s.current().Last.Sequence)
	if err != nil {
		return err
	}
	adopted, next, err := s.chain.ReadFrom(ctx, first)
	if err != nil {
		return err
	}
	if next > first+uint64(len(adopted)) {
		s.logger.Error("skipping an invalid seal; run sidenote verify", zap.Uint64("before", next))
	}
	if len(adopted) > 0 {
		if err := s.makeDurable(ctx, adopted[len(adopted)-1].Sequence); err != nil {
			return err
		}
		s.update(func(chain *chainState) {
			for _, found := range adopted {
				chain.advance(&found.Header, found.Hash)
			}
		})
	}

	snapshot, err := s.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	s.finish(func(u unfinishedSeal) bool { return !u.isRemoval() && snapshot.Segment(u.Segment) == nil })
	s.next.Store(next)
	return nil
}

// skipExpired returns the number from which to look for the seals after last. Only if that one is gone, or the state
// is new, can its successors have expired, and it takes a listing to find the rest.
func (s *sealer) skipExpired(ctx context.Context, last uint64) (uint64, error) {
	_, err := s.chain.Read(ctx, last)
	if err == nil {
		return last + 1, nil
	}
	if !errors.Is(err, table.ErrNotFound) && !errors.Is(err, seal.ErrAltered) {
		return 0, err
	}
	files, err := s.chain.List(ctx)
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		if file.Sequence <= last {
			continue
		}
		if _, err := s.chain.Read(ctx, file.Sequence); !errors.Is(err, seal.ErrAltered) {
			return file.Sequence, err
		}
	}
	return last + 1, nil
}

// makeDurable repeats the Create of a seal, which may have ended after the seal became visible.
func (s *sealer) makeDurable(ctx context.Context, sequence uint64) error {
	name := s.chain.Name(sequence)
	reader, err := s.bucket.Open(ctx, objstore.Object{Name: name})
	if err != nil {
		return err
	}
	defer reader.Close()
	err = s.bucket.Create(ctx, name, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(reader, 0, reader.Size()))
		return err
	})
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// append completes a draft, and makes it the last seal. Its error never matches table.ErrConflict, which the writer of
// a file would take for its own.
func (s *sealer) append(ctx context.Context, draft *seal.Draft) error {
	if s.isOff {
		return nil
	}
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.lock.Release(1)
	if err := s.catchUpLocked(ctx); err != nil {
		return err
	}

	for range maxSealAttempts {
		quarantined := s.head.Stats().Quarantined
		s.complete(draft)
		content, hash, err := draft.Sign(s.key)
		if err != nil {
			return err
		}
		name := s.chain.Name(draft.Sequence)
		err = s.bucket.Create(ctx, name, writeBytes(content))
		if err == nil {
			s.update(func(chain *chainState) { chain.advance(&draft.Header, hash) })
			s.next.Add(1)
			if draft.Kind != seal.KindFile {
				s.sealedQuarantined.Store(quarantined)
			}
			return nil
		}

		s.next.Store(0)
		if !errors.Is(err, table.ErrConflict) {
			return fmt.Errorf("write %s: %w", name, err)
		}
		// A client that repeats its request conflicts with itself.
		if err := s.catchUpLocked(ctx); err != nil || s.current().Last.Hash == hash {
			return err
		}
	}
	return fmt.Errorf("write %s: the seal exists already", s.chain.Name(draft.Sequence))
}

// complete sets the fields that depend on a seal's place in the chain. It needs the lock.
func (s *sealer) complete(draft *seal.Draft) {
	chain := s.current()
	draft.Sequence = s.next.Load()
	draft.Previous = chain.Last.Hash
	draft.Time = s.now().UTC()
	draft.Unfinished = nil
	for _, u := range chain.Unfinished {
		draft.Unfinished = append(draft.Unfinished, u.Sequence)
	}
	if draft.Kind != seal.KindFile {
		draft.Completeness = s.countLosses(draft.Time)
	}
}

// mark appends a seal that lists nothing.
func (s *sealer) mark(ctx context.Context, header seal.Header) error {
	return s.append(ctx, &seal.Draft{Header: header})
}

// hasUnsealedLoss reports whether the head has found a corrupt record that no seal counts yet.
func (s *sealer) hasUnsealedLoss() bool {
	return s.head.Stats().Quarantined != s.sealedQuarantined.Load()
}

// countLosses returns nothing if the ledger cannot be read, which is no reason to keep rows out of the bucket.
func (s *sealer) countLosses(now time.Time) []table.DayCounts {
	var verdicts []table.Completeness
	since, err := s.head.ExtendToLostRows(now.AddDate(0, 0, -completenessDays))
	if err == nil {
		verdicts, err = s.head.Completeness(since, now)
	}
	if err != nil {
		s.logger.Warn("writing a seal without the completeness counts", zap.Error(err))
	}
	totals := make(map[seal.Day]table.Completeness)
	for _, verdict := range verdicts {
		total := totals[seal.NewDay(verdict.Day)]
		total.Day = verdict.Day
		total.Merge(verdict)
		totals[seal.NewDay(verdict.Day)] = total
	}

	var counts []table.DayCounts
	for _, day := range slices.Sorted(maps.Keys(totals)) {
		counts = append(counts, totals[day].Counts())
	}
	return counts
}

// finish records that the rows of the selected seals are written or removed.
func (s *sealer) finish(isSelected func(unfinishedSeal) bool) {
	if slices.ContainsFunc(s.current().Unfinished, isSelected) {
		s.update(func(chain *chainState) { chain.Unfinished = slices.DeleteFunc(chain.Unfinished, isSelected) })
	}
}

// listedRows is the content of some seals.
type listedRows struct {
	// counts says how often each row is listed.
	counts map[seal.Entry]int
	files  map[seal.Hash]bool
	days   map[seal.Day]bool
}

// readUnfinished returns what the selected seals list. One that someone has dropped or altered lists nothing, and is
// left for a verification to report.
func (s *sealer) readUnfinished(ctx context.Context, isSelected func(unfinishedSeal) bool) (*listedRows, error) {
	if err := s.catchUp(ctx); err != nil {
		return nil, err
	}
	listed := &listedRows{
		counts: make(map[seal.Entry]int),
		files:  make(map[seal.Hash]bool),
		days:   make(map[seal.Day]bool),
	}
	for _, u := range s.current().Unfinished {
		if !isSelected(u) {
			continue
		}
		err := listed.add(ctx, s.chain, u.Sequence)
		if errors.Is(err, seal.ErrAltered) || errors.Is(err, table.ErrNotFound) {
			s.logger.Error("skipping an invalid seal; run sidenote verify", zap.Error(err))
		} else if err != nil {
			return nil, err
		}
	}
	return listed, nil
}

func (l *listedRows) add(ctx context.Context, chain *seal.Chain, sequence uint64) error {
	found, err := chain.Read(ctx, sequence)
	if err != nil {
		return err
	}
	for i, group := range found.Groups {
		content, err := chain.Content(ctx, found, i)
		if err != nil {
			return err
		}
		for _, entry := range content.Rows {
			l.counts[entry]++
		}
		for _, hash := range content.Files {
			l.files[hash] = true
		}
		l.days[group.Day] = true
	}
	return nil
}
