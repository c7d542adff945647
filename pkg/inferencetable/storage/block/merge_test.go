/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"uuid"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func numberedSegment(number int) uuid.UUID {
	return uuid.MustParse(fmt.Sprintf("%08d-0000-7000-8000-000000000000", number))
}

// segmentName returns the name of a block with the rows of some segments, in ascending order.
func segmentName(t *testing.T, namespace string, numbers ...int) Name {
	var merged string
	if len(numbers) > 1 {
		merged = fmt.Sprintf("m%04d.", len(numbers))
	}
	return mustParseName(t, fmt.Sprintf("month=2026-12/%s.%s21T120000-21T120000.%s.parquet",
		namespace, merged, numberedSegment(slices.Max(numbers))))
}

func openNamed(t *testing.T, name Name, reader objstore.Reader) *Block {
	t.Helper()
	b, err := openReader(t.Context(), name.String(), reader)
	check(t, err)
	t.Cleanup(func() { check(t, b.Close()) })
	return b
}

func flushedBlock(t *testing.T, number int, rows rowset.Rows) *Block {
	return openNamed(t, segmentName(t, "models", number), &memoryReader{content: writeRows(t, rows)})
}

func mergeBlocks(t *testing.T, inputs ...*Block) *Block {
	t.Helper()
	merge, err := NewMerge(inputs)
	check(t, err)
	var file bytes.Buffer
	check(t, merge.Write(t.Context(), &file, anyFile))
	return openNamed(t, merge.Name(), &memoryReader{content: file.Bytes()})
}

func TestMergeKeepsEveryValue(t *testing.T) {
	rows := randomRows(newRandom(1), 90)
	first := mergeBlocks(t, flushedBlock(t, 3, rows[:30]), flushedBlock(t, 1, rows[30:60]))
	merged := mergeBlocks(t, first, flushedBlock(t, 2, rows[60:]))

	assertRows(t, readAll(t, merged), readAll(t, flushedBlock(t, 1, rows)))
	flushes, err := merged.FlushIDs()
	check(t, err)
	want := []FlushID{{numberedSegment(1), 21}, {numberedSegment(2), 21}, {numberedSegment(3), 21}}
	if diff := cmp.Diff(want, flushes); diff != "" {
		t.Errorf("flushes (-want +got):\n%s", diff)
	}
}

// One segment can have rows of three days. If the middle one is too large for a merge, its rows must stay visible.
func TestMergeAcrossDaysSupersedesOnlyItsInputs(t *testing.T) {
	var names []Name
	var blocks []*Block
	for days := range table.Timestamp(3) {
		x := &table.Exchange{Time: noon + days*day}
		names = append(names, nameOf(x, ""))
		blocks = append(blocks, openNamed(t, names[days], &memoryReader{content: writeRows(t, rowset.Rows{x})}))
	}
	merged := mergeBlocks(t, blocks[0], blocks[2])

	superseded, err := Superseded(append(names, mustParseName(t, merged.name)), func(int) ([]FlushID, error) {
		return merged.FlushIDs()
	})
	check(t, err)
	if len(superseded) != 2 || superseded[names[1]] {
		t.Errorf("got %v, want the first and the last day", superseded)
	}
}

func TestMergeKeepsConversationsTogether(t *testing.T) {
	turn := func(conversation string, microseconds table.Timestamp) *table.Exchange {
		return &table.Exchange{Time: noon + microseconds, ConversationID: conversation}
	}
	merged := mergeBlocks(t,
		flushedBlock(t, 1, rowset.Rows{turn("a", 1), turn("b", 2)}),
		flushedBlock(t, 2, rowset.Rows{turn("b", 4)}),
		flushedBlock(t, 3, rowset.Rows{turn("a", 3), turn("a", 5)}))

	var got []string
	for _, x := range readAll(t, merged) {
		got = append(got, fmt.Sprint(x.ConversationID, int64(x.Time-noon)))
	}
	if diff := cmp.Diff([]string{"a1", "a3", "a5", "b2", "b4"}, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func TestMergedNameWithoutItsFooterIsUnreadable(t *testing.T) {
	renamed := openNamed(t, segmentName(t, "models", 1, 2), &memoryReader{content: writeRows(t, rowset.Rows{{Time: noon}})})
	_, err := NewMerge([]*Block{renamed, flushedBlock(t, 3, nil)})
	if _, isUnreadable := table.AsUnreadable(err); !isUnreadable {
		t.Errorf("got error %v, want an unreadable file", err)
	}
}

func TestHasUnknownColumns(t *testing.T) {
	own, _ := openBytes(t, writeRows(t, rowset.Rows{{Time: noon}}))
	other, _ := openBytes(t, foreignFile(t, []olderRow{{Time: int64(noon)}}))
	if own.HasUnknownColumns() || !other.HasUnknownColumns() {
		t.Errorf("got %t for our file and %t for one with a further column", own.HasUnknownColumns(), other.HasUnknownColumns())
	}
}

func TestSuperseded(t *testing.T) {
	for name, test := range map[string]struct {
		// files have the numbers of their segments. One with a negative number is unreadable.
		files [][]int
		// otherTeam has further files.
		otherTeam [][]int
		want      []int
		wantReads int
	}{
		"no merge":                 {files: [][]int{{1}, {2}}},
		"a later flush":            {files: [][]int{{1, 2}, {3}}},
		"inputs":                   {files: [][]int{{1}, {2}, {1, 2}}, want: []int{0, 1}, wantReads: 1},
		"a file between inputs":    {files: [][]int{{2}, {1, 3}}, wantReads: 1},
		"a merged input":           {files: [][]int{{1}, {1, 2}, {1, 2, 3}}, want: []int{0, 1}, wantReads: 2},
		"a partly overlapping one": {files: [][]int{{1, 3}, {2, 3, 4}}, wantReads: 2},
		"another team":             {files: [][]int{{1}}, otherTeam: [][]int{{1, 2}}},
		"an unreadable merge":      {files: [][]int{{2}, {-1, 2}}, wantReads: 1},
		"an unreadable input":      {files: [][]int{{-1, 2}, {1, 2, 3}}, wantReads: 2},
	} {
		t.Run(name, func(t *testing.T) {
			var names []Name
			for _, numbers := range test.files {
				names = append(names, segmentName(t, "models", numbers...))
			}
			for _, numbers := range test.otherTeam {
				names = append(names, segmentName(t, "other", numbers...))
			}

			reads := 0
			superseded, err := Superseded(names, func(index int) (flushes []FlushID, _ error) {
				reads++
				for _, number := range slices.Concat(test.files, test.otherTeam)[index] {
					if number < 0 {
						return nil, &table.UnreadableError{}
					}
					flushes = append(flushes, FlushID{numberedSegment(number), 21})
				}
				return flushes, nil
			})
			check(t, err)
			var got []int
			for name := range superseded {
				got = append(got, slices.Index(names, name))
			}
			slices.Sort(got)
			if !slices.Equal(got, test.want) || reads != test.wantReads {
				t.Errorf("got files %v after %d reads, want %v after %d", got, reads, test.want, test.wantReads)
			}
		})
	}
}
