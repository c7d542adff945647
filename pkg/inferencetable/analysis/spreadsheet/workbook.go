/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
)

// openWorkbook returns the visible sheet that has a key in its header, or else the only one that has a table.
func openWorkbook(file *io.SectionReader, keys []string) (*Sheet, error) {
	sheets, names, err := readWorkbook(file, keys)
	if errors.Is(err, errWorkbookTooLarge) || errors.Is(err, errCellTooLong) {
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
		sheet := sheets[best[0]].Sheet
		for i, name := range sheet.Header {
			if err := CheckCalculated(name); err != nil {
				return nil, fmt.Errorf("line %d, the name of column %d: %w", sheet.HeaderLine, i+1, err)
			}
		}
		return sheet, nil
	default:
		return nil, fmt.Errorf("the sheets %q and %q both have a table: hide or delete all sheets but one",
			names[best[0]], names[best[1]])
	}
}

// workbook is the part that lists the sheets.
type workbook struct {
	Properties struct {
		Is1904 bool `xml:"date1904,attr"`
	} `xml:"workbookPr"`
	Calculation struct {
		IsStale bool `xml:"fullCalcOnLoad,attr"`
	} `xml:"calcPr"`
	Sheets []struct {
		ID    string `xml:"id,attr"`
		Name  string `xml:"name,attr"`
		State string `xml:"state,attr"`
	} `xml:"sheets>sheet"`
}

// readWorkbook returns the visible sheets that are not empty, and their names.
func readWorkbook(file *io.SectionReader, keys []string) (sheets []candidate, names []string, err error) {
	parts, err := openArchive(file)
	if err != nil {
		return nil, nil, err
	}
	_, root, err := parts.readLinks("/")
	if err != nil {
		return nil, nil, err
	}
	var book workbook
	byID, byType, err := parts.readLinks(root["officeDocument"])
	if err := cmp.Or(err, parts.unmarshal(root["officeDocument"], &book)); err != nil {
		return nil, nil, err
	}
	if len(book.Sheets) == 0 {
		return nil, nil, errors.New("it has no sheet")
	}
	reader, err := newCellReader(parts, byType, book)
	if err != nil {
		return nil, nil, err
	}

	for _, sheet := range book.Sheets {
		if sheet.State != "" && sheet.State != "visible" {
			continue
		}
		var rows []Row
		if err := parts.read(byID[sheet.ID], func(part io.Reader) (err error) {
			rows, err = reader.readRows(part)
			return err
		}); err != nil {
			return nil, nil, fmt.Errorf("sheet %.100q: %w", sheet.Name, err)
		}
		all := func(yield func(Row, error) bool) {
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
		}
		if c, err := findHeader(all, 0, keys); err == nil { // Otherwise it is empty.
			sheets, names = append(sheets, c), append(names, sheet.Name)
		}
	}
	return sheets, names, nil
}

// newCellReader reads the styles and the shared strings. A workbook need not have them.
func newCellReader(parts archive, byType map[string]string, book workbook) (*cellReader, error) {
	var styles styleSheet
	if key := cmp.Or(byType["styles"], "/xl/styles.xml"); parts[key] != nil {
		if err := parts.unmarshal(key, &styles); err != nil {
			return nil, err
		}
	}
	reader := &cellReader{formats: newNumberFormats(styles, book.Properties.Is1904), isStale: book.Calculation.IsStale}
	if key := cmp.Or(byType["sharedStrings"], "/xl/sharedstrings.xml"); parts[key] != nil {
		return reader, parts.read(key, reader.readSharedStrings)
	}
	return reader, nil
}
