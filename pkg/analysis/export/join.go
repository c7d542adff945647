/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
)

// LabelSummary says what became of the labels. Each line of the file is in exactly one of Matched, Unmatched,
// MatchedTwice and Replaced.
type LabelSummary struct {
	// Key is the name of the column that the labels were joined by.
	Key string
	// Matched labels are in one row, Unmatched labels in none, and MatchedTwice labels in two or more.
	Matched, Unmatched, MatchedTwice int
	// Replaced labels have the key and row of a later line, which is taken for a correction.
	Replaced int
	// WithoutRow counts the Unmatched labels whose ID names a batch, if the file has no column row.
	WithoutRow int
	// UnlabeledRows counts the rows that no label matched.
	UnlabeledRows int
}

// labelEntry is a line of the file of labels.
type labelEntry struct {
	key         string
	row, record int32
	// matches stops at 2.
	matches    uint8
	namesBatch bool
}

func compareEntries(a, b labelEntry) int {
	return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(a.row, b.row))
}

// labelJoin finds the label of each row.
type labelJoin struct {
	labels *Labels
	// keyFeature is nil if the key is an ID.
	keyFeature *column
	// columns are the labels, and sources their positions in the header.
	columns []*column
	sources []int
	// entries is sorted, and has no two of the same key and row.
	entries []labelEntry
	summary LabelSummary
}

// newLabelJoin needs features that have their place in the file.
func newLabelJoin(labels *Labels, features []*column) (*labelJoin, error) {
	j := &labelJoin{labels: labels}
	keySource, err := j.findKey(features)
	if err != nil {
		return nil, err
	}
	j.summary.Key = labels.header[keySource]
	for source, name := range labels.header {
		if source != keySource && canBeLabel(name) {
			j.addColumn(source)
		}
	}

	j.entries = make([]labelEntry, 0, labels.count())
	for record := range labels.count() {
		entry := labelEntry{key: j.normalizeKey(labels.field(record, keySource)), record: int32(record)}
		if labels.rows != nil {
			entry.row = labels.rows[record]
		}
		if entry.key == "" {
			j.summary.Unmatched++
			continue
		}
		j.entries = append(j.entries, entry)
	}
	slices.SortFunc(j.entries, func(a, b labelEntry) int {
		return cmp.Or(compareEntries(a, b), cmp.Compare(b.record, a.record))
	})
	all := len(j.entries)
	j.entries = slices.CompactFunc(j.entries, func(a, b labelEntry) bool { return compareEntries(a, b) == 0 })
	j.summary.Replaced = all - len(j.entries)
	return j, nil
}

// findKey returns the position of the key in the header.
func (j *labelJoin) findKey(features []*column) (int, error) {
	for _, name := range idNames {
		if source := slices.Index(j.labels.header, name); source >= 0 {
			return source, nil
		}
	}
	for source, name := range j.labels.header {
		for _, feature := range features {
			if canBeLabel(name) && (name == feature.name || name == feature.fieldName) {
				j.keyFeature = feature
				return source, nil
			}
		}
	}

	var names []string
	for _, feature := range features {
		names = append(names, strutil.Preview(feature.fieldName))
	}
	return 0, fmt.Errorf("the header of the labels has no key: name a column request_id, response_id or correlation_id, "+
		"or after a feature (%s)", joinFirst(names, ", "))
}

func (j *labelJoin) addColumn(source int) {
	label := &column{columnKey: columnKey{role: labelRole, name: j.labels.header[source]}}
	for record := range j.labels.count() {
		switch parseField(j.labels.field(record, source)).Kind {
		case rows.CellNumber:
			label.numbers++
		case rows.CellCategory:
			label.texts++
		}
	}
	j.columns = append(j.columns, label)
	j.sources = append(j.sources, source)
}

// normalizeKey makes equal numbers equal strings. Text is only rid of a zero fraction, because the IDs 1.1 and 1.10
// differ, and so do 007 and 7.
func (j *labelJoin) normalizeKey(key string) string {
	if j.keyFeature != nil && j.keyFeature.kind() == flatparquet.Number {
		return parseField(key).String()
	}
	return trimZeroFraction(key)
}

// rowKey returns the normalized key of a row whose features are in values. It is empty if the row has none.
func (j *labelJoin) rowKey(values []flatparquet.Value, b *batch) string {
	if j.keyFeature != nil {
		value := values[j.keyFeature.position]
		if value.Kind == flatparquet.Number {
			return rows.Cell{Kind: rows.CellNumber, Number: value.Number}.String()
		}
		return trimZeroFraction(strings.TrimSpace(value.Text))
	}
	switch j.summary.Key {
	case correlationIDName:
		return trimZeroFraction(b.correlationID)
	case requestIDName:
		return trimZeroFraction(b.requestID)
	default:
		return trimZeroFraction(b.responseID)
	}
}

// fillRow adds the labels of a row to its values.
func (j *labelJoin) fillRow(values []flatparquet.Value, b *batch, row int) {
	wanted := labelEntry{key: j.rowKey(values, b)}
	if j.labels.rows != nil {
		wanted.row = int32(row)
	}
	index, isFound := slices.BinarySearchFunc(j.entries, wanted, compareEntries)
	if !isFound {
		j.summary.UnlabeledRows++
		return
	}
	entry := &j.entries[index]
	// One label for all rows of a batch would most likely be wrong for some, and spoil the accuracy unnoticed.
	if isAmbiguous := j.keyFeature == nil && j.labels.rows == nil && b.rows > 1; isAmbiguous {
		entry.namesBatch = true
		j.summary.UnlabeledRows++
		return
	}

	entry.matches = min(entry.matches+1, 2)
	for i, label := range j.columns {
		field := j.labels.field(int(entry.record), j.sources[i])
		if label.kind() == flatparquet.Text {
			values[label.position] = optionalText(field)
		} else {
			values[label.position] = label.convert(parseField(field))
		}
	}
}

func (j *labelJoin) summarize() *LabelSummary {
	summary := j.summary
	for _, entry := range j.entries {
		switch entry.matches {
		case 0:
			summary.Unmatched++
			if entry.namesBatch {
				summary.WithoutRow++
			}
		case 1:
			summary.Matched++
		default:
			summary.MatchedTwice++
		}
	}
	return &summary
}
