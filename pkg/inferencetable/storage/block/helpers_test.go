/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const testFile = "month=2026-12/test.parquet"

var noon = table.NewTimestamp(time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC))

// memoryReader is an objstore.Reader that counts its use, and fails with err if that is set.
type memoryReader struct {
	content []byte
	err     error

	reads, bytesRead, closes atomic.Int64
}

func (r *memoryReader) ReadAt(buffer []byte, offset int64) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	r.reads.Add(1)
	r.bytesRead.Add(int64(len(buffer)))
	return bytes.NewReader(r.content).ReadAt(buffer, offset)
}

func (r *memoryReader) Size() int64 {
	return int64(len(r.content))
}

func (r *memoryReader) Close() error {
	r.closes.Add(1)
	return nil
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// appendRows returns a file with the rows in their given order.
func appendRows(t testing.TB, rows rowset.Rows, maxGroupBytes int64) []byte {
	t.Helper()
	var file bytes.Buffer
	writer := NewWriter(&file, anyFile)
	writer.maxGroupBytes = maxGroupBytes
	for _, x := range rows {
		check(t, writer.Append(x))
	}
	check(t, writer.Close())
	return file.Bytes()
}

// writeRows returns a file with the rows in block order.
func writeRows(t testing.TB, set rowset.RowSet) []byte {
	t.Helper()
	var file bytes.Buffer
	check(t, Write(t.Context(), &file, anyFile, set, rowset.AllRows(set)))
	return file.Bytes()
}

// readerBucket is a bucket in which every object has the content of reader. It implements only Open and Path.
type readerBucket struct {
	objstore.Bucket
	reader objstore.Reader
}

func (b readerBucket) Open(context.Context, objstore.Object) (objstore.Reader, error) {
	return b.reader, nil
}

func (readerBucket) Path(object objstore.Object) string {
	return object.Name
}

func openReader(ctx context.Context, name string, reader objstore.Reader, lookups ...rowset.Lookup) (*Block, error) {
	return Open(ctx, readerBucket{reader: reader}, objstore.Object{Name: name}, lookups...)
}

func openBytes(t testing.TB, content []byte) (*Block, *memoryReader) {
	t.Helper()
	reader := &memoryReader{content: content}
	b, err := openReader(t.Context(), testFile, reader)
	check(t, err)
	t.Cleanup(func() { check(t, b.Close()) })
	return b, reader
}

func readAll(t testing.TB, set rowset.RowSet) rowset.Rows {
	t.Helper()
	rows, err := set.Read(t.Context(), rowset.AllRows(set), table.AllColumns)
	check(t, err)
	return rows
}

func assertRows(t testing.TB, got, want rowset.Rows) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d rows, want %d", len(got), len(want))
	}
	for i := range want {
		// The projection fills in the defaults.
		if !reflect.DeepEqual(table.AllColumns.Apply(got[i]), table.AllColumns.Apply(want[i])) {
			t.Fatalf("row %d:\ngot  %.2000s\nwant %.2000s", i, fmt.Sprintf("%+v", got[i]), fmt.Sprintf("%+v", want[i]))
		}
	}
}

// anyFile is a kind of file with all columns, so that the tests cover each type.
var anyFile = func() table.FileKind {
	schemas["any"] = newSchema(table.Columns)
	return "any"
}()

// randomRows fills every column. Each is always, often, seldom or never NULL.
func randomRows(random *rand.Rand, count int) rowset.Rows {
	rows := make(rowset.Rows, count)
	for i := range rows {
		rows[i] = new(table.Exchange)
	}
	for _, column := range table.Columns {
		density := []float64{0, 0.02, 0.7, 1}[random.IntN(4)]
		if column.Type == table.TypeTimestamp || column.Type == table.TypeMap {
			density = 0.9
		}
		for _, x := range rows {
			if random.Float64() >= density {
				continue
			}
			column.Set(x, randomValue(random, column))
			for column.Type == table.TypeMap && random.IntN(3) > 0 {
				column.Set(x, randomValue(random, column))
			}
		}
	}
	return rows
}

func randomValue(random *rand.Rand, column *table.Column) table.Value {
	switch column.Type {
	case table.TypeTimestamp:
		return table.Value{Int: int64(noon) + random.Int64N(1e9)}
	case table.TypeInt:
		choices := []int64{0, 1, -1, 200, math.MinInt64, math.MaxInt64, random.Int64N(1000)}
		return table.Value{Int: choices[random.IntN(len(choices))]}
	case table.TypeFloat:
		return table.Value{Int: int64(math.Float64bits(random.NormFloat64()))}
	case table.TypeBool:
		return table.Value{Int: random.Int64N(2)}
	case table.TypeMap:
		return table.Value{Key: strings.Repeat("k", random.IntN(5)), Text: strings.Repeat("v", random.IntN(5))}
	case table.TypeBytes:
		return table.Value{Text: "\xff\x00" + randomText(random, random.IntN(40))}
	default:
		return table.Value{Text: "é" + randomText(random, random.IntN(2)) + strings.Repeat("-", 20*random.IntN(3))}
	}
}

// randomText returns a text that compresses to three quarters at best.
func randomText(random *rand.Rand, length int) string {
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[random.Uint64()%64]
	}
	return string(text)
}

func newRandom(seed uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, 0))
}
