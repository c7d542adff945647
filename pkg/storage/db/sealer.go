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
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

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
		c.Unfinished = append(slices.Clip(c.Unfinished), unfinishedSeal{Sequence: header.Sequence, Segment: header.Segment})
	}
}

// sealer extends the table's chain of seals. Its methods need the write lock, except for current.
type sealer struct {
	key    *seal.PrivateKey
	chain  *seal.Chain
	bucket objstore.Bucket
	head   *head.Head
	state  *stateFile
	now    func() time.Time
	logger *zap.Logger

	// next is the sequence number of the next seal. It is 0 while the bucket may have seals that the state lacks: after
	// a start, and after a failed write.
	next uint64
}

func newSealer(key *seal.PrivateKey, h *head.Head, state *stateFile, options *Options) *sealer {
	s := &sealer{
		key:    key,
		chain:  seal.NewChain(options.Bucket, key.Public()),
		bucket: options.Bucket,
		head:   h,
		state:  state,
		now:    options.Now,
		logger: options.Logger,
	}
	if previous := state.get().Chain.KeyID; previous != "" && previous != key.Public().ID() {
		s.logger.Warn("the signing key has changed; a verification needs both public keys",
			zap.String("previousKeyID", previous), zap.Stringer("publicKey", key.Public()))
	}
	return s
}

// current returns the state of the chain. Another key begins a new one.
func (s *sealer) current() chainState {
	keyID := s.key.Public().ID()
	if chain := s.state.get().Chain; chain.KeyID == keyID {
		return chain
	}
	return chainState{KeyID: keyID}
}

// save only logs a failure, because a flush has to go on when the volume is full. After a crash, catchUp finds in the
// bucket what the file lacks.
func (s *sealer) save(chain chainState) {
	if err := s.state.update(func(current *state) { current.Chain = chain }); err != nil {
		s.logger.Warn("failed to record the last seal on the volume", zap.Error(err))
	}
}

// catchUp adopts the valid seals that follow the last known one. They stem from a write whose response was lost, from
// just before a crash, or from after the backup that the volume was restored from.
func (s *sealer) catchUp(ctx context.Context) error {
	if s.next != 0 {
		return nil
	}
	files, err := s.chain.List(ctx)
	if err != nil {
		return err
	}

	known := s.current()
	chain := known
	var adopted objstore.Object
	isTaken := make(map[uint64]bool)
	for _, file := range files {
		if file.Sequence <= chain.Last.Sequence {
			continue
		}
		found, err := s.chain.Read(ctx, file)
		if errors.Is(err, seal.ErrAltered) {
			s.logger.Error("skipping an invalid seal; run sidenote verify", zap.Error(err))
			isTaken[file.Sequence] = true
			continue
		}
		if err != nil {
			return err
		}
		chain.advance(&found.Header, found.Hash)
		adopted = file.Object
	}
	if chain.Last != known.Last {
		if err := s.makeDurable(ctx, adopted); err != nil {
			return err
		}
	}
	if chain.Unfinished, err = s.withoutFlushed(chain.Unfinished); err != nil {
		return err
	}
	if chain.Last != known.Last || len(chain.Unfinished) != len(known.Unfinished) {
		s.save(chain)
	}

	s.next = chain.Last.Sequence + 1
	for isTaken[s.next] {
		s.next++
	}
	return nil
}

// makeDurable repeats the Create of a seal, which may have ended after the seal became visible.
func (s *sealer) makeDurable(ctx context.Context, object objstore.Object) error {
	reader, err := s.bucket.Open(ctx, object)
	if err != nil {
		return err
	}
	defer reader.Close()
	err = s.bucket.Create(ctx, object.Name, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(reader, 0, reader.Size()))
		return err
	})
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return fmt.Errorf("write %s: %w", object.Name, err)
	}
	return nil
}

// withoutFlushed drops the seals of the segments that have left the head.
func (s *sealer) withoutFlushed(seals []unfinishedSeal) ([]unfinishedSeal, error) {
	snapshot, err := s.head.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Release()
	return slices.DeleteFunc(slices.Clone(seals), func(u unfinishedSeal) bool {
		return !u.isRemoval() && snapshot.Segment(u.Segment) == nil
	}), nil
}

// extend calls write, which may call append, once the state agrees with the bucket. It starts over if a name was taken,
// because that seal may have done the work.
func (s *sealer) extend(ctx context.Context, write func() error) (err error) {
	for range maxSealAttempts {
		if err = s.catchUp(ctx); err == nil {
			err = write()
		}
		if !errors.Is(err, errSealExists) {
			break
		}
	}
	return err
}

var errSealExists = errors.New("the seal exists already")

// append completes a draft, and makes it the last seal. It must be called through extend.
func (s *sealer) append(ctx context.Context, draft *seal.Draft) error {
	chain := s.current()
	draft.Sequence = s.next
	draft.Previous = chain.Last.Hash
	draft.Time = s.now().UTC()
	draft.Completeness = s.countLosses(draft.Time)
	content, hash, err := draft.Sign(s.key)
	if err != nil {
		return err
	}

	name := s.chain.Name(draft.Sequence)
	if err := s.bucket.Create(ctx, name, writeBytes(content)); err != nil {
		s.next = 0
		if errors.Is(err, table.ErrConflict) {
			err = errSealExists
		}
		return fmt.Errorf("write %s: %w", name, err)
	}
	s.next++
	chain.advance(&draft.Header, hash)
	s.save(chain)
	return nil
}

// mark appends a seal without rows.
func (s *sealer) mark(ctx context.Context, header seal.Header) error {
	return s.extend(ctx, func() error { return s.append(ctx, &seal.Draft{Header: header}) })
}

// countLosses returns nothing if the ledger cannot be read, which is no reason to keep rows out of the bucket.
func (s *sealer) countLosses(now time.Time) []seal.Counts {
	verdicts, err := s.head.Completeness(now.AddDate(0, 0, -completenessDays), now)
	if err != nil {
		s.logger.Warn("writing a seal without the completeness counts", zap.Error(err))
	}
	totals := make(map[seal.Day]table.Completeness)
	for _, verdict := range verdicts {
		total := totals[seal.NewDay(verdict.Day)]
		total.Merge(verdict)
		totals[seal.NewDay(verdict.Day)] = total
	}

	var counts []seal.Counts
	for _, day := range slices.Sorted(maps.Keys(totals)) {
		total := totals[day]
		counts = append(counts, seal.Counts{
			Day:            day,
			Missing:        total.Missing,
			MissingAtStart: total.MissingAtStart,
			Conflicts:      total.Conflicts,
			Unnumbered:     total.Unnumbered,
		})
	}
	return counts
}

// finish records that the rows of the selected seals are written or removed.
func (s *sealer) finish(isSelected func(unfinishedSeal) bool) {
	if chain := s.current(); slices.ContainsFunc(chain.Unfinished, isSelected) {
		chain.Unfinished = slices.DeleteFunc(slices.Clone(chain.Unfinished), isSelected)
		s.save(chain)
	}
}

// listedRows is the content of some seals.
type listedRows struct {
	// counts says how often each row is listed.
	counts map[seal.Entry]int
	// patterns has the files of their groups.
	patterns []string
}

// readUnfinished returns what the selected seals list. One that someone has dropped or altered lists nothing, and is
// left for a verification to report.
func (s *sealer) readUnfinished(ctx context.Context, isSelected func(unfinishedSeal) bool) (*listedRows, error) {
	isWanted := make(map[uint64]bool)
	for _, u := range s.current().Unfinished {
		if isSelected(u) {
			isWanted[u.Sequence] = true
		}
	}
	listed := &listedRows{counts: make(map[seal.Entry]int)}
	if len(isWanted) == 0 {
		return listed, nil
	}

	files, err := s.chain.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if !isWanted[file.Sequence] {
			continue
		}
		err := listed.add(ctx, s.chain, file)
		if errors.Is(err, seal.ErrAltered) {
			s.logger.Error("skipping an invalid seal; run sidenote verify", zap.Error(err))
		} else if err != nil {
			return nil, err
		}
	}
	return listed, nil
}

func (l *listedRows) add(ctx context.Context, chain *seal.Chain, file seal.File) error {
	found, err := chain.Read(ctx, file)
	if err != nil {
		return err
	}
	for i, group := range found.Groups {
		entries, err := chain.Entries(ctx, found, i)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			l.counts[entry]++
		}
		l.patterns = append(l.patterns, group.File)
	}
	return nil
}
