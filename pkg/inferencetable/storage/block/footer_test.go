/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestOutlineAgreesWithTheDecodedFooter(t *testing.T) {
	content := appendRows(t, randomRows(newRandom(1), 100), 20<<10)
	b, _ := openBytes(t, content)
	groups := openParquet(t, content).Metadata().RowGroups
	if len(b.rowGroups) != len(groups) || len(groups) < 2 {
		t.Fatalf("got %d row groups, want %d and at least two", len(b.rowGroups), len(groups))
	}
	for i, group := range b.rowGroups {
		for column, leaves := range b.schema.layout {
			for _, leaf := range leaves {
				outline, want := &group.chunks[leaf], groups[i].Columns[leaf].MetaData
				offset := cmp.Or(want.DictionaryPageOffset, want.DataPageOffset)
				if !slices.Equal(
					[]int64{outline.offset, outline.storedBytes, outline.numValues, outline.numNulls, group.rawBytes},
					[]int64{offset, want.TotalCompressedSize, want.NumValues, want.Statistics.NullCount, groups[i].TotalByteSize},
				) {
					t.Errorf("%s: got the outline %+v, want that of %+v", column.Name, outline, want)
				}
				decoded, err := b.openChunk(group, column, leaf)
				check(t, err)
				if !reflect.DeepEqual(*decoded.metadata, want) {
					t.Errorf("%s: got %+v, want %+v", column.Name, decoded.metadata, want)
				}
			}
		}
	}
}

func TestDamagedFooterNeverPanics(t *testing.T) {
	valid := writeRows(t, rowset.Rows{fullRow()})
	length := int(binary.LittleEndian.Uint32(valid[len(valid)-trailerBytes:])) + trailerBytes
	random := newRandom(1)
	for range 300 {
		content := slices.Clone(valid)
		content[len(content)-1-random.IntN(length)] = byte(random.Uint32())
		err := readEverything(t.Context(), &memoryReader{content: content})
		if _, isUnreadable := table.AsUnreadable(err); err != nil && !isUnreadable {
			t.Errorf("got %v, want an UnreadableError", err)
		}
	}

	// Each byte opens another struct.
	nested := withFooter(nil, bytes.Repeat([]byte{0x1c}, 32<<20))
	if _, isUnreadable := table.AsUnreadable(readEverything(t.Context(), &memoryReader{content: nested})); !isUnreadable {
		t.Error("a footer of nested structs is readable")
	}
}

// withFooter appends an encoded footer to a file, which replaces any footer that the file has.
func withFooter(content, footer []byte) []byte {
	return slices.Concat(content, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte(magic))
}

func encodedFooter(content []byte) []byte {
	end := len(content) - trailerBytes
	return slices.Clone(content[end-int(binary.LittleEndian.Uint32(content[end:])) : end])
}

func TestDamagedFooterTakesLittleMemory(t *testing.T) {
	// structs returns a field with a list of equal structs, and then ends the struct that has the field.
	structs := func(header byte, count int, element []byte) []byte {
		list := binary.AppendUvarint([]byte{header, 0xfc}, uint64(count))
		return slices.Concat(list, bytes.Repeat(element, count), []byte{0})
	}
	const rowGroupsHeader, columnsHeader = 0x49, 0x19
	files := map[string][]byte{
		"empty row groups": withFooter(nil, structs(rowGroupsHeader, 1<<20, []byte{0})),
		"empty chunks":     withFooter(nil, structs(rowGroupsHeader, 20, structs(columnsHeader, 50_000, []byte{0}))),
		"long parent name": editFooter(t, foreignFile(t, []olderRow{{}}), func(footer *format.FileMetaData) {
			const children = 2000
			leaf := footer.Schema[len(footer.Schema)-1]
			footer.Schema[0].NumChildren.V++
			footer.Schema = append(footer.Schema, format.SchemaElement{
				Name: strings.Repeat("a", 50_000), NumChildren: thrift.New[int32](children), RepetitionType: leaf.RepetitionType,
			})
			for i := range children {
				leaf.Name = strconv.Itoa(i)
				footer.Schema = append(footer.Schema, leaf)
			}
		}),
	}
	for name, content := range files {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := readEverything(t.Context(), &memoryReader{content: content})
		runtime.ReadMemStats(&after)
		if _, isUnreadable := table.AsUnreadable(err); !isUnreadable {
			t.Errorf("%s: got %v, want an UnreadableError", name, err)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 16<<20 {
			t.Errorf("%s: a file of %d bytes took %d bytes of memory", name, len(content), allocated)
		}
	}
}

func TestPropertyWithoutKeyIsUnreadable(t *testing.T) {
	content := foreignFile(t, []olderRow{{}}, parquet.KeyValueMetadata(flushesProperty, "list"))
	content[bytes.LastIndex(content, []byte(flushesProperty))-2] ^= 0x20 // This changes the ID of the key's field.
	if _, isUnreadable := table.AsUnreadable(readEverything(t.Context(), &memoryReader{content: content})); !isUnreadable {
		t.Error("a merged block is readable without its list of flushes")
	}
}

// A later version of Parquet can add fields of any type.
func TestUnknownFooterFieldsAreSkipped(t *testing.T) {
	valid := foreignFile(t, []olderRow{{}})
	footer := encodedFooter(valid)
	values := []struct {
		kind    thrift.Type
		encoded string
	}{
		{thrift.TRUE, ""},
		{thrift.I8, "\xff"},
		{thrift.I16, "\xff\x01"},
		{thrift.DOUBLE, "01234567"},
		{thrift.UUID, "0123456789abcdef"},
		{thrift.SET, "\x21\x01\x02"},
		{thrift.MAP, "\x00"},
		{thrift.MAP, "\x02\x81\x01a\x01\x02bc\x02"},
	}
	for _, value := range values {
		const id = 100
		field := append(binary.AppendVarint([]byte{byte(value.kind)}, id), value.encoded...)
		content := withFooter(valid, slices.Insert(slices.Clone(footer), len(footer)-1, field...))
		if err := readEverything(t.Context(), &memoryReader{content: content}); err != nil {
			t.Errorf("%s %q: %v", value.kind, value.encoded, err)
		}
	}
}
