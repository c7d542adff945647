/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"archive/zip"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"
)

// The limits of a workbook that is read.
const (
	maxPackedBytes   = 128 << 20
	maxUnpackedBytes = 512 << 20
)

// bytesPerCell is the memory of a cell without its text.
const bytesPerCell = 16

var errWorkbookTooLarge = fmt.Errorf("the workbook exceeds %d MiB, or %d MiB unpacked: "+
	"remove the columns that are not needed, or save it as CSV", maxPackedBytes>>20, maxUnpackedBytes>>20)

// openWorkbook returns the visible sheet that has a key in its header, or else the only one that has a table.
func openWorkbook(file *io.SectionReader, keys []string) (*Sheet, error) {
	sheets, names, err := readWorkbook(file, keys)
	if errors.Is(err, errWorkbookTooLarge) || errors.Is(err, errNotCalculated) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("the file is damaged, or is no Excel workbook: save it again as .xlsx or CSV: %w", err)
	}
	rank := func(c candidate) int {
		switch {
		case c.hasKey:
			return 2
		case len(c.Header) > 1: // Notes have one column.
			return 1
		default:
			return 0
		}
	}
	var best []int
	for i, c := range sheets {
		if len(best) == 0 || rank(c) > rank(sheets[best[0]]) {
			best = []int{i}
		} else if rank(c) == rank(sheets[best[0]]) {
			best = append(best, i)
		}
	}
	switch len(best) {
	case 0:
		return nil, ErrEmpty
	case 1:
		return sheets[best[0]].Sheet, nil
	default:
		return nil, fmt.Errorf("the sheets %q and %q both have a table: hide or delete all sheets but one",
			names[best[0]], names[best[1]])
	}
}

// readWorkbook returns the visible sheets that are not empty, and their names.
func readWorkbook(file *io.SectionReader, keys []string) (sheets []candidate, names []string, err error) {
	if err := checkArchive(file); err != nil {
		return nil, nil, err
	}
	// With equal limits, the library writes no temporary file.
	book, err := excelize.OpenReader(io.NewSectionReader(file, 0, file.Size()),
		excelize.Options{UnzipSizeLimit: maxUnpackedBytes, UnzipXMLSizeLimit: maxUnpackedBytes})
	if err != nil {
		return nil, nil, err
	}
	defer book.Close()
	if len(book.GetSheetList()) == 0 {
		return nil, nil, errors.New("it has no sheet")
	}
	if err := resetFormats(book); err != nil {
		return nil, nil, err
	}

	freeBytes := maxUnpackedBytes
	calc := book.WorkBook.CalcPr
	isStale := calc != nil && calc.FullCalcOnLoad != nil && *calc.FullCalcOnLoad
	for _, sheet := range book.WorkBook.Sheets.Sheet {
		name := sheet.Name
		if isVisible, _ := book.GetSheetVisible(name); !isVisible { // Rows reports an invalid name.
			continue
		}
		rows, rowsErr := readSheet(book, name, &freeBytes)
		markup, markupErr := sheetMarkup(book, sheet.ID)
		if err := cmp.Or(rowsErr, markupErr); err != nil {
			return nil, nil, err
		}
		if err := cmp.Or(checkFormulas(markup, isStale), fillMergedCells(rows, markup, &freeBytes)); err != nil {
			return nil, nil, fmt.Errorf("sheet %q: %w", name, err)
		}
		all := func(yield func(Row, error) bool) {
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
		}
		if c, err := findHeader(all, 0, keys); err == nil { // Otherwise it is empty.
			sheets, names = append(sheets, c), append(names, name)
		}
	}
	return sheets, names, nil
}

// checkArchive checks the sizes before anything is unpacked, and then the checksums, which the library ignores.
func checkArchive(file *io.SectionReader) error {
	if file.Size() > maxPackedBytes {
		return errWorkbookTooLarge
	}
	archive, err := zip.NewReader(file, file.Size())
	if err != nil {
		return err
	}
	var total uint64
	for _, part := range archive.File {
		if total += min(part.UncompressedSize64, maxUnpackedBytes+1); total > maxUnpackedBytes {
			return errWorkbookTooLarge
		}
	}
	for _, part := range archive.File {
		content, err := part.Open()
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, content)
		if err = errors.Join(err, content.Close()); err != nil {
			return err
		}
	}
	return nil
}

// readSheet returns the rows that are not empty. It subtracts their memory from freeBytes, because a few bytes of a file
// can repeat a long text, or name a distant column.
func readSheet(book *excelize.File, name string, freeBytes *int) ([]Row, error) {
	reader, err := book.Rows(name)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var rows []Row
	for line := 1; reader.Next(); line++ {
		cells, err := reader.Columns()
		if err != nil {
			return nil, err
		}
		for i, cell := range cells {
			cells[i] = strings.TrimSpace(cell)
			*freeBytes -= bytesPerCell + len(cell)
		}
		if *freeBytes < 0 {
			return nil, errWorkbookTooLarge
		}
		if row := (Row{line, cells}); row.extent() > 0 {
			rows = append(rows, Row{line, slices.Clone(cells[:row.extent()])})
		}
	}
	return rows, reader.Error()
}

// formatLiteral matches the parts of a number format that are no placeholders, such as "days", \h and [Red].
var formatLiteral = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^]]*]`)

// resetFormats makes the library return numbers as they are stored, and dates in ISO 8601, however they are displayed.
// Its raw values would not do, because only the format tells a date from a number.
func resetFormats(book *excelize.File) error {
	if book.Styles == nil || book.Styles.CellXfs == nil {
		return nil
	}
	codes := make(map[int]string)
	if book.Styles.NumFmts != nil {
		for _, format := range book.Styles.NumFmts.NumFmt {
			codes[format.NumFmtID] = strings.ToLower(formatLiteral.ReplaceAllString(format.FormatCode, ""))
		}
	}
	count := len(book.Styles.CellXfs.Xf)
	ids := map[string]*int{"": new(-1)} // The library leaves a value alone if it does not know the format.
	for _, code := range []string{dateFormat, clockFormat, timeFormat} {
		style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &code})
		if err != nil {
			return err
		}
		ids[code] = book.Styles.CellXfs.Xf[style].NumFmtID
	}
	for i := range count {
		if style := &book.Styles.CellXfs.Xf[i]; style.NumFmtID != nil {
			style.NumFmtID = ids[isoFormat(*style.NumFmtID, codes)]
		}
	}
	return nil
}

// The number formats in which cells are read. The library rounds a time to a second.
const (
	dateFormat  = "yyyy-mm-dd"
	clockFormat = "hh:mm:ss"
	timeFormat  = "yyyy-mm-dd hh:mm:ss"
)

// isoFormat returns the replacement for a number format, or "" if it shows no date or time. The built-in formats are
// those of ECMA-376, part 1, section 18.8.30.
func isoFormat(id int, codes map[int]string) string {
	code, isCustom := codes[id]
	hasDate, hasClock := strings.ContainsAny(code, "yd"), strings.ContainsAny(code, "hs")
	if !isCustom {
		isIn := func(first, last int) bool { return first <= id && id <= last }
		hasClock = isIn(18, 22) || isIn(32, 33) || isIn(45, 47)
		hasDate = isIn(14, 17) || id == 22 || isIn(27, 31) || isIn(34, 36) || isIn(50, 58)
	}
	switch {
	case hasDate && hasClock:
		return timeFormat
	case hasDate:
		return dateFormat
	case hasClock:
		return clockFormat
	default:
		return ""
	}
}
