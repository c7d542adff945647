/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// foreignFile returns a file that another program wrote.
func foreignFile[Row any](t *testing.T, rows []Row, options ...parquet.WriterOption) []byte {
	t.Helper()
	var file bytes.Buffer
	check(t, parquet.Write(&file, rows, options...))
	return file.Bytes()
}

// olderRow lacks most columns, and has them in another order.
type olderRow struct {
	Metadata map[string]string `parquet:"metadata" parquet-key:",dict" parquet-value:",dict"`
	Unknown  float64           `parquet:"unknown"`
	Service  *string           `parquet:"service,dict"`
	Request  *string           `parquet:"request,plain"`
	Time     int64             `parquet:"time,timestamp(microsecond)"`
}

// readEverything opens a file and reads all that it has.
func readEverything(ctx context.Context, reader *memoryReader) error {
	b, err := openReader(ctx, testFile, reader)
	if err != nil {
		return err
	}
	_, readErr := b.Read(ctx, rowset.AllRows(b), table.AllColumns)
	_, matchErr := b.Match(ctx, table.MetadataColumn, rowset.AllRows(b), func(table.Value) bool { return false })
	_, filterErr := b.ConversationFilter(ctx)
	return errors.Join(readErr, matchErr, filterErr, b.Close())
}

func TestUnreadableFiles(t *testing.T) {
	type noTime struct {
		Service *string `parquet:"service"`
	}
	type textTime struct {
		Time string `parquet:"time"`
	}
	type nanoTime struct {
		Time int64 `parquet:"time,timestamp(nanosecond)"`
	}
	type textMetadata struct {
		Time     int64   `parquet:"time"`
		Metadata *string `parquet:"metadata"`
	}
	type denseRow struct {
		Time int64 `parquet:"time,delta,zstd"`
	}
	withVersion := func(version string) []byte {
		return foreignFile(t, []noTime{{}}, parquet.KeyValueMetadata("sidenote.format_version", version))
	}
	valid := writeRows(t, rowset.Rows{{Request: "secret"}})
	const corrupt = "truncated or corrupt Parquet file: restore or delete it"

	tests := []struct {
		name       string
		content    []byte
		wantReason string
	}{
		{"empty", nil, corrupt},
		{"text", []byte("secret\x01\x00\x00\x00leak"), corrupt},
		{"footer longer than the file", []byte("PAR1 and no more PAR1"), corrupt},
		{"list longer than the footer", []byte("PAR1\x29\xfc\x80\x80\x80\x01\x06\x00\x00\x00PAR1"), corrupt},
		{"truncated", valid[:len(valid)/2], corrupt},
		{"beginning lost", valid[100:], corrupt},
		{"damaged page", bytes.Replace(valid, []byte("secret"), []byte("secreT"), 1), corrupt},
		{"no time", foreignFile(t, []noTime{{}}), "not an inference table file: missing column time"},
		{"time as text", foreignFile(t, []textTime{{"secret"}}), "column time has the wrong type"},
		{"time in nanoseconds", foreignFile(t, []nanoTime{{1}}), "column time has the wrong type"},
		{"metadata as text", foreignFile(t, []textMetadata{{}}), "column metadata has the wrong type"},
		// Each row group alone is plausible.
		{"dense", foreignFile(t, make([]denseRow, 50_000), parquet.MaxRowsPerRowGroup(5000)), "implausible row count"},
		{"newer version", withVersion("2"), "format version 2, but this program reads only up to 1: upgrade Sidenote"},
		{"invalid version", withVersion("secret"), "invalid format version"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			reader := &memoryReader{content: test.content}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := readEverything(t.Context(), reader)
			runtime.ReadMemStats(&after)

			unreadable, isUnreadable := table.AsUnreadable(err)
			if !isUnreadable || unreadable.File != testFile || !strings.HasSuffix(unreadable.Reason, test.wantReason) {
				t.Fatalf("got %v, want an UnreadableError that ends with %q", err, test.wantReason)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 100<<20 {
				t.Errorf("allocated %d MiB", allocated>>20)
			}
			if closes := reader.closes.Load(); closes != 1 {
				t.Errorf("the reader was closed %d times, want once", closes)
			}
		})
	}
}

func TestDamagedDictionaryIsUnreadable(t *testing.T) {
	content := pagedFile(t)
	b, _ := openBytes(t, bytes.Replace(content, []byte("secret"), []byte("secreT"), 1))
	column, last := table.MustColumn("service"), rowset.Selection{b.NumRows() - 1}

	_, matchErr := b.Match(t.Context(), column, last, func(value table.Value) bool { return value.Text == "secret" })
	scanErr := b.Scan(t.Context(), column, last, func(int, table.Value) {})
	for name, err := range map[string]error{"Match": matchErr, "Scan": scanErr} {
		if _, isUnreadable := table.AsUnreadable(err); !isUnreadable {
			t.Errorf("%s: got %v, want an UnreadableError", name, err)
		}
	}
}

func TestPanicOfDecoderIsUnreadable(t *testing.T) {
	b, _ := openBytes(t, writeRows(t, rowset.Rows{}))
	src := &source{ctx: t.Context(), block: b}
	err := src.decode(func() error { panic("secret") })
	if _, isUnreadable := table.AsUnreadable(err); !isUnreadable || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v, want an UnreadableError without the panic's value", err)
	}
}

func TestFilesOfOtherWriters(t *testing.T) {
	random := newRandom(1)
	var foreign []olderRow
	var want rowset.Rows
	for i, x := range randomRows(random, 400) {
		row := olderRow{Time: int64(x.Time), Metadata: x.Metadata}
		x = &table.Exchange{Time: x.Time, Metadata: x.Metadata}
		if i%3 > 0 {
			x.Service = fmt.Sprint("service-", i/4)
			x.Request = randomText(random, 20)
			row.Service = &x.Service
			row.Request = &x.Request
		}
		foreign = append(foreign, row)
		want = append(want, x)
	}

	smallPages := parquet.PageBufferSize(256)
	tests := []struct {
		name       string
		options    []parquet.WriterOption
		hasNoIndex bool
	}{
		{name: "default"},
		{name: "version 1 pages", options: []parquet.WriterOption{smallPages, parquet.DataPageVersion(1)}},
		{name: "abandoned dictionaries", options: []parquet.WriterOption{smallPages, parquet.DictionaryMaxBytes(100)}},
		{
			name:       "no page index",
			options:    []parquet.WriterOption{smallPages, parquet.MaxRowsPerRowGroup(250)},
			hasNoIndex: true,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			content := foreignFile(t, foreign, test.options...)
			if test.hasNoIndex {
				content = editFooter(t, content, func(footer *format.FileMetaData) {
					for _, group := range footer.RowGroups {
						for i := range group.Columns {
							group.Columns[i].OffsetIndexOffset = 0
						}
					}
				})
			}
			b, _ := openBytes(t, content)
			assertAgreement(t, random, b, want)
		})
	}
}

// editFooter returns a file with the same pages and a changed footer.
func editFooter(t *testing.T, content []byte, edit func(*format.FileMetaData)) []byte {
	t.Helper()
	metadata := openParquet(t, content).Metadata()
	edit(metadata)
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), metadata)
	check(t, err)
	return slices.Concat(content, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
}

func TestFooterThatContradictsThePages(t *testing.T) {
	valid := writeRows(t, rowset.Rows{fullRow(), fullRow()})
	edits := map[string]func(*format.RowGroup){
		"more rows":          func(group *format.RowGroup) { group.NumRows++ },
		"fewer rows":         func(group *format.RowGroup) { group.NumRows-- },
		"negative rows":      func(group *format.RowGroup) { group.NumRows = -1 },
		"missing chunk":      func(group *format.RowGroup) { group.Columns = group.Columns[:3] },
		"long offset index":  func(group *format.RowGroup) { group.Columns[0].OffsetIndexLength = 1 << 20 },
		"chunk past the end": func(group *format.RowGroup) { group.Columns[0].MetaData.DataPageOffset = 1 << 40 },
	}
	for name, edit := range edits {
		content := editFooter(t, valid, func(footer *format.FileMetaData) { edit(&footer.RowGroups[0]) })
		err := readEverything(t.Context(), &memoryReader{content: content})
		if _, isUnreadable := table.AsUnreadable(err); !isUnreadable {
			t.Errorf("%s: got %v, want an UnreadableError", name, err)
		}
	}
	check(t, readEverything(t.Context(), &memoryReader{content: editFooter(t, valid, func(*format.FileMetaData) {})}))
}

func TestForeignValuesAreSanitized(t *testing.T) {
	b, _ := openBytes(t, foreignFile(t, []olderRow{{Time: -1, Request: new("a\xffb")}, {Time: 1 << 62}}))
	want := rowset.Rows{{Request: "a\uFFFDb"}, {Time: table.MaxTimestamp}}
	assertRows(t, readAll(t, b), want)

	all := rowset.AllRows(b)
	if got := scanAll(t, b, table.TimeColumn, all); !slices.Equal(got, scanAll(t, want, table.TimeColumn, all)) {
		t.Errorf("Scan got the times %v, which differ from the times of Read", got)
	}
}

func TestErrorsOfTheBucket(t *testing.T) {
	content := writeRows(t, rowset.Rows{{ConversationID: "c", Request: randomText(newRandom(1), 4*tailBytes)}})
	blamesFile := map[error]bool{
		table.ErrUnavailable:     false,
		table.ErrNotFound:        false,
		context.Canceled:         false,
		context.DeadlineExceeded: false,
		fs.ErrPermission:         true,
	}
	for cause, wantUnreadable := range blamesFile {
		failure := fmt.Errorf("get object: %w", cause)
		_, openErr := openReader(t.Context(), testFile, &memoryReader{content: content, err: failure})

		b, reader := openBytes(t, content)
		reader.err = failure
		_, readErr := b.Read(t.Context(), rowset.AllRows(b), table.AllColumns)
		always := func(table.Value) bool { return true }
		_, matchErr := b.Match(t.Context(), table.ConversationIDColumn, rowset.AllRows(b), always)

		for i, err := range []error{openErr, readErr, matchErr} {
			_, isUnreadable := table.AsUnreadable(err)
			if isUnreadable != wantUnreadable || errors.Is(err, cause) == wantUnreadable {
				t.Errorf("%v in call %d: got %v", cause, i, err)
			}
		}

		reader.err = nil
		if rows := readAll(t, b); len(rows) != 1 || rows[0].ConversationID != "c" {
			t.Errorf("%v: the block did not recover", cause)
		}
	}
}

func TestOpenFromBucket(t *testing.T) {
	bucket := objstore.NewDirectory(t.TempDir(), fsync.None{})
	rows := rowset.Rows{{Time: noon, Request: randomText(newRandom(1), 4*tailBytes)}}
	check(t, bucket.Create(t.Context(), testFile, func(output io.Writer) error {
		return Write(t.Context(), output, anyFile, rows, rowset.AllRows(rows))
	}))
	objects, err := bucket.List(t.Context(), MonthPrefix)
	if err != nil || len(objects) != 1 {
		t.Fatalf("got %v, %v, want one object", objects, err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	b, err := Open(ctx, bucket, objects[0])
	cancel()
	check(t, err)
	assertRows(t, readAll(t, b), rows)
	if _, err := b.Read(ctx, rowset.AllRows(b), table.AllColumns); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
	check(t, b.Close())

	check(t, bucket.Delete(t.Context(), objects[0]))
	if _, err := Open(t.Context(), bucket, objects[0]); !errors.Is(err, table.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestFileIsClosedAfterItsLastReader(t *testing.T) {
	rows := rowset.Rows{{Time: noon}}
	b, reader := openBytes(t, writeRows(t, rows))
	expectCloses := func(when string, want int64) {
		t.Helper()
		if got := reader.closes.Load(); got != want {
			t.Fatalf("%s: the file was closed %d times, want %d", when, got, want)
		}
	}

	for range 2 {
		if !b.Acquire() {
			t.Fatal("Acquire failed on an open block")
		}
	}
	check(t, b.Close())
	check(t, b.Close())
	b.Release()
	assertRows(t, readAll(t, b), rows)
	expectCloses("with one reader", 0)

	b.Release()
	expectCloses("without readers", 1)
	if _, err := b.Read(t.Context(), rowset.AllRows(b), table.AllColumns); !errors.Is(err, ErrClosed) || b.Acquire() {
		t.Errorf("got %v, want ErrClosed and no more readers", err)
	}
	check(t, b.Close())
	expectCloses("after another Close", 1)
}

func TestConcurrentReaders(t *testing.T) {
	rows := randomRows(newRandom(1), 200)
	b, reader := openBytes(t, appendRows(t, rows, 40<<10))
	results := make([]rowset.Rows, 4)
	var readers sync.WaitGroup
	for i := range results {
		b.Acquire()
		readers.Go(func() {
			defer b.Release()
			// An error leaves the result empty.
			results[i], _ = b.Read(t.Context(), rowset.AllRows(b), table.AllColumns)
		})
	}
	check(t, b.Close())
	readers.Wait()

	want := readAll(t, rows)
	for _, got := range results {
		assertRows(t, got, want)
	}
	if closes := reader.closes.Load(); closes != 1 {
		t.Errorf("the file was closed %d times, want once", closes)
	}
}
