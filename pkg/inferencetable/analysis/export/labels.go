/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// MaxLabelBytes bounds the size of a file of labels, which is held in memory.
const MaxLabelBytes = 256 << 20

// Labels is a spreadsheet of ground truth. Its header names a key, optionally the column row, and the labels.
//
// The key is all columns that are named correlation_id, request_id or response_id, or after a feature. Columns without
// a name, such as the index of a pandas data frame, are ignored.
type Labels struct {
	header  []string
	columns []labelColumn
	// text concatenates all fields of all records. ends holds each field's end offset.
	text string
	ends []uint32
	// rows holds each record's value of the column "row". It is nil if the file lacks that column.
	rows []int32
}

// ReadLabels reads a spreadsheet with a header. An error names the line.
func ReadLabels(in io.Reader) (*Labels, error) {
	return readLabels(in, MaxLabelBytes)
}

func readLabels(in io.Reader, maxBytes int64) (*Labels, error) {
	file, err := spreadsheet.Rereadable(in, maxBytes)
	if errors.Is(err, spreadsheet.ErrTooLarge) {
		return nil, fmt.Errorf("the file is larger than %d MiB: export a shorter period, with only its labels",
			maxBytes>>20)
	}
	if err != nil {
		return nil, err
	}
	sheet, err := spreadsheet.Open(file, idNames...)
	if errors.Is(err, spreadsheet.ErrEmpty) {
		return nil, errNoLabels
	}
	if err != nil {
		return nil, err
	}
	var labels Labels
	if labels.header, err = spreadsheet.Respell(sheet.Header, append([]string{rowName}, idNames...)); err == nil {
		err = checkHeader(labels.header)
	}
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", sheet.HeaderLine, err)
	}
	if labels.columns, err = newLabelColumns(sheet, labels.header); err != nil {
		return nil, err
	}

	var text strings.Builder
	for row, err := range sheet.Rows() {
		if err != nil {
			return nil, err
		}
		for i, cell := range row.Cells {
			if err := spreadsheet.CheckCalculated(cell); err != nil && labels.header[i] != "" {
				return nil, fmt.Errorf("line %d, column %.100q: %w", row.Line, labels.header[i], err)
			}
			labels.columns[i].convert(sheet, cell, labels.count(), row.Line)
		}
		if err := labels.add(row.Cells, &text); err != nil {
			return nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
	}
	if len(labels.ends) == 0 {
		return nil, errNoLabels
	}
	labels.text = text.String()
	return &labels, nil
}

var errNoLabels = errors.New("the file has no labels: it needs a header such as request_id,label, and a line per label")

func (l *Labels) add(record []string, text *strings.Builder) error {
	for i, field := range record {
		text.WriteString(field)
		l.ends = append(l.ends, uint32(text.Len()))
		if l.header[i] != rowName {
			continue
		}
		row, err := strconv.ParseInt(trimZeroFraction(cmp.Or(l.columns[i].plainAt(len(l.rows)), field)), 10, 32)
		if err != nil || row < 0 {
			return errors.New("the column row must be a position in the batch: 0, 1, 2 and so on")
		}
		l.rows = append(l.rows, int32(row))
	}
	return nil
}

func checkHeader(header []string) error {
	if len(header) > rows.MaxColumns {
		return fmt.Errorf("the header has more than %d columns", rows.MaxColumns)
	}
	for i, name := range header {
		if name != "" && slices.Contains(header[:i], name) {
			return fmt.Errorf("the header has the column %q twice", name)
		}
	}
	ids := slices.DeleteFunc(slices.Clone(header), func(name string) bool { return !slices.Contains(idNames, name) })
	others := slices.DeleteFunc(slices.Clone(header), func(name string) bool { return !canBeLabel(name) })
	if len(others) == 0 || len(ids)+len(others) < 2 {
		return errors.New("the header must name a key and a label, separated by a comma, a semicolon or a tab, " +
			"such as request_id,label")
	}
	return nil
}

// idNames are the columns of the table that can be in the key.
var idNames = []string{correlationIDName, requestIDName, responseIDName}

func canBeLabel(name string) bool {
	return name != "" && name != rowName && !slices.Contains(idNames, name)
}

func (l *Labels) count() int {
	return len(l.ends) / len(l.header)
}

// value returns a field in its plain spelling.
func (l *Labels) value(record, column int) string {
	return cmp.Or(l.columns[column].plainAt(record), l.field(record, column))
}

// field returns a field as it is written.
func (l *Labels) field(record, column int) string {
	i := record*len(l.header) + column
	if i == 0 {
		return l.text[:l.ends[0]]
	}
	return l.text[l.ends[i-1]:l.ends[i]]
}

func isInteger(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// trimZeroFraction turns 17.0 into 17. pandas writes integers like that if one of them is missing.
func trimZeroFraction(text string) string {
	whole, fraction, hasPoint := strings.Cut(text, ".")
	if hasPoint && isInteger(whole) && fraction != "" && strings.Trim(fraction, "0") == "" {
		return whole
	}
	return text
}
