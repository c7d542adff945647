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
	if got, want := dump(packed.String()), notCalculated; !strings.Contains(got, want) {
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
		reader := cellReader{isStale: test.isStale}
		rows, err := reader.readRows(strings.NewReader("<row>" + test.cell + "<c><v>1</v></c></row>"))
		check(t, err)
		if err := CheckResult(rows[0].Cells[0]); (err == nil) != test.isValid {
			t.Errorf("%+v: got the error %v", test, err)
		}
	}
}

// pack returns a workbook with the names that the Open XML SDK gives to its parts. Its style 1 shows a time.
func pack(t *testing.T, properties, sharedStrings, sheet string) string {
	t.Helper()
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for name, content := range map[string]string{
		"_rels/.rels":      `<R><Relationship Type="a/officeDocument" Target="/xl/workbook2.xml"/></R>`,
		"xl/workbook2.xml": `<workbook>` + properties + `<sheets><sheet name="S" r:id="1"/></sheets></workbook>`,
		"xl/_rels/workbook2.xml.rels": `<R><Relationship Id="1" Target="../xl/sheet.xml"/>` +
			`<Relationship Type="a/styles" Target="styles2.xml"/><Relationship Type="a/sharedStrings" Target="texts.xml"/></R>`,
		"xl/styles2.xml": `<styleSheet><cellXfs><xf/><xf numFmtId="22"/></cellXfs></styleSheet>`,
		`xl\Texts.xml`:   `<sst>` + sharedStrings + `</sst>`,
		"xl/sheet.xml":   `<?xml version="1.0"?><worksheet><sheetData>` + sheet + `</sheetData></worksheet>`,
	} {
		part, err := archive.CreateHeader(&zip.FileHeader{Name: name})
		check(t, err)
		_, err = io.WriteString(part, content)
		check(t, err)
	}
	check(t, archive.Close())
	return out.String()
}

func TestCellsAsProgramsWriteThem(t *testing.T) {
	const sharedStrings = `<si/><si><r><t>東</t></r> <r><rPr><b/></rPr><t>京</t></r><rPh><t>とう</t></rPh></si><si><t>b</t></si>`
	for cells, want := range map[string]string{
		`<c t="s"><v>0</v></c><c t="s"><v>1</v></c><c t="s"><v>2</v></c>`:       "|東京|b",
		`<c r="B1"><v>1</v></c><c/><x:c t = 'b'><x:v>0</x:v></x:c><c s="1"/>`:   "|1||FALSE",
		`<c t="inlineStr"><is><t> &lt;&#xA;<![CDATA[&]]><!--x-->a</t></is></c>`: "<\n&a",
		`<c t="str"><f>A1</f><v>_x005F_x0041__xD83D__xDE00_</v></c>`:            "_x0041_😀",
		`<c t="inlineStr" s="1"><v>1</v><is><t>007</t></is></c>`:                "007",
		`<c><v>0.30000000000000004</v></c><c><v>1E-3</v></c>`:                   "0.3|0.001",
		`<c><v>1234567890123450</v></c><c><v>1234567890123456</v></c>`:          "1234567890123450|1.23456789012346E+15",
		`<c s="1"><v>46480.999999</v></c><c s="1"><v>-1</v></c>`:                "2027-04-04 00:00:00|-1",
		`<c s="1"><v>2958465</v></c><c s="1"><v>2958466</v></c>`:                "9999-12-31 00:00:00|2958466",
		`<c t="e" s="1"><v>#N/A</v></c><c s="2"><v>5</v></c>`:                   "#N/A|5",
	} {
		if got := dump(pack(t, "", sharedStrings, "<row>"+cells+"</row>")); got != want {
			t.Errorf("%s: got %q, want %q", cells, got, want)
		}
	}
	got := dump(pack(t, `<workbookPr date1904="1"/>`, "", `<row><c s="1"><v>45018</v></c></row>`))
	if want := "2027-04-03 00:00:00"; got != want {
		t.Errorf("dates from 1904: got %s, want %s", got, want)
	}
}

// Strict Open XML and SheetJS store a date as a text in ISO 8601, where other workbooks have a number.
func TestDateInISO8601IsReadLikeANumber(t *testing.T) {
	formats := numberFormats{layouts: []string{"", time.DateOnly, time.DateTime, time.TimeOnly}}
	for cell, want := range map[string]string{
		`s="1"><v>2027-04-03T00:00:00.000Z`:          "2027-04-03",
		`s="2"><v>2027-04-03T14:05:06Z`:              "2027-04-03 14:05:06",
		`s="2"><v>2027-04-03T14:05:05.9999999999975`: "2027-04-03 14:05:06",
		`s="2"><v>2027-04-03`:                        "2027-04-03 00:00:00",
		`s="3"><v>14:05:05.9999999999975`:            "14:05:06",
		`s="2"><v>14:05:06`:                          "14:05:06",
		`s="2"><v>2027-04-03T14:05:06+02:00`:         "2027-04-03T14:05:06+02:00",
		`s="0"><v>2027-04-03T14:05:06Z`:              "2027-04-03T14:05:06Z",
		`s="1"><v>46480`:                             "2027-04-03",
	} {
		reader := cellReader{formats: formats}
		rows, err := reader.readRows(strings.NewReader(`<row><c t="d" ` + cell + `</v></c></row>`))
		check(t, err)
		if got := rows[0].Cells[0]; got != want {
			t.Errorf("%s: got %s, want %s", cell, got, want)
		}
	}
}

func TestPartMayDeclareAnotherCharset(t *testing.T) {
	var out bytes.Buffer
	writer := zip.NewWriter(&out)
	part, err := writer.Create("book.xml")
	check(t, err)
	const declaration = `<?xml version="1.0" encoding="ISO-8859-1"?>`
	_, err = io.WriteString(part, declaration+`<w><sheets><sheet name="K`+"\xf6"+`ln"/></sheets></w>`)
	check(t, err, writer.Close())
	parts, err := openArchive(io.NewSectionReader(bytes.NewReader(out.Bytes()), 0, int64(out.Len())))
	var book workbook
	check(t, err, parts.unmarshal("/book.xml", &book))
	if got := book.Sheets[0].Name; got != "Köln" {
		t.Errorf("got the sheet %q, want Köln", got)
	}
}

func TestOpenDocumentIsNotCalledDamaged(t *testing.T) {
	for mediaType, want := range map[string]string{
		"application/vnd.oasis.opendocument.spreadsheet": ".ods: save it as .xlsx or CSV",
		"application/epub+zip":                           "no Excel workbook",
	} {
		var out bytes.Buffer
		archive := zip.NewWriter(&out)
		part, err := archive.CreateHeader(&zip.FileHeader{Name: "mimetype", Method: zip.Store})
		check(t, err)
		_, err = part.Write([]byte(mediaType))
		check(t, err, archive.Close())
		if got := dump(out.String()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", mediaType, got, want)
		}
	}
}

func TestDamagedSheetIsRefused(t *testing.T) {
	const first = `<row r="2"><c><v>12345</v></c></row>`
	for _, rest := range []string{
		`<row><c t="s"><v>0</v></c></row>`, `<row><c><v>&what;</v></c></row>`, "<row><c><v>\xe4</v></c></row>",
		`<row><c r="XFE3"/></row>`, `<row><c r="ZZZZZZZZZZZZZZ3"><v>1</v></c></row>`, `<row r="x"/>`, `<row>`, `<row r="`, first,
	} {
		if got := dump(pack(t, "", "", first+rest)); !strings.Contains(got, "damaged") {
			t.Errorf("%s: got %s", rest, got)
		}
	}
	if got := dump(strings.Replace(pack(t, "", "", first), "12345", "12346", 1)); !strings.Contains(got, "checksum") {
		t.Errorf("a changed byte: got %s", got)
	}
}

func TestRepeatedTextCountsTowardsTheLimit(t *testing.T) {
	const cellBytes = 1 << 20
	text := "<si><t>" + strings.Repeat("a", cellBytes-bytesPerCell) + "</t></si>"
	for rows, want := range map[int]error{maxUnpackedBytes/cellBytes - 1: nil, maxUnpackedBytes / cellBytes: errWorkbookTooLarge} {
		_, err := open(pack(t, "", text, strings.Repeat(`<row><c t="s"><v>0</v></c></row>`, rows)), "id")
		if !errors.Is(err, want) {
			t.Errorf("%d rows: got the error %v, want %v", rows, err, want)
		}
	}
}
