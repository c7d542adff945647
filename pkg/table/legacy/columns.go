/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/parquet-go/parquet-go"
)

var schema = parquet.SchemaOf(Exchange{})

// maxRows bounds the rows of a group: a search takes some bytes for each.
const maxRows = 4 << 20

// maxOpened bounds the files whose footers are remembered.
const maxOpened = 1000

// opened are files whose footers were read.
type opened struct {
	mu    sync.Mutex
	files map[string]*openedFile
}

type openedFile struct {
	*parquet.File
	version string
	// oldest and newest are the times of its exchanges.
	oldest, newest Micros
	// names are those of the attributes in the file, once somebody needs them.
	reading sync.Once
	names   []string
	// sums are those of its exchanges by their names.
	summing sync.Mutex
	sums    map[string]sum
}

// checkFooter refuses a footer that is longer than its file. parquet-go 0.32 allocates that length before it reads.
func checkFooter(content io.ReaderAt, size int64) error {
	var length [4]byte // The magic number comes after it.
	if size >= 8 {
		if _, err := content.ReadAt(length[:], size-8); err != nil {
			return err
		}
	}
	if int64(binary.LittleEndian.Uint32(length[:])) > size {
		return errors.New("truncated or invalid Parquet file: restore or delete it")
	}
	return nil
}

// open returns a file, which may be anybody's. Its footer is read once for each version.
func (t *Table) open(ctx context.Context, file File) (opened *openedFile, err error) {
	err = reading(file, func() (err error) {
		opened, err = t.openTable(ctx, file)
		return err
	})
	return opened, err
}

func (t *Table) openTable(ctx context.Context, file File) (*openedFile, error) {
	t.opened.mu.Lock()
	known := t.opened.files[file.Name]
	t.opened.mu.Unlock()
	if known != nil && known.version == file.Version {
		return known, nil
	}
	content, size, err := t.Files.Open(ctx, file.Name)
	if err != nil {
		return nil, err
	}
	if err := checkFooter(content, size); err != nil {
		return nil, err
	}
	opening := &openedFile{version: file.Version, oldest: lastTime}
	if opening.File, err = parquet.OpenFile(content, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true)); err != nil {
		return nil, err
	}
	if err := isTable(opening.File); err != nil {
		return nil, err
	}
	column, left := columnOf(opening.File, "time"), 8*size
	for _, rows := range opening.RowGroups() {
		if rows.NumRows() < 0 || rows.NumRows() > min(left, maxRows) {
			return nil, errors.New("corrupt file: implausible row count")
		}
		left -= rows.NumRows()
		if oldest, newest, known := rows.ColumnChunks()[column].(*parquet.FileColumnChunk).Bounds(); known {
			opening.oldest, opening.newest = min(opening.oldest, Micros(oldest.Int64())), max(opening.newest, Micros(newest.Int64()))
		} else {
			opening.oldest, opening.newest = 0, lastTime
		}
	}
	t.opened.mu.Lock()
	defer t.opened.mu.Unlock()
	if t.opened.files == nil || len(t.opened.files) >= maxOpened {
		t.opened.files = make(map[string]*openedFile)
	}
	t.opened.files[file.Name] = opening
	return opening, nil
}

// isTable returns an error for a file that is no table's: somebody else may have put it there. It may lack columns, if it
// is older than they are.
func isTable(file *parquet.File) error {
	for _, path := range schema.Columns() {
		ours, _ := schema.Lookup(path...)
		its, found := file.Schema().Lookup(path...)
		switch {
		case !found && path[0] == "time":
			return errors.New("not an inference table file: missing column time")
		case found && (its.Node.Type().Kind() != ours.Node.Type().Kind() || its.MaxRepetitionLevel != ours.MaxRepetitionLevel || its.MaxDefinitionLevel != ours.MaxDefinitionLevel):
			return fmt.Errorf("not an inference table file: column %s has the wrong type", strings.Join(path, "."))
		}
	}
	return nil
}

// reading reads a file. Whatever is wrong with its content is Unreadable: parquet-go may panic then, too. It is no fault
// of the file if nobody waits any more, if the bucket doesn't answer, or if the file was deleted meanwhile.
func reading(file File, read func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &Unreadable{file.Name, errDamaged}
		}
	}()
	err = read()
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrAway) || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return &Unreadable{file.Name, err}
}

// forget closes a file that was written again or deleted, when nobody reads it any more.
func (o *opened) forget(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.files, name)
}

// columnOf returns the place of a column, or -1.
func columnOf(file *parquet.File, path ...string) int {
	if column, found := file.Schema().Lookup(path...); found {
		return int(column.ColumnIndex)
	}
	return -1
}

// inFile gives the exchanges of a file that a filter chooses, in its order.
func (t *Table) inFile(ctx context.Context, file File, f Filter) exchanges {
	return func(yield func(*Exchange, error) bool) {
		opened, err := t.open(ctx, file)
		if err != nil {
			yield(nil, err)
			return
		}
		without := f.without()
		// Whoever reads on needs many rows, and each time their pages are read whole. A page of the list needs few.
		atOnce, most := 100, rowsAtOnce(opened.File, without)
		groups := slices.Clone(opened.RowGroups())
		if !f.OldestFirst {
			slices.Reverse(groups)
		}
		for _, group := range groups {
			var found []int64 // The last row comes first.
			err := reading(file, func() (err error) {
				found, err = search(opened.File, group, &f)
				return errors.Join(err, ctx.Err())
			})
			for len(found) > 0 && err == nil {
				n := min(len(found), atOnce, most)
				atOnce *= 2
				next, left := found[:n], found[n:]
				if f.OldestFirst {
					left, next = found[:len(found)-n], found[len(found)-n:]
				}
				var some []*Exchange
				err = reading(file, func() (err error) {
					some, err = fetch(opened.File, group, next, without)
					return errors.Join(err, ctx.Err())
				})
				if found = left; f.OldestFirst {
					slices.Reverse(some)
				}
				for _, x := range some {
					if !yield(x, nil) {
						return
					}
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// rowsAtOnce is how many rows of a file are read at a time, without some columns: some megabytes.
func rowsAtOnce(file *parquet.File, without []string) int {
	const most, bytes = 10_000, 8 << 20
	size := int64(1)
	for _, group := range file.Metadata().RowGroups {
		for _, column := range group.Columns {
			if !slices.Contains(without, column.MetaData.PathInSchema[0]) {
				size += column.MetaData.TotalUncompressedSize
			}
		}
	}
	return int(min(max(bytes*file.NumRows()/size, 1), most))
}

// fetch returns rows of a group, which are in descending order, without some columns. It reads each page once.
func fetch(file *parquet.File, group parquet.RowGroup, rows []int64, without []string) (found []*Exchange, err error) {
	built := make([]parquet.Row, len(rows))
	for i := range built {
		built[i] = make(parquet.Row, 0, len(schema.Columns())+4) // A few attributes have room, too.
	}
	for to, path := range schema.Columns() {
		from := columnOf(file, path...)
		if from < 0 || slices.Contains(without, path[0]) || isNull(group.ColumnChunks()[from]) {
			// A file may be older than a column.
			for i := range built {
				built[i] = append(built[i], parquet.NullValue().Level(0, 0, to))
			}
			continue
		}
		if err := readColumn(group.ColumnChunks()[from], rows, func(i int, value parquet.Value) {
			built[i] = append(built[i], value.Clone().Level(value.RepetitionLevel(), value.DefinitionLevel(), to))
		}); err != nil {
			return nil, err
		}
	}
	for _, row := range built {
		x := new(Exchange)
		if err := schema.Reconstruct(x, row); err != nil {
			return nil, err
		}
		x.clean()
		found = append(found, x)
	}
	return found, nil
}

var (
	bodyColumns = []string{"request", "request_binary", "response", "response_binary", "search_text"}
	textColumns = append([]string{"input", "output", "context", "reasoning"}, bodyColumns...)
)

// without returns the columns that the filter leaves out.
func (f *Filter) without() []string {
	switch {
	case f.heads:
		return textColumns
	case f.WithoutBodies:
		return bodyColumns
	}
	return nil
}

// isNull reports whether a column has no value at all. Most columns of a model that speaks no language have none.
func isNull(column parquet.ColumnChunk) bool {
	chunk, isFile := column.(*parquet.FileColumnChunk)
	return isFile && chunk.NullCount() == chunk.NumValues()
}

// readColumn gives the values of some rows of a column, which are in descending order.
func readColumn(column parquet.ColumnChunk, rows []int64, use func(i int, value parquet.Value)) error {
	// Without the index, SeekToRow reads every page before the row. Small columns have none.
	if _, err := column.OffsetIndex(); err != nil && !errors.Is(err, parquet.ErrMissingOffsetIndex) {
		return err
	}
	pages := column.Pages()
	defer pages.Close()
	var page parquet.Page
	defer func() { parquet.Release(page) }()
	for i := len(rows) - 1; i >= 0; {
		parquet.Release(page)
		err := pages.SeekToRow(rows[i])
		if err == nil {
			page, err = pages.ReadPage()
		}
		if err != nil {
			page = nil
			return err
		}
		// The rows from the first to the last one that are in this page.
		first, last := rows[i], i
		for last > 0 && rows[last-1] < first+page.NumRows() {
			last--
		}
		row := first - 1
		for values := page.Slice(0, rows[last]-first+1).Values(); err == nil; {
			var some [256]parquet.Value
			var n int
			n, err = values.ReadValues(some[:])
			for _, value := range some[:n] {
				if value.RepetitionLevel() == 0 {
					row++
				}
				for i > last && rows[i] < row {
					i--
				}
				if rows[i] == row {
					use(i, value)
				}
			}
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		i = last - 1
	}
	return nil
}
