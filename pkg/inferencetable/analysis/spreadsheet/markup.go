/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"
)

// The library's iterator over rows hides merged cells and formulas, and its other calls take many times a sheet's size
// in memory. So they are looked up in the sheet's XML.

// sheetMarkup returns the XML of the sheet that has this relationship ID in the workbook.
func sheetMarkup(book *excelize.File, id string) ([]byte, error) {
	part := func(name string) []byte {
		stored, _ := book.Pkg.Load(name)
		content, _ := stored.([]byte)
		return content
	}
	var parts struct {
		Relationship []struct {
			ID     string `xml:"Id,attr"`
			Target string `xml:",attr"`
		}
	}
	var index []byte // Its name can have a number.
	for key := range book.Pkg.Range {
		if name, _ := key.(string); path.Dir(name) == "xl/_rels" && strings.HasPrefix(path.Base(name), "workbook") {
			index = part(name)
		}
	}
	if err := xml.Unmarshal(index, &parts); err != nil {
		return nil, err
	}
	for _, relationship := range parts.Relationship {
		if relationship.ID == id {
			if name, isAbsolute := strings.CutPrefix(relationship.Target, "/"); isAbsolute {
				return part(name), nil
			}
			return part(path.Join("xl", relationship.Target)), nil
		}
	}
	return nil, errors.New("a sheet is missing")
}

var errNotCalculated = errors.New("its formula has not been calculated: " +
	"recalculate and save the workbook in a spreadsheet program, or write values")

// checkFormulas fails for a formula without a result, as scripts write them. Some write the result 0 instead, and mark
// the workbook for calculation, which is what isStale means.
func checkFormulas(markup []byte, isStale bool) error {
	if !bytes.Contains(markup, []byte("f>")) {
		return nil
	}
	decoder := xml.NewDecoder(bytes.NewReader(markup))
	for {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		start, isStart := token.(xml.StartElement)
		if !isStart || start.Name.Local != "c" {
			continue
		}
		var cell struct {
			Name    string    `xml:"r,attr"`
			Type    string    `xml:"t,attr"`
			Formula *struct{} `xml:"f"`
			Result  *string   `xml:"v"`
		}
		if err := decoder.DecodeElement(&cell, &start); err != nil {
			return err
		}
		if cell.Formula == nil {
			continue
		}
		if cell.Result == nil || (*cell.Result == "" && cell.Type != "str") || (*cell.Result == "0" && isStale) {
			return fmt.Errorf("cell %.20s: %w", cell.Name, errNotCalculated)
		}
	}
}

var mergedRange = regexp.MustCompile(`mergeCell\s+ref=["'](\w+):(\w+)`)

// fillMergedCells repeats a merged cell in each of the rows that it spans. It fills no further columns, or a title would
// look like a header. It subtracts the memory from freeBytes.
func fillMergedCells(rows []Row, markup []byte, freeBytes *int) error {
	afterRows := markup[bytes.LastIndex(markup, []byte("sheetData>"))+1:]
	for _, match := range mergedRange.FindAllSubmatch(afterRows, -1) {
		column, top, topErr := excelize.CellNameToCoordinates(string(match[1]))
		_, bottom, bottomErr := excelize.CellNameToCoordinates(string(match[2]))
		if err := errors.Join(topErr, bottomErr); err != nil {
			return err
		}
		first, isFound := slices.BinarySearchFunc(rows, top, func(r Row, line int) int { return r.Line - line })
		if !isFound || len(rows[first].Cells) < column {
			continue
		}
		value := rows[first].Cells[column-1]
		for i := first + 1; i < len(rows) && rows[i].Line <= bottom; i++ {
			missing := max(column-len(rows[i].Cells), 0)
			if *freeBytes -= bytesPerCell*(missing+1) + len(value); *freeBytes < 0 {
				return errWorkbookTooLarge
			}
			rows[i].Cells = append(rows[i].Cells, make([]string, missing)...)
			rows[i].Cells[column-1] = value
		}
	}
	return nil
}
