/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxSealRows makes a removal continue in another seal, after the file with which it is reached.
const maxSealRows = 250_000

// withSalt returns a function for head.Options.FinalizeRow. The head stores the salt with the row, so a repeated flush
// finds the same hashes.
func withSalt(finalize func(*table.Exchange)) func(*table.Exchange) {
	return func(x *table.Exchange) {
		if finalize != nil {
			finalize(x)
		}
		if x.Salt == "" {
			x.Salt = seal.NewSalt()
		}
	}
}

func ofSegment(id uuid.UUID) func(unfinishedSeal) bool {
	return func(u unfinishedSeal) bool { return u.Segment == id }
}

// sealFlush seals the rows of a segment and the files that have them, except what an earlier attempt has sealed.
func (s *sealer) sealFlush(ctx context.Context, rows *head.RowSet, blocks []encodedBlock) error {
	if s.isOff {
		return nil
	}
	sealed, err := s.readUnfinished(ctx, ofSegment(rows.ID))
	if err != nil {
		return err
	}
	draft := &seal.Draft{Header: seal.Header{Kind: seal.KindFlush, Segment: rows.ID}}
	if err := addRows(ctx, draft, rows, table.AllRows(rows), sealed, ""); err != nil {
		return err
	}
	for _, encoded := range blocks {
		if hash := sha256.Sum256(encoded.content); !sealed.files[hash] {
			draft.AddFile(seal.FileDay(encoded.name.Day()), hash)
		}
	}
	if draft.Len() == 0 {
		return nil
	}
	return s.append(ctx, draft)
}

// sealing wraps the function that writes a file whose rows are sealed already. The file's hash is sealed before the
// bucket makes it visible, so neither a crash nor a verification can come between the two.
func (s *sealer) sealing(ctx context.Context, name block.Name, write func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		hash := sha256.New()
		if err := write(io.MultiWriter(w, hash)); err != nil {
			return err
		}
		draft := &seal.Draft{Header: seal.Header{Kind: seal.KindFile}}
		draft.AddFile(seal.FileDay(name.Day()), seal.Hash(hash.Sum(nil)))
		return s.append(ctx, draft)
	}
}

// addRows adds rows to a draft, and takes those that are sealed already off that list instead. It skips the rows from
// the day cutoff on, unless that is empty.
func addRows(
	ctx context.Context, draft *seal.Draft, set table.RowSet, rows table.Selection, sealed *listedRows, cutoff seal.Day,
) error {
	return seal.HashRows(ctx, set, rows, func(row seal.Row) {
		switch {
		case cutoff != "" && row.Day >= cutoff:
		case !row.HasSalt:
			draft.Unsalted++
		case sealed.counts[row.Entry] > 0:
			sealed.counts[row.Entry]--
		default:
			draft.AddRow(row.Day, row.Entry)
		}
	})
}

// removalSealer writes the seals of one erasure, or of one run of retention.
type removalSealer struct {
	sealer *sealer
	files  *fileStore
	kind   seal.Kind
	reason string
	// cutoff is the first day that retention keeps, and empty for an erasure. Later rows are in an expired file only if
	// someone has moved them there. A seal that listed them would hide their loss from a verification.
	cutoff seal.Day

	// written has the sequence numbers of the seals so far.
	written []uint64
}

// seal lists the rows that are about to go, unless an earlier attempt has. A removal without rows stands for its whole
// file. Rows are hashed as they are found, so that a row which was altered or added is still known as such.
func (r *removalSealer) seal(ctx context.Context, removals []removal) error {
	if len(removals) == 0 || r.sealer.isOff {
		return nil
	}
	sealed, err := r.sealer.readUnfinished(ctx, unfinishedSeal.isRemoval)
	for err == nil && len(removals) > 0 {
		removals, err = r.sealBatch(ctx, removals, sealed)
	}
	return err
}

// sealBatch writes at most one seal, and returns the removals that did not fit.
func (r *removalSealer) sealBatch(ctx context.Context, removals []removal, sealed *listedRows) ([]removal, error) {
	draft := &seal.Draft{Header: seal.Header{Kind: r.kind, Reason: r.reason}}
	for len(removals) > 0 && draft.Len() < maxSealRows {
		err := r.addFile(ctx, draft, removals[0], sealed)
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			// They have to go regardless. A verification reports them as missing, as it would have before.
			r.sealer.logger.Warn("cannot list the rows of a corrupt file in a seal", zap.Error(err))
		} else if err != nil {
			return nil, err
		}
		removals = removals[1:]
	}
	if draft.Len() == 0 {
		return removals, nil
	}
	if err := r.sealer.append(ctx, draft); err != nil {
		return nil, err
	}
	r.written = append(r.written, draft.Sequence)
	return removals, nil
}

func (r *removalSealer) addFile(ctx context.Context, draft *seal.Draft, next removal, sealed *listedRows) error {
	opened, err := block.Open(ctx, r.files.bucket, next.file.object)
	if err != nil {
		return err
	}
	defer opened.Close()
	rows := next.rows
	if rows == nil {
		rows = opened.LiveRows()
	}
	return addRows(ctx, draft, opened, rows, sealed, r.cutoff)
}

// finish records that the rows are gone. Without this call, DB.completeRemovals removes them.
func (r *removalSealer) finish() {
	r.sealer.finish(func(u unfinishedSeal) bool { return slices.Contains(r.written, u.Sequence) })
}
