/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"
	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
)

// Write writes the files that are due. With all it writes every new row, also of exchanges that still
// wait for an event: for the end, when no more events come.
func (t *Table) Write(ctx context.Context, all bool) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	now := t.Now()
	if now.Before(firstEvents) {
		return fmt.Errorf("implausible system date %s: no files are written until the clock is set", now.Format(time.DateOnly))
	}
	earlier, err := t.look(now)
	if err != nil {
		return err
	}
	before, after := earlier.Add(-t.JoinWithin), t.latest.Load().Add(maxAhead)
	if all {
		before, after = now, now
	}
	if err := errors.Join(t.expire(before, after), t.forget(earlier)); err != nil {
		return err
	}
	files := make(map[string]uint64)
	err = t.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(filesBucket).ForEachBucket(func(name []byte) error {
			files[string(name)] = tx.Bucket(filesBucket).Bucket(name).Sequence()
			return nil
		})
	})
	if len(files) > 0 && err == nil {
		err = t.Claim(ctx)
	}
	if err != nil {
		return err
	}
	for name, bytes := range files {
		finished := bytes >= uint64(t.FileBytes) || now.Sub(endOf(name)) > t.JoinWithin
		last, known := t.written[name]
		if !known {
			last.at = createdAt(name)
		}
		if since := now.Sub(last.at); !all && bytes < uint64(t.FileBytes) && since >= 0 && since < t.FlushInterval {
			continue
		}
		if last.bytes != bytes {
			if writing := t.writeFile(ctx, name); writing != nil {
				err = errors.Join(err, fmt.Errorf("writing %s: %w", name, writing))
				continue
			}
			t.written[name] = written{bytes, now}
		}
		if finished {
			err = errors.Join(err, t.finish(name, bytes))
		}
	}
	// Nothing brings a deleted day back. So the clock has to say for an hour that it is over.
	if t.looks >= looksBeforeTidying && t.tidied != t.first {
		if tidying := t.tidy(ctx, t.first); tidying == nil {
			t.tidied = t.first
		} else if ctx.Err() == nil {
			t.Logger.Error("failed to apply retention; will retry", zap.Error(tidying))
		}
	}
	return err
}

// look reads the clock, and returns the earlier one of the last two readings. A clock may be wrong for a moment, also when a
// machine starts. So one reading ends no wait, and a clock that goes back is believed after an hour.
func (t *Table) look(now time.Time) (earlier time.Time, err error) {
	earlier = t.looked
	if now.Before(earlier) {
		earlier = now
	}
	t.looked = now
	if first := dayPrefix(earlier.AddDate(0, 0, -t.RetentionDays)); first != t.first {
		t.first, t.looks = first, 0
	}
	t.looks++
	if now.After(*t.latest.Load()) || t.looks >= looksBeforeTidying {
		t.latest.Store(&now)
	}
	text, err := now.MarshalBinary()
	if err != nil {
		return earlier, err
	}
	return earlier, t.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(tableBucket).Put(lookedKey, text) })
}

// writeFile writes all rows that there are for a file.
func (t *Table) writeFile(ctx context.Context, name string) error {
	return t.Files.Write(ctx, File{Name: name}, func(to io.Writer) error { return WriteParquet(to, t.rows(name), nil) })
}

// WriteParquet writes exchanges as a Parquet file. They are in the order of their time. Those of a replay have a report, which is
// made after the last of them.
func WriteParquet(to io.Writer, rows iter.Seq2[*Exchange, error], report func() string) error {
	// Statistics and bounds have the least and the greatest value whole: a long conversation would be in a file seven times.
	options := []parquet.WriterOption{parquet.Compression(&zstd.Codec{Level: zstd.SpeedDefault}), parquet.DataPageStatistics(false)}
	for _, path := range schema.Columns() {
		if isLong(path) {
			options = append(options, parquet.SkipPageBounds(path...))
		}
	}
	writer := parquet.NewGenericWriter[Exchange](to, options...)
	// Write(exchanges) would write some of the NULLs as empty texts: parquet-go's issue 154.
	var row parquet.Row
	size := int64(0)
	for x, err := range rows {
		if err != nil {
			return err
		}
		row = schema.Deconstruct(row[:0], x)
		sortMetadata(row, x)
		if _, err := writer.WriteRows([]parquet.Row{row}); err != nil {
			return err
		}
		if size += sizeOf(x); size > 2*DefaultFileBytes { // They are in memory until then.
			if size, err = 0, flush(writer); err != nil {
				return err
			}
		}
	}
	if err := flush(writer); err != nil {
		return err
	}
	if report != nil {
		writer.SetKeyValueMetadata(reportKey, report())
	}
	return writer.Close()
}

// flush writes what there is as a group of rows. Without bounds, parquet-go writes the empty text as the greatest of each page, and
// ClickHouse skips the page.
func flush(writer *parquet.GenericWriter[Exchange]) error {
	err := writer.Flush()
	for column, index := range writer.File().ColumnIndexes() {
		for page, isNull := range index.NullPages {
			if !isNull && isLong(schema.Columns()[column%len(schema.Columns())]) {
				index.MaxValues[page] = greatest
			}
		}
	}
	return err
}

// isLong reports whether a column has texts of its own in each row. A column with texts that come again has a dictionary.
func isLong(path []string) bool {
	column, _ := schema.Lookup(path...)
	return column.Node.Type().Kind() == parquet.ByteArray && column.Node.Encoding() != &parquet.RLEDictionary
}

// greatest is above every text.
var greatest = bytes.Repeat([]byte{0xFF}, parquet.DefaultColumnIndexSizeLimit)

// sortMetadata sorts the entries of a row's metadata. Readers compare maps as lists, and find equal ones by that.
func sortMetadata(row parquet.Row, x *Exchange) {
	names := slices.Sorted(maps.Keys(x.Metadata))
	row.Range(func(column int, values []parquet.Value) bool {
		if path := schema.Columns()[column]; path[0] == "metadata" {
			for i, text := range names {
				if path[2] == "value" {
					text = x.Metadata[text]
				}
				values[i] = parquet.ValueOf(text).Level(values[i].RepetitionLevel(), values[i].DefinitionLevel(), column)
			}
		}
		return true
	})
}

// Save writes exchanges as a table of their own. They are in the order of their time, and of one service.
func Save(ctx context.Context, files Files, rows iter.Seq2[*Exchange, error]) error {
	_, err := save(ctx, files, func(x *Exchange) File { return File{Name: newName(filePrefix(x, ""))} }, rows, nil)
	return err
}

// save writes exchanges as a file, and reports whether there were any. Without any it writes none.
func save(ctx context.Context, files Files, fileOf func(first *Exchange) File, rows exchanges, report func() string) (some bool, err error) {
	next, stop := iter.Pull2(rows)
	defer stop()
	first, err, found := next()
	if err != nil || !found {
		return found, err
	}
	return true, files.Write(ctx, fileOf(first), func(to io.Writer) error {
		return WriteParquet(to, func(yield func(*Exchange, error) bool) {
			for x, err, more := first, error(nil), true; more && yield(x, err); {
				x, err, more = next()
			}
		}, report)
	})
}

// errFinished says that a file was finished, so its rows are no longer in the store.
var errFinished = errors.New("the file is finished")

// rows gives the rows of a file that isn't finished, in the order of their time. It holds no
// transaction for long: new events would wait.
func (t *Table) rows(name string) exchanges {
	const bytesAtOnce, rowsAtOnce = 1 << 20, 1000
	return func(yield func(*Exchange, error) bool) {
		for next := []byte{}; next != nil; {
			var rows []*Exchange
			var damaged [][]byte
			err := t.db.View(func(tx *bolt.Tx) error {
				b := tx.Bucket(filesBucket).Bucket([]byte(name))
				if b == nil {
					return errFinished
				}
				cursor := b.Cursor()
				key, value := cursor.Seek(next)
				for bytes := 0; key != nil && bytes < bytesAtOnce && len(rows) < rowsAtOnce; key, value = cursor.Next() {
					if x, err := whole(value); err != nil {
						damaged = append(damaged, append([]byte{}, key...))
					} else {
						rows, bytes = append(rows, x), bytes+len(value)
					}
				}
				if next = nil; key != nil {
					next = append([]byte{}, key...)
				}
				return nil
			})
			for _, key := range damaged {
				_, failed := t.setRowAside(name, key)
				err = errors.Join(err, failed)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for _, x := range rows {
				if !yield(x, nil) {
					return
				}
			}
		}
	}
}

// finish deletes the rows of a file from the store, unless more came since it was written.
func (t *Table) finish(name string, bytes uint64) error {
	err := t.db.Update(func(tx *bolt.Tx) error {
		files := tx.Bucket(filesBucket)
		if files.Bucket([]byte(name)).Sequence() != bytes {
			return nil
		}
		return files.DeleteBucket([]byte(name))
	})
	if err == nil {
		delete(t.written, name)
	}
	return err
}

// A file is named day=2026-12-21/NAMESPACE.SERVICE.UUID.parquet, or with Options.TeamBy
// day=2026-12-21/NAMESPACE.SERVICE.TEAM.UUID.parquet. The form of the folder is that of Hive: DuckDB, Spark and Polars read only
// the days that they are asked for.
const dayFormat = "day=2006-01-02/"

// AnyDay is the folder of files that have exchanges of more than one day, because another program put several together.
const AnyDay = "day=any/"

func dayPrefix(t time.Time) string { return t.UTC().Format(dayFormat) }

// filePrefix is how the files of an exchange's day and service begin, and with an attribute those of its team.
func filePrefix(x *Exchange, teamBy string) string {
	prefix := dayPrefix(x.Time.Time()) + fileSafe(x.Namespace) + "." + fileSafe(x.Service) + "."
	if teamBy != "" {
		prefix += teamSafe(x.Metadata[teamBy]) + "."
	}
	return prefix
}

// newName returns the name of a new file. A UUID of version 7 begins with the time, so the newest file is the last.
func newName(prefix string) string { return prefix + uuid.Must(uuid.NewV7()).String() + ".parquet" }

// TeamOf returns the name of the team that a file belongs to, as a catalog permits it for a table: lower-case letters, digits and
// underscores, which are neither first nor last. It is that of the namespace, or of the value of Options.TeamBy.
func TeamOf(file string) string {
	_, name, _ := strings.Cut(file, "/")
	parts := strings.Split(name, ".")
	team := parts[0]
	if len(parts) == 5 {
		team = parts[2]
	}
	return cmp.Or(strings.Trim(strings.ReplaceAll(team, "-", "_"), "_"), noTeam)
}

// noTeam is the name for exchanges without a team.
const noTeam = "without_team"

var (
	plainTeam = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	// takenTeam are plain values that have the name of another one: one with a hash, or noTeam.
	takenTeam = regexp.MustCompile(`(^|-)[0-9a-f]{16}$|^without-team$`)
)

// teamSafe returns the value of an attribute as the name of a file has it. TeamOf makes another name of each value.
func teamSafe(value string) string {
	safe := fileSafe(strings.ToLower(value))
	if value == "" || plainTeam.MatchString(value) && !takenTeam.MatchString(value) {
		return safe
	}
	hash := hashOf(value)
	return safe[:min(len(safe), 40)] + "_" + hex.EncodeToString(hash[:8])
}

// endOf returns the end of a file's day.
func endOf(name string) time.Time {
	start, _ := time.Parse(dayFormat, name[:min(len(dayFormat), len(name))])
	return start.AddDate(0, 0, 1)
}

// createdAt returns when a file got its name.
func createdAt(name string) time.Time {
	parts := strings.Split(name, ".")
	id, err := uuid.Parse(parts[max(len(parts)-2, 0)])
	if err != nil {
		return time.Time{}
	}
	return time.Unix(id.Time().UnixTime())
}

// fileSafe returns a name as the name of a file has it. Those of Kubernetes stay as they are.
func fileSafe(name string) string {
	const most = 63
	safe := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' {
			return r
		}
		return '_'
	}, name)
	return safe[:min(len(safe), most)]
}
