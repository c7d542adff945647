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
	"slices"
	"testing"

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
	nested := bytes.Repeat([]byte{0x1c}, 32<<20)
	nested = append(binary.LittleEndian.AppendUint32(nested, uint32(len(nested))), magic...)
	if _, isUnreadable := table.AsUnreadable(readEverything(t.Context(), &memoryReader{content: nested})); !isUnreadable {
		t.Error("a footer of nested structs is readable")
	}
}
