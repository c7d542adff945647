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
	"iter"
	"math"
	"os"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// SaveReplay implements [table.ReplayStore].
func (db *DB) SaveReplay(
	ctx context.Context, target string, results iter.Seq2[*table.Exchange, error], report func() []byte,
) (string, error) {
	if db.isReadOnly() {
		return "", ErrReadOnly
	}
	erasures := db.erasures.Load()

	// A replay can take days, which is too long for an upload and for the write lock.
	spool, err := os.CreateTemp(db.options.Dir, ".replay-")
	if err != nil {
		return "", fmt.Errorf("save replay: %w", err)
	}
	// Without a name, the file does not outlive a crash. Windows can remove it only once it is closed.
	_ = os.Remove(spool.Name())
	defer os.Remove(spool.Name())
	defer spool.Close()
	if err := writeReplay(spool, results, db.options.PrepareReplayResult, report); err != nil {
		return "", err
	}

	name := block.NewReplayName(db.options.Now(), target)
	err = db.changeBucket(ctx, func() error {
		if db.erasures.Load() != erasures {
			return fmt.Errorf("exchanges were erased during the replay, so its results were discarded: %w",
				table.ErrConflict)
		}
		return db.files.create(ctx, name, func(w io.Writer) error {
			_, err := io.Copy(w, io.NewSectionReader(spool, 0, math.MaxInt64))
			return err
		})
	})
	if err != nil {
		return "", fmt.Errorf("save replay: %w", err)
	}
	return name.Replay(), nil
}

func writeReplay(
	output io.Writer, results iter.Seq2[*table.Exchange, error], prepare func(*table.Exchange), report func() []byte,
) error {
	writer := block.NewWriter(output)
	for x, err := range results {
		if err != nil {
			return err
		}
		x.Salt = "" // A copy would let the hash of the recorded exchange outlive its erasure.
		prepare(x)
		if err := writer.Append(x); err != nil {
			return fmt.Errorf("save replay: %w", err)
		}
	}
	writer.SetProperty(block.ReportProperty, string(report()))
	if err := writer.Close(); err != nil {
		return fmt.Errorf("save replay: %w", err)
	}
	return nil
}

// ListReplays implements [table.ReplayStore].
func (db *DB) ListReplays(ctx context.Context) ([]string, error) {
	files, _, err := db.files.list(ctx, block.ReplayPrefix)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, f := range slices.Backward(files) {
		names = append(names, f.name.Replay())
	}
	return names, nil
}

// ReplayReport implements [table.ReplayStore].
func (db *DB) ReplayReport(ctx context.Context, name string) ([]byte, error) {
	opened, err := db.files.openReplay(ctx, name)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	report, _ := opened.Property(block.ReportProperty)
	return []byte(report), nil
}

// SelectReplay implements [table.ReplayStore].
func (db *DB) SelectReplay(ctx context.Context, name string, q table.Query) iter.Seq2[*table.Exchange, error] {
	replay := query.SourceFunc(func(ctx context.Context, _ *table.Matcher) (query.Snapshot, error) {
		opened, err := db.files.openReplay(ctx, name)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			return query.Snapshot{Unreadable: []*table.UnreadableError{unreadable}}, nil
		}
		if err != nil {
			return query.Snapshot{}, err
		}
		partition := query.Partition{
			Name:  "replay " + name,
			Times: opened.Meta().TimeRange,
			Open:  func(context.Context) (table.RowSet, func(), error) { return opened, nil, nil },
		}
		return query.Snapshot{Partitions: []query.Partition{partition}, Release: func() { _ = opened.Close() }}, nil
	})
	return db.engine.WithSource(replay).Select(ctx, q)
}

// openReplay returns a block that the caller must close.
func (s *fileStore) openReplay(ctx context.Context, replay string) (*block.Block, error) {
	notFound := fmt.Errorf("replay %.100q %w", replay, table.ErrNotFound)
	name, err := block.ParseReplayName(replay)
	if err != nil {
		return nil, notFound
	}
	files, _, err := s.list(ctx, name.String())
	if err != nil {
		return nil, err
	}
	f, exists := files.find(name.String())
	if !exists {
		return nil, notFound
	}

	opened, err := block.Open(ctx, s.bucket, f.object)
	if errors.Is(err, table.ErrNotFound) {
		return nil, fmt.Errorf("open replay %s: %w", replay, table.ErrConflict)
	}
	return opened, err
}
