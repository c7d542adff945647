/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

// The directories of a receiptLog in the journal.
const (
	// flushingDir has SHARD/SEGMENT from before the first block of a flush until its end.
	flushingDir = "flushing/"
	// flushedDir has DAY/SEGMENT-RANDOM for each flush, on the UTC day on which it ended.
	flushedDir = "flushed/"
)

const (
	oneDay = 24 * time.Hour
	// redeliveryWindow is how long an event can be delivered again without being stored again.
	redeliveryWindow = rowfilter.TombstoneLifetime
	// progressInterval is how often a long import is logged.
	progressInterval = 10 * time.Second
)

// flushRecord is the content of an object in flushingDir or flushedDir, in the format of encoding/gob, with gzip.
type flushRecord struct {
	// Blocks has the receipts of the rows in each block, by its name.
	Blocks map[string]head.Receipts
	// WithoutRows has the receipts of reports and of erased events.
	WithoutRows head.Receipts
}

func (r flushRecord) encode() []byte {
	var content bytes.Buffer
	writer := gzip.NewWriter(&content)
	// Neither the buffer nor these types can cause an error.
	_ = gob.NewEncoder(writer).Encode(r)
	_ = writer.Close()
	return content.Bytes()
}

// receiptLog tells the other heads of a plain table what this head has flushed, and learns what they have. Another
// head is on another server, or on an earlier, a later or a copied volume. Unless noted, its methods need the write
// lock.
type receiptLog struct {
	options *Options
	head    *head.Head
	files   *fileStore
	journal objstore.Journal
	// prefix is the directory of this log in the journal.
	prefix string
	// acquireOwnership is tableConfig.acquireOwnership.
	acquireOwnership func(context.Context) error

	// importedAt is when importRecent last succeeded.
	importedAt time.Time
}

func (l *receiptLog) flushingPrefix() string {
	return fmt.Sprintf("%s%s%d/", l.prefix, flushingDir, l.options.Shard)
}

func (l *receiptLog) flushedPrefix(day time.Time) string {
	return l.prefix + flushedDir + day.UTC().Format(time.DateOnly) + "/"
}

// begin must precede the first block of a flush. If the flush is interrupted, settle then knows what the blocks have.
func (l *receiptLog) begin(ctx context.Context, segment uuid.UUID, record []byte) error {
	if err := l.journal.Put(ctx, l.flushingPrefix()+segment.String(), record); err != nil {
		return fmt.Errorf("write to the journal: %w", err)
	}
	return nil
}

// commit ends a flush all of whose blocks are stored, and removes the segment from the head.
func (l *receiptLog) commit(ctx context.Context, segment uuid.UUID, record []byte) error {
	name, err := l.putFlushed(ctx, segment.String(), record)
	if err != nil {
		return err
	}
	if err := l.head.RemoveSegment(segment); err != nil {
		return err
	}
	// The flush is complete whatever fails here, and the next import or settle does the rest.
	err = errors.Join(l.head.MarkImported(name), l.journal.Delete(ctx, l.flushingPrefix()+segment.String()))
	if err != nil && ctx.Err() == nil {
		l.options.Logger.Warn("failed to tidy up after a flush", zap.Error(err))
	}
	return nil
}

func (l *receiptLog) putFlushed(ctx context.Context, segment string, record []byte) (name string, err error) {
	name = fmt.Sprintf("%s%s-%s", l.flushedPrefix(l.options.Now()), segment, rand.Text()[:8])
	if err := l.journal.Put(ctx, name, record); err != nil {
		return "", fmt.Errorf("write to the journal: %w", err)
	}
	return name, nil
}

// settle ends this shard's interrupted flushes with the blocks that they have stored, except those that will be
// resumed. The head drops the rows of those blocks, if it has them, and so flushes the others under another ID.
func (l *receiptLog) settle(ctx context.Context, isResumed func(segment string) bool) error {
	objects, err := l.journal.List(ctx, l.flushingPrefix())
	if err != nil {
		return err
	}
	for _, object := range objects {
		if isResumed(path.Base(object.Name)) {
			continue
		}
		if err := l.settleFlush(ctx, object.Name); err != nil {
			return fmt.Errorf("settle an interrupted flush: %w", err)
		}
	}
	return nil
}

func (l *receiptLog) settleFlush(ctx context.Context, name string) error {
	if err := l.acquireOwnership(ctx); err != nil {
		return err
	}
	record, err := l.read(ctx, name)
	if err != nil {
		return err
	}
	for _, text := range slices.Sorted(maps.Keys(record.Blocks)) {
		stored, err := l.files.bucket.List(ctx, strings.TrimSuffix(text, objstore.Extension))
		if err != nil {
			return err
		}
		if len(stored) == 0 {
			delete(record.Blocks, text)
		}
	}

	if len(record.Blocks) > 0 || len(record.WithoutRows) > 0 {
		flushedName, err := l.putFlushed(ctx, path.Base(name), record.encode())
		if err != nil {
			return err
		}
		if err := l.importRecord(flushedName, record); err != nil {
			return err
		}
	}
	return l.journal.Delete(ctx, name)
}

// importRecent imports the flushes that can have an event of the head, or an event that is delivered again.
func (l *receiptLog) importRecent(ctx context.Context) error {
	now := l.options.Now()
	if l.importedAt.IsZero() || now.Sub(l.importedAt).Abs() > oneDay {
		since := now.Add(-redeliveryWindow)
		if oldest, exists := l.head.OldestEvent(); exists && oldest.Before(since) {
			since = oldest
		}
		since = since.Add(-oneDay)
		if err := l.importMatching(ctx, l.prefix+flushedDir, l.flushedPrefix(since)); err != nil {
			return err
		}
		l.importedAt = now
		return nil
	}

	// Another server's clock can differ, and an object can appear long after it was named.
	last := l.flushedPrefix(now.Add(table.MaxClockSkew))
	for day := l.importedAt.Add(-table.MaxClockSkew - time.Hour); l.flushedPrefix(day) <= last; day = day.Add(oneDay) {
		if err := l.importMatching(ctx, l.flushedPrefix(day), ""); err != nil {
			return err
		}
	}
	l.importedAt = now
	return nil
}

// importOlder imports what importRecent has left out, which only the count of lost events needs. It needs no lock.
func (l *receiptLog) importOlder(ctx context.Context) error {
	return l.importMatching(ctx, l.prefix+flushedDir, "")
}

// importMatching imports the objects with a prefix from a name on, oldest first.
func (l *receiptLog) importMatching(ctx context.Context, prefix, first string) error {
	objects, err := l.journal.List(ctx, prefix)
	if err != nil {
		return err
	}
	loggedAt := time.Now()
	for i, object := range objects {
		if object.Name < first {
			continue
		}
		if err := l.importObject(ctx, object.Name); err != nil {
			return err
		}
		if time.Since(loggedAt) >= progressInterval {
			loggedAt = time.Now()
			l.options.Logger.Info("reading the journal", zap.Int("objects", i+1), zap.Int("total", len(objects)))
		}
	}
	return nil
}

func (l *receiptLog) importObject(ctx context.Context, name string) error {
	if isImported, err := l.head.IsImported(name); isImported || err != nil {
		return err
	}
	record, err := l.read(ctx, name)
	if err != nil {
		return err
	}
	return l.importRecord(name, record)
}

func (l *receiptLog) importRecord(name string, record flushRecord) error {
	receipts := slices.Concat(append(slices.Collect(maps.Values(record.Blocks)), record.WithoutRows)...)
	dropped, err := l.head.Import(name, receipts)
	if dropped > 0 {
		l.options.Logger.Info("dropped exchanges that were flushed before, as after a crash or a restore",
			zap.Int("exchanges", dropped))
	}
	if err != nil {
		return fmt.Errorf("import %s: %w", name, err)
	}
	return nil
}

// read returns an empty record for an object that has expired meanwhile. A corrupt object is empty too, because it
// must not stop all flushes. Its events then count as missing.
func (l *receiptLog) read(ctx context.Context, name string) (flushRecord, error) {
	content, err := l.journal.Get(ctx, name)
	if errors.Is(err, table.ErrNotFound) {
		return flushRecord{}, nil
	}
	if err != nil {
		return flushRecord{}, err
	}

	var record flushRecord
	reader, err := gzip.NewReader(bytes.NewReader(content))
	if err == nil {
		content, err = io.ReadAll(reader) // The checksum is at the end.
	}
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(content)).Decode(&record)
	}
	if err != nil {
		l.options.Logger.Error("ignoring a corrupt object of the journal", zap.String("name", name), zap.Error(err))
		return flushRecord{}, nil
	}
	return record, nil
}

// expire deletes the flushes whose rows retention has deleted. It needs no lock.
func (l *receiptLog) expire(ctx context.Context, today time.Time) error {
	days := l.options.RetentionDays
	if days == 0 {
		return nil
	}
	cutoff := l.flushedPrefix(today.Add(-max(time.Duration(days)*oneDay, redeliveryWindow) - oneDay))
	if err := deleteBefore(ctx, l.journal, l.prefix+flushedDir, cutoff); err != nil {
		return err
	}
	return l.head.ForgetImported(cutoff)
}

// deleteBefore deletes the objects with a prefix whose names sort before a name.
func deleteBefore(ctx context.Context, journal objstore.Journal, prefix, before string) error {
	objects, err := journal.List(ctx, prefix)
	if err != nil {
		return err
	}
	for _, object := range objects {
		if object.Name >= before {
			break
		}
		if err := journal.Delete(ctx, object.Name); err != nil {
			return fmt.Errorf("delete %s from the journal: %w", object.Name, err)
		}
	}
	return nil
}

// encodeFlushRecord describes a segment that is about to be written as some blocks.
func encodeFlushRecord(rows *head.RowSet, plans []block.Plan) (_ []byte, err error) {
	record := flushRecord{Blocks: make(map[string]head.Receipts, len(plans))}
	for _, plan := range plans {
		if record.Blocks[plan.Name.String()], err = rows.Receipts(plan.Rows); err != nil {
			return nil, err
		}
	}
	if record.WithoutRows, err = rows.ReceiptsWithoutRows(); err != nil {
		return nil, err
	}
	return record.encode(), nil
}
