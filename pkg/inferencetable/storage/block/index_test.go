/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// numberedRows returns rows in block order. Each has an ID and a word of its own.
func numberedRows(count int) rowset.Rows {
	rows := make(rowset.Rows, count)
	for i := range rows {
		rows[i] = &table.Exchange{
			Time:          noon + table.Timestamp(i),
			CorrelationID: fmt.Sprintf("%016x", i),
			Request:       fmt.Sprintf(`{"text":"Ticket%dX"}`, i),
		}
	}
	return rows
}

func textLookup(t *testing.T, text string) rowset.Lookup {
	t.Helper()
	search, err := rowfilter.NewSearch(table.Filter{Text: text})
	check(t, err)
	return rowset.Lookup{Terms: search.Terms}
}

func findCandidates(t *testing.T, b *Block, lookup rowset.Lookup) rowset.Selection {
	t.Helper()
	set := b.Indexed()
	rows, err := set.Candidates(t.Context(), rowset.AllRows(set), lookup)
	check(t, err)
	return rows
}

// isRuledOut opens a file for some lookups, and also returns how often that has read.
func isRuledOut(t *testing.T, content []byte, lookups ...rowset.Lookup) (bool, int64) {
	t.Helper()
	reader := &memoryReader{content: content}
	_, err := openReader(t.Context(), testFile, reader, lookups...)
	if !errors.Is(err, ErrRuledOut) {
		check(t, err)
	}
	return err != nil, reader.reads.Load()
}

// findLocator returns the bytes of a file's locator.
func findLocator(content []byte) []byte {
	return content[len(content)-trailerBytes-1-locatorBytes:][:locatorBytes]
}

func TestRuledOutFileCostsOneRead(t *testing.T) {
	rows := numberedRows(100)
	for _, x := range rows {
		x.UserID = "alice"
	}
	rows[7].SessionID = "morning"
	content := writeRows(t, rows)
	where := func(field string, operator table.Operator, value string) table.Filter {
		return table.Filter{Comparisons: []table.Comparison{{Field: field, Operator: operator, Value: value}}}
	}

	for _, test := range []struct {
		filter table.Filter
		want   bool
	}{
		{table.Filter{Text: "zebrafish"}, true},
		{table.Filter{Text: "ticket99x"}, false},
		{table.Filter{Text: "zebrafish"}.With("user_id", "alice"), true},
		{table.Filter{DerivedFrom: []string{"other"}}, true},
		{table.Filter{Where: map[string][]string{"user_id": {"bob", "carol"}}}, true},
		{table.Filter{Where: map[string][]string{"user_id": {"bob", "alice"}}}, false},
		{table.Filter{}.With("session_id", "evening"), true},
		{table.Filter{}.With("session_id", "morning"), false},
		{table.Filter{}.With("derived_from", "other"), true},
		{where("user_id", table.NotEqual, table.AnyValue), true},
		{where("user_id", table.NotEqual, "bob"), false},
		{where("session_id", table.NotEqual, table.AnyValue), false},
		{where("derived_from", table.NotEqual, table.AnyValue), false},
		{where("derived_from", table.GreaterOrEqual, "0"), true},
		{where("session_id", table.GreaterOrEqual, "0"), false},
	} {
		matcher, err := rowfilter.Compile(test.filter)
		check(t, err)
		got, reads := isRuledOut(t, content, matcher.Lookups()...)
		if got != test.want || (got && reads != 1) {
			t.Errorf("%v: got ruled out: %t after %d reads, want %t", test.filter.Values(), got, reads, test.want)
		}
	}
}

func TestIndexFindsAnAddressInAnyCase(t *testing.T) {
	rows := numberedRows(3)
	rows[1].UserID, rows[2].UserID = "Ada@Example.com", "Bob"
	current := writeRows(t, rows)
	// The lists of an earlier release lack the mark, and the address in lower case.
	mark := foldedUsersMark
	foldedUsersMark = nil
	older := writeRows(t, rows)
	foldedUsersMark = mark

	for user, want := range map[string][2]bool{
		"ada@example.com": {false, false}, "ADA@example.com": {false, false}, "eve@example.com": {true, false},
		"Bob": {false, false}, "bob": {true, true},
	} {
		matcher, err := rowfilter.Compile(table.Filter{}.With("user_id", user))
		check(t, err)
		for i, content := range [][]byte{current, older} {
			if got, _ := isRuledOut(t, content, matcher.Lookups()...); got != want[i] {
				t.Errorf("%s in file %d: got ruled out: %t", user, i, got)
			}
		}
	}
}

func TestIndexRulesOutOtherGranules(t *testing.T) {
	rows := numberedRows(2*maxGranuleRows + 10)
	content := writeRows(t, rows)
	b, _ := openBytes(t, content)
	all := rowset.AllRows(rows)
	first, second, third := all[:maxGranuleRows], all[maxGranuleRows:2*maxGranuleRows], all[2*maxGranuleRows:]

	tests := map[string]struct {
		lookup rowset.Lookup
		want   rowset.Selection
	}{
		"absent word":       {textLookup(t, "zebrafish"), nil},
		"common word":       {textLookup(t, "icke"), all},
		"end of a granule":  {textLookup(t, "ticket4095x"), first},
		"next row":          {textLookup(t, "ticket4096x"), second},
		"last row":          {textLookup(t, "ticket8201x"), third},
		"part of an ID":     {textLookup(t, "00001abc"), second},
		"ID":                {rowset.NewIDLookup(rows[4095].CorrelationID), first},
		"ID in a later row": {rowset.NewIDLookup(rows[8192].CorrelationID), third},
		"several IDs":       {rowset.NewIDLookup("other", rows[8192].CorrelationID), third},
		"absent ID":         {rowset.NewIDLookup("other"), nil},
	}
	for name, test := range tests {
		if got := findCandidates(t, b, test.lookup); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %d rows, want %d", name, len(got), len(test.want))
		}
		if got, _ := isRuledOut(t, content, test.lookup); got != (test.want == nil) {
			t.Errorf("%s: got the file ruled out: %t", name, got)
		}
	}
}

func TestIndexChangesNoResult(t *testing.T) {
	random := newRandom(1)
	rows := numberedRows(3 * len(table.Columns))
	var filters []table.Filter
	for i, column := range table.Columns {
		// A row that cannot be indexed ends a granule, so no column profits from the words of another.
		rows[3*i].Response = `\u005cu00e9 before_` + column.Name
		key, text := randomText(random, 9), randomText(random, 9)
		column.Set(rows[3*i+1], table.Value{Int: int64(rows[3*i+1].Time), Key: key, Text: text})
		filters = append(filters, table.Filter{Text: key}, table.Filter{Search: text + " ticket"},
			table.Filter{Text: "é before_" + column.Name}, table.Filter{Where: map[string][]string{"id": {text}}},
			table.Filter{Comparisons: []table.Comparison{{Field: "id", Operator: table.NotEqual, Value: text}}})
		if slices.Contains(table.IndexedColumns, column) {
			filters = append(filters, table.Filter{}.With(column.Name, text),
				table.Filter{Comparisons: []table.Comparison{{Field: column.Name, Operator: table.LessOrEqual, Value: text}}},
				table.Filter{Comparisons: []table.Comparison{{Field: column.Name, Operator: table.NotEqual, Value: table.AnyValue}}})
		}
	}
	b, _ := openBytes(t, writeRows(t, rows))

	all := rowset.AllRows(b)
	for _, filter := range filters {
		matcher, err := rowfilter.Compile(filter)
		check(t, err)
		want, err := matcher.Select(t.Context(), b, all)
		check(t, err)
		got, err := matcher.Select(t.Context(), b.Indexed(), all)
		check(t, err)
		if !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", filter.Values(), got, want)
		}
	}
}

func TestRandomTextIsNotIndexed(t *testing.T) {
	random := newRandom(1)
	image := numberedRows(20)
	image[7].Request = randomText(random, 100<<10)
	tensors := numberedRows(20)
	for _, x := range tensors {
		x.Request = randomText(random, 2<<10)
	}

	for name, test := range map[string]struct {
		rows rowset.Rows
		want rowset.Selection
	}{"one row": {image, rowset.Selection{7}}, "all rows": {tensors, rowset.AllRows(tensors)}} {
		content := writeRows(t, test.rows)
		b, _ := openBytes(t, content)
		if got := findCandidates(t, b, textLookup(t, "zebrafish")); !slices.Equal(got, test.want) {
			t.Errorf("%s: got the candidates %v, want %v", name, got, test.want)
		}
		if indexBytes := len(content) - len(appendRows(t, test.rows, maxRowGroupBytes)); indexBytes > 1<<10 {
			t.Errorf("%s: the index has %d bytes", name, indexBytes)
		}
	}
}

func TestRowsAfterAFullIndexAreScanned(t *testing.T) {
	var file bytes.Buffer
	writer := newIndexedWriter(&file, anyFile)
	for i, x := range numberedRows(4) {
		if i == 2 {
			incompressible := make([]byte, maxIndexBytes)
			writer.index.lists[wordList] = [][]byte{incompressible}
			writer.index.granules = []granule{{Words: newSpan(0, incompressible)}}
			writer.index.size = maxIndexBytes
		}
		check(t, writer.Append(x))
	}
	check(t, writer.Close())

	b, _ := openBytes(t, file.Bytes())
	for _, lookup := range []rowset.Lookup{textLookup(t, "zebrafish"), rowset.NewIDLookup("other")} {
		if got := findCandidates(t, b, lookup); !slices.Equal(got, rowset.Selection{2, 3}) {
			t.Errorf("got the candidates %v, want the last two rows", got)
		}
		if got, _ := isRuledOut(t, file.Bytes(), lookup); got {
			t.Error("the file is ruled out")
		}
	}
}

// writeWithLocator returns a file of the rows whose locator has been changed.
func writeWithLocator(t *testing.T, rows rowset.Rows, change func(*locator)) []byte {
	t.Helper()
	content := writeRows(t, rows)
	var at locator
	_, err := binary.Decode(findLocator(content), binary.LittleEndian, &at)
	check(t, err)
	change(&at)
	_, err = binary.Encode(findLocator(content), binary.LittleEndian, at)
	check(t, err)
	return content
}

// A new release of Go can bring a new Unicode, which must not cost the stored files their index.
func TestIndexOfEachReleaseIsUsed(t *testing.T) {
	for name, version := range map[string]uint32{
		"index 3, Unicode 15": 0x40d7ec4f,
		"index 3, Unicode 17": 0x3a17bf2f,
		"index 4, Unicode 15": 0xb2b1e5f2,
		"index 4, Unicode 17": 0xc871b692,
	} {
		content := writeWithLocator(t, numberedRows(10), func(l *locator) { l.Version = version })
		if got, _ := isRuledOut(t, content, textLookup(t, "zebrafish")); !got {
			t.Errorf("%s: the file is not ruled out", name)
		}
	}
}

func TestFileWithoutAUsableIndexIsScanned(t *testing.T) {
	rows := numberedRows(10)
	withLocator := func(change func(*locator)) []byte { return writeWithLocator(t, rows, change) }

	for name, content := range map[string][]byte{
		"no index":        appendRows(t, rows, maxRowGroupBytes),
		"other version":   withLocator(func(l *locator) { l.Version++ }),
		"moved index":     withLocator(func(l *locator) { l.Offset++ }),
		"huge length":     withLocator(func(l *locator) { l.Granules.Length = 1<<32 - 1 }),
		"no granules":     withLocator(func(l *locator) { l.Granules = span{} }),
		"negative offset": withLocator(func(l *locator) { l.Offset = -1 << 40 }),
	} {
		if got, _ := isRuledOut(t, content, textLookup(t, "zebrafish")); got {
			t.Errorf("%s: the file is ruled out", name)
		}
		b, _ := openBytes(t, content)
		if got := findCandidates(t, b, textLookup(t, "zebrafish")); len(got) != len(rows) {
			t.Errorf("%s: got the candidates %v, want all rows", name, got)
		}
	}
}

func TestCorruptIndexRulesOutNoMatch(t *testing.T) {
	rows := numberedRows(3)
	b, _ := openBytes(t, writeRows(t, rows))
	reader := newIndexReader(&source{ctx: t.Context(), block: b})
	if len(reader.granules) == 0 || int64(len(b.tail)) != b.size {
		t.Fatal("want a file that is in memory, and has an index")
	}
	index := b.tail[reader.offset:openParquet(t, b.tail).Metadata().RowGroups[0].Columns[0].ColumnIndexOffset]

	id := rows[1].CorrelationID
	lookups := []rowset.Lookup{textLookup(t, "ticket1x"), textLookup(t, id), rowset.NewIDLookup(id)}
	for i := range index {
		index[i] ^= 1
		for _, lookup := range lookups {
			isHidden, _ := isRuledOut(t, b.tail, lookup)
			if isHidden || !slices.Contains(findCandidates(t, b, lookup), 1) {
				t.Fatalf("a change of byte %d of the index hides a row", i)
			}
		}
		index[i] ^= 1
	}
}

func TestIndexReportsAnUnavailableBucket(t *testing.T) {
	b, reader := openBytes(t, writeRows(t, numberedRows(maxGranuleRows)))
	b.tail = b.tail[len(b.tail)-100:]
	reader.err = table.ErrUnavailable
	_, err := b.Indexed().Candidates(t.Context(), rowset.AllRows(b), rowset.NewIDLookup("other"))
	if !errors.Is(err, table.ErrUnavailable) {
		t.Errorf("got %v, want the bucket's error", err)
	}
}

// An erasure and a merge write such rows again.
func TestFileOfExpiredRowsHasNoIndex(t *testing.T) {
	stored := &table.Exchange{Time: noon, CorrelationID: "a", Request: "question"}
	for _, test := range []struct {
		name      string
		rows      rowset.Rows
		wantIndex bool
	}{
		{"expired", rowset.Rows{stored.WithExpiredBodies()}, false},
		{"expired beside stored", rowset.Rows{stored.WithExpiredBodies(), stored}, true},
		{"never stored", rowset.Rows{table.ShortColumns.Apply(stored)}, true},
	} {
		if hasIndex, _ := isRuledOut(t, writeRows(t, test.rows), rowset.NewIDLookup("other")); hasIndex != test.wantIndex {
			t.Errorf("%s: got an index: %t, want %t", test.name, hasIndex, test.wantIndex)
		}
	}
}
