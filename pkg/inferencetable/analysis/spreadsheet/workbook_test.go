/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, header []string, rows ...[]any) *bytes.Buffer {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, header)
	check(t, err)
	for _, row := range rows {
		check(t, w.Write(row))
	}
	check(t, w.Close())
	return &out
}

func TestTextsAreWrittenExactly(t *testing.T) {
	longest := strings.Repeat("😀", excelize.TotalCellChars/2) + "a"
	texts := []string{
		"=1+1", "for (i=0;i<n;++i)", "0.10", "1/2", "007", " a\r\n\tb ", "\x1b[0m\x00", "_x0041_x0042_", "_x0041\x01", longest,
	}
	var rows [][]any
	for _, text := range append(texts, longest+"b") {
		rows = append(rows, []any{text})
	}
	book, err := excelize.OpenReader(write(t, []string{"text"}, rows...))
	check(t, err)
	got, err := book.GetRows("Sheet1")
	check(t, err)
	for i, want := range texts {
		if got[1+i][0] != want {
			t.Errorf("got %.50q, want %.50q", got[1+i][0], want)
		}
	}
	if cut := got[len(got)-1][0]; !strings.HasSuffix(cut, "😀"+CutMark) || len(cut) >= len(longest) {
		t.Errorf("got a text of %d bytes that ends in %q, want it cut", len(cut), cut[len(cut)-40:])
	}
	if kind, err := book.GetCellType("Sheet1", "A2"); kind != excelize.CellTypeInlineString {
		t.Errorf("got the type %v and the error %v, want a text", kind, err)
	}
	if panes, err := book.GetPanes("Sheet1"); !panes.Freeze || panes.YSplit != 1 {
		t.Errorf("got %+v and the error %v, want a frozen header", panes, err)
	}
}

func TestTypesSurvive(t *testing.T) {
	for _, clock := range []string{"00:00:00", "14:05:06", "14:06:00", "23:59:59"} {
		at, _ := time.Parse(time.DateTime, "2027-04-03 "+clock)
		got := dump(write(t, []string{"a", "b", "c", "d"}, []any{at, 0.1, nil, true}).String())
		if want := "a|b|c|d/2027-04-03 " + clock + "|0.1||TRUE"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestLimitsOfASheet(t *testing.T) {
	if _, err := NewWriter(io.Discard, make([]string, excelize.MaxColumns+1)); !errors.Is(err, ErrSheetFull) {
		t.Errorf("too many columns: got the error %v", err)
	}
	w, err := NewWriter(io.Discard, make([]string, excelize.MaxColumns))
	check(t, err)
	w.rowCount = excelize.TotalRows - 1
	check(t, w.Write(nil))
	if err := w.Write(nil); !errors.Is(err, ErrSheetFull) {
		t.Errorf("too many rows: got the error %v", err)
	}
}

func TestLargeWorkbookNeedsNoTemporaryFile(t *testing.T) {
	directory := t.TempDir()
	t.Setenv("TMPDIR", directory)
	w, err := NewWriter(io.Discard, []string{"text"})
	check(t, err)
	for range 2 * excelize.StreamChunkSize / 30_000 {
		check(t, w.Write([]any{strings.Repeat("a", 30_000)}))
	}
	if files, err := os.ReadDir(directory); err != nil || len(files) > 0 {
		t.Errorf("got the files %v and the error %v", files, err)
	}
}

func TestWorkbookAsPeopleSaveIt(t *testing.T) {
	book := excelize.NewFile()
	dumpBook := func() string {
		packed, err := book.WriteToBuffer()
		check(t, err)
		return dump(packed.String(), "id")
	}
	_, err := book.NewSheet("Data")
	check(t, err, book.SetCellStr("Sheet1", "A1", "Notes"), book.SetCellStr("Data", "A1", "Title"),
		book.SetSheetRow("Data", "A3", &[]any{"ID", "a", "b", "c", "d", "e"}),
		book.SetSheetRow("Data", "A5", &[]any{" x ", 1234.5678, 0.5, 46480, 46480.5}))
	for cell, style := range map[string]excelize.Style{
		"B5": {CustomNumFmt: new(`[Red]#,##0.0 "days"`)}, "C5": {NumFmt: 9}, "D5": {NumFmt: 14},
		"E5": {CustomNumFmt: new("DD/MM/YY HH:MM")},
	} {
		id, err := book.NewStyle(&style)
		check(t, err, book.SetCellStyle("Data", cell, cell, id))
	}
	const want = "ID|a|b|c|d|e/x|1234.5678|0.5|2027-04-03|2027-04-03 12:00:00|"
	if got := dumpBook(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	_, err = book.NewSheet("Copy")
	check(t, err, book.SetSheetRow("Copy", "A1", &[]any{"id", "a"}))
	if got := dumpBook(); !strings.Contains(got, `"Data" and "Copy" both have a table`) {
		t.Errorf("two tables: got %s", got)
	}
	check(t, book.SetSheetVisible("Copy", false))
	if got := dumpBook(); got != want {
		t.Errorf("hidden sheet: got %s, want %s", got, want)
	}
}

func TestLargeOrDamagedWorkbookIsRefused(t *testing.T) {
	// A part that is shorter than it claims counts as damaged, but only after the check of the size.
	for size, want := range map[uint64]string{maxUnpackedBytes: "damaged", maxUnpackedBytes + 1: "exceeds"} {
		var out bytes.Buffer
		archive := zip.NewWriter(&out)
		_, err := archive.CreateRaw(&zip.FileHeader{Name: sheetPath, UncompressedSize64: size})
		check(t, err, archive.Close())
		if got := dump(out.String()); !strings.Contains(got, want) {
			t.Errorf("%d bytes unpacked: got %s, want %s", size, got, want)
		}
	}
	for size, want := range map[int64]bool{maxPackedBytes: false, maxPackedBytes + 1: true} {
		_, err := Open(io.NewSectionReader(strings.NewReader("PK\x03\x04"), 0, size))
		if errors.Is(err, errWorkbookTooLarge) != want {
			t.Errorf("%d bytes packed: got the error %v", size, err)
		}
	}
}

func TestMergedCellCountsInEachOfItsRows(t *testing.T) {
	book := excelize.NewFile()
	for cell, row := range map[string][]any{
		"A1": {"Title"}, "A2": {"id", "a", "b"}, "A3": {"x", 1, 2}, "A4": {"y"}, "A6": {"z"}, "A7": {"after"},
	} {
		check(t, book.SetSheetRow("Sheet1", cell, &row))
	}
	check(t, book.MergeCell("Sheet1", "A1", "C1"), book.MergeCell("Sheet1", "C3", "C6"))
	packed, err := book.WriteToBuffer()
	check(t, err)
	if got, want := dump(packed.String()), "id|a|b/x|1|2/y||2/z||2/after||"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFormulaNeedsAResult(t *testing.T) {
	book := excelize.NewFile()
	check(t, book.SetCellStr("Sheet1", "A1", "id"), book.SetCellFormula("Sheet1", "A2", "1/2"))
	packed, err := book.WriteToBuffer()
	check(t, err)
	if got, want := dump(packed.String()), `sheet "Sheet1": cell A2: its formula`; !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}

	for _, test := range []struct {
		cell             string
		isStale, isValid bool
	}{
		{`<c><f>1/2</f><v/></c>`, false, false},
		{`<c><f>1/2</f><v>0</v></c>`, true, false},
		{`<c><f>1-1</f><v>0</v></c>`, false, true},
		{`<c t="str"><f>""</f><v></v></c>`, false, true},
		{`<c><f>1/2</f><v>0.5</v></c><c><v>0</v></c><c/>`, true, true},
	} {
		if err := checkFormulas([]byte(test.cell), test.isStale); (err == nil) != test.isValid {
			t.Errorf("%+v: got the error %v", test, err)
		}
	}
}
