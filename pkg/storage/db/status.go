/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// statusesPerFlush is how often within a flush interval the time in a status advances. Each is a commit.
	statusesPerFlush = 10
	// maxOutsideDays keeps a status short. If there are more days, the last entry spans the rest.
	maxOutsideDays = 32
)

// serverStatus tells the servers that share a catalog which rows of one of them Trino cannot see.
type serverStatus struct {
	// FlushedUntil is not after the time of any row or pending event in the head.
	FlushedUntil table.Timestamp `json:"flushed_until"`
	// Outside covers the blocks of exchanges and scores that are stored outside the catalog.
	Outside []table.TimeRange `json:"outside,omitempty"`
}

// statusBoard exchanges the statuses of the servers through the catalog.
type statusBoard struct {
	options *Options
	head    *head.Head
	// published is what publish has written last.
	published string
}

// publish writes the status to the catalog if it has changed. Calls must not be concurrent.
func (b *statusBoard) publish(ctx context.Context) error {
	if b.options.Trino == nil {
		return nil
	}
	// The head comes first. A row that has left it is then in the catalog, or in the listing that follows.
	flushedUntil := b.options.Now()
	snapshot, err := b.head.Snapshot()
	if err != nil {
		return err
	}
	for _, rows := range append(slices.Clone(snapshot.Segments), snapshot.Pending) {
		if oldest := rows.TimeRange.Min.Time(); rows.NumRows() > 0 && oldest.Before(flushedUntil) {
			flushedUntil = oldest
		}
	}
	snapshot.Release()

	flushedUntil = flushedUntil.Truncate(b.options.FlushInterval / statusesPerFlush)
	status := serverStatus{FlushedUntil: table.NewTimestamp(flushedUntil)}
	if status.Outside, err = b.listOutsideDays(ctx); err != nil {
		return err
	}
	text, err := json.Marshal(status)
	if err != nil || string(text) == b.published {
		return err
	}
	if err := b.options.Bucket.(objstore.Catalog).WriteStatus(ctx, b.options.Shard, string(text)); err != nil {
		return err
	}
	b.published = string(text)
	return nil
}

func (b *statusBoard) listOutsideDays(ctx context.Context) ([]table.TimeRange, error) {
	var directories []string
	for _, bucket := range []objstore.Bucket{b.options.Bucket, b.options.Bucket.Scores()} {
		objects, err := bucket.(objstore.Catalog).ListOutside(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the files outside the catalog: %w", err)
		}
		for _, object := range objects {
			if name, err := block.ParseName(object.Name); err == nil {
				directories = append(directories, name.Directory())
			}
		}
	}
	slices.Sort(directories)

	var days []table.TimeRange
	for _, directory := range slices.Compact(directories) {
		day := block.DirectoryTimes(directory)
		if len(days) < maxOutsideDays {
			days = append(days, day)
			continue
		}
		last := &days[len(days)-1]
		last.Min, last.Max = min(last.Min, day.Min), max(last.Max, day.Max)
	}
	return days, nil
}

// check returns the time up to which the catalog has the rows of all servers. It fails if the catalog lacks
// flushed rows of a period, or if that is unknown.
func (b *statusBoard) check(ctx context.Context, period table.TimeRange) (table.Timestamp, error) {
	completeUntil := table.Timestamp(math.MaxInt64)
	for shard := range b.options.Servers {
		text, err := b.options.Bucket.(objstore.Catalog).ReadStatus(ctx, shard)
		if err != nil {
			return 0, err
		}
		var status serverStatus
		if json.Unmarshal([]byte(text), &status) != nil {
			return 0, fmt.Errorf("%w: the table server with --shard=%d has not told the catalog what it has flushed: "+
				"start it with --trino, or see its log", table.ErrUnavailable, shard)
		}
		if i := slices.IndexFunc(status.Outside, period.Overlaps); i >= 0 {
			day := status.Outside[i].Intersect(period).Min.Time().Format(time.DateOnly)
			return 0, fmt.Errorf("%w: Trino cannot see the files of %s that the table server with --shard=%d has found "+
				"outside the catalog: choose a period without that day", table.ErrUnavailable, day, shard)
		}
		completeUntil = min(completeUntil, status.FlushedUntil)
	}
	return completeUntil, nil
}
