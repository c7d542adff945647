/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
	"uuid"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// These are the journal's directories that record which events each flush has stored.
const (
	// flushingDir contains SHARD/SEGMENT while that segment is being flushed.
	flushingDir = "flushing/"
	// flushedDir contains DAY/SEGMENT-RANDOM for each finished flush. DAY is the UTC day on which the flush ended.
	flushedDir = "flushed/"
)

const (
	oneDay = 24 * time.Hour
	// redeliveryWindow is how long the table recognizes a redelivered event, and lets a late event fill its gap.
	redeliveryWindow = rowfilter.TombstoneLifetime
	// progressInterval is how often a long import is logged.
	progressInterval = 10 * time.Second
)

// flushRecord is the content of an object in flushingDir or flushedDir. The object consists of a line with the
// journalHeader, and of this type in the format of encoding/gob, compressed with gzip.
type flushRecord struct {
	// Blocks maps the name of each block to the receipts of the block's rows.
	Blocks map[string]head.Receipts
	// WithoutRows holds the receipts of the events that leave no row: agents' reports, and erased events.
	WithoutRows head.Receipts
}

func (r flushRecord) encode() []byte {
	var content bytes.Buffer
	header := currentHeader
	if r.WithoutRows.HasMissingRequests() {
		header.FormatVersion = missingRequestsVersion
	}
	// Errors are ignored, because encoding these types into a buffer cannot fail.
	_ = json.NewEncoder(&content).Encode(header)
	writer := gzip.NewWriter(&content)
	_ = gob.NewEncoder(writer).Encode(r)
	_ = writer.Close()
	return content.Bytes()
}

// receiptLog records in the journal which events this head has flushed, and reads the same records (receipts) from
// other servers and from earlier or copied volumes. Unless noted, its methods need the write lock.
type receiptLog struct {
	options *Options
	head    *head.Head
	files   *fileStore
	journal *journal
	// prefix is the directory of this log in the journal.
	prefix string
	// acquireOwnership fails if another table owns the bucket.
	acquireOwnership func(context.Context) error

	// importedAt is when importRecent last succeeded.
	importedAt time.Time
}

func (l *receiptLog) flushingPrefix() string {
	return fmt.Sprintf("%s%s%d/", l.prefix, flushingDir, l.options.Shard)
}

func (l *receiptLog) flushedPrefix(day time.Time) string {
	return l.prefix + flushedDir + formatDay(day) + "/"
}

// begin stores a flush's receipts before its first block, so that crash recovery can tell which rows are stored.
func (l *receiptLog) begin(ctx context.Context, segment uuid.UUID, record []byte) error {
	if err := l.journal.Put(ctx, l.flushingPrefix()+segment.String(), record); err != nil {
		return fmt.Errorf("write to the journal: %w", err)
	}
	return nil
}

// commit marks a flush as finished once all its blocks are stored, and removes the segment from the head.
func (l *receiptLog) commit(ctx context.Context, segment uuid.UUID, record []byte) error {
	name, err := l.putFlushed(ctx, segment.String(), record)
	if err != nil {
		return err
	}
	if err := l.head.RemoveSegment(segment); err != nil {
		return err
	}
	// The flush is already complete. If this cleanup fails, the next import of the journal repeats it.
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

// settle finishes this shard's interrupted flushes, except those that this process will resume. Only the blocks that
// reached the bucket count as flushed. The head drops the rows of those blocks, and later flushes the remaining rows.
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
	invalidate(l.files.bucket)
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

// importRecent imports the flushes that may contain an event which the head holds, or which may still be redelivered.
func (l *receiptLog) importRecent(ctx context.Context) error {
	now := l.options.Now()
	if l.importedAt.IsZero() || now.Sub(l.importedAt).Abs() > oneDay {
		watermark, _ := l.head.FlushWatermark(now)
		// Go back at least to the last import, which after a long outage can precede the redelivery window.
		starts := []time.Time{now.Add(-redeliveryWindow), watermark, cmp.Or(l.importedAt, now)}
		since := slices.MinFunc(starts, time.Time.Compare)
		if err := l.importSince(ctx, since.Add(-oneDay)); err != nil {
			return err
		}
		l.importedAt = now
		return nil
	}

	// The neighboring days are listed too: another server's clock can differ, and a slow upload can end after midnight.
	last := l.flushedPrefix(now.Add(table.MaxClockSkew))
	for day := l.importedAt.Add(-table.MaxClockSkew - time.Hour); l.flushedPrefix(day) <= last; day = day.Add(oneDay) {
		if err := l.importMatching(ctx, l.flushedPrefix(day), ""); err != nil {
			return err
		}
	}
	l.importedAt = now
	return nil
}

// importSince imports the flushes that ended on or after a day. It needs no lock.
func (l *receiptLog) importSince(ctx context.Context, day time.Time) error {
	return l.importMatching(ctx, l.prefix+flushedDir, l.flushedPrefix(day))
}

// importMatching imports the objects with a prefix, oldest first. It skips the names that sort before first.
func (l *receiptLog) importMatching(ctx context.Context, prefix, first string) error {
	objects, err := l.journal.List(ctx, prefix)
	if err != nil {
		return err
	}
	objects = slices.DeleteFunc(objects, func(object objstore.Object) bool { return object.Name < first })
	loggedAt := time.Now()
	for i, object := range objects {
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
	// Queries must see the blocks of the flush before the head drops its copies of their rows.
	l.files.invalidate()
	dropped, err := l.head.Import(name, receipts)
	if dropped > 0 {
		l.options.Logger.Info("dropped exchanges that were flushed before, as after a crash or a restore",
			zap.Int("exchanges", dropped))
	}
	if errors.Is(err, table.ErrInvalid) {
		l.logCorrupt(name, err)
		return l.head.MarkImported(name)
	}
	if err != nil {
		return fmt.Errorf("import %s: %w", name, err)
	}
	return nil
}

// logCorrupt logs a corrupt journal object, which is skipped so that flushes go on. Its events then count as missing.
func (l *receiptLog) logCorrupt(name string, err error) {
	l.options.Logger.Error("ignoring a corrupt object of the journal", zap.String("name", name), zap.Error(err))
}

// read returns a flush's receipts. They are empty if the journal object is corrupt, or was deleted since the listing.
func (l *receiptLog) read(ctx context.Context, name string) (flushRecord, error) {
	content, err := l.journal.Get(ctx, name)
	if errors.Is(err, table.ErrNotFound) {
		return flushRecord{}, nil
	}
	if err != nil {
		return flushRecord{}, err
	}

	var record flushRecord
	_, compressed, _ := bytes.Cut(content, []byte("\n"))
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err == nil {
		content, err = io.ReadAll(reader) // Read to the end, where gzip verifies its checksum.
	}
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(content)).Decode(&record)
	}
	if err != nil {
		l.logCorrupt(name, err)
		return flushRecord{}, nil
	}
	return record, nil
}

// expire deletes the receipts of the rows that retention has deleted. It needs no lock.
func (l *receiptLog) expire(ctx context.Context, today time.Time) error {
	days := l.options.RetentionDays
	if days == 0 {
		return nil
	}
	cutoff := l.flushedPrefix(today.Add(-max(time.Duration(days)*oneDay, redeliveryWindow) - oneDay))
	return l.journal.deleteBefore(ctx, l.prefix+flushedDir, cutoff)
}

// forget removes what the head knows about the events and flushes from before a midnight. It needs no lock.
func (l *receiptLog) forget(cutoff time.Time) error {
	// Keep the flushes of the day before cutoff marked as imported. The server lists that day in the journal at every
	// start, and would otherwise import them again.
	return errors.Join(l.head.ForgetSequences(cutoff), l.head.ForgetImported(l.flushedPrefix(cutoff.Add(-oneDay))))
}

// encodeFlushRecord returns the journal object for a segment that is about to be flushed to the planned blocks.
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
