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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// LabelSummary says what became of the labels. Each line of the file is in exactly one of Matched, Unmatched,
// MatchedTwice and Replaced.
type LabelSummary struct {
	// Key lists the columns that the labels were joined by.
	Key string
	// Matched labels are in one row, Unmatched labels in none, and MatchedTwice labels in two or more.
	Matched, Unmatched, MatchedTwice int
	// Replaced counts the labels that a later line with the same key and row repeats or corrects.
	Replaced int
	// WithoutRow counts the Unmatched labels whose ID names a whole batch, if the file lacks the column "row".
	WithoutRow int
	// UnlabeledRows counts the rows that no label matched.
	UnlabeledRows int
}

// labelEntry is a line of the file of labels.
type labelEntry struct {
	key         string
	row, record int32
	// matches counts the rows that this label matched, saturating at 2.
	matches    uint8
	namesBatch bool
}

func compareEntries(a, b labelEntry) int {
	return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(a.row, b.row))
}

const changingLabelsURL = "https://github.com/sidenote-dev/sidenote/blob/main/docs/table/export.md#labels-that-change-over-time"

// keySeparator joins the parts of a key. It is invalid UTF-8, so it cannot occur within a part.
const keySeparator = "\xff"

// keyColumn is one of the columns by which labels are matched with rows.
type keyColumn struct {
	// source is the column's index in the labels file.
	source int
	// feature is the feature with the column's name. It is nil if the column holds an ID, such as request_id.
	feature *column
}

// labelJoin finds the label of each row.
type labelJoin struct {
	labels               *Labels
	key                  []keyColumn
	hasID, hasKeyFeature bool
	// columns are the label columns to export, and sources their indexes in the labels file.
	columns []*column
	sources []int
	// entries holds the lines of the labels file, sorted and unique by key and row.
	entries []labelEntry
	summary LabelSummary
}

// newLabelJoin indexes the labels by their key. schema.place must have positioned the features before.
func newLabelJoin(labels *Labels, features []*column) (*labelJoin, error) {
	j := &labelJoin{labels: labels}
	if err := j.assignColumns(features); err != nil {
		return nil, err
	}
	for source, column := range labels.columns {
		isText := slices.ContainsFunc(j.key, func(c keyColumn) bool { return c.source == source && !c.isNumeric() })
		if column.err != nil && !isText {
			return nil, fmt.Errorf("read the labels: %w", column.err)
		}
	}

	j.entries = make([]labelEntry, 0, labels.count())
	for record := range labels.count() {
		key := j.joinKey(func(c keyColumn) string { return c.normalize(labels, record) })
		entry := labelEntry{key: key, record: int32(record)}
		if labels.rows != nil {
			entry.row = labels.rows[record]
		}
		if isEmpty := key == strings.Repeat(keySeparator, len(j.key)-1); isEmpty {
			j.summary.Unmatched++
			continue
		}
		j.entries = append(j.entries, entry)
	}
	slices.SortFunc(j.entries, func(a, b labelEntry) int {
		return cmp.Or(compareEntries(a, b), cmp.Compare(b.record, a.record))
	})
	// Two lines with the same key but different labels are an error if the key consists only of features. If the key
	// includes an ID such as request_id, the later line corrects the earlier one.
	for i := 1; i < len(j.entries) && !j.hasID; i++ {
		earlier, later := j.entries[i], j.entries[i-1]
		if compareEntries(earlier, later) == 0 && !j.haveSameLabels(int(earlier.record), int(later.record)) {
			return nil, fmt.Errorf("labels %d and %d of the file differ, but have the same %s: "+
				"add a feature or an ID that tells them apart, or remove one. If a label changes over time, export without "+
				"--labels, and use the ASOF JOIN in %s", earlier.record+1, later.record+1, j.summary.Key, changingLabelsURL)
		}
	}
	all := len(j.entries)
	j.entries = slices.CompactFunc(j.entries, func(a, b labelEntry) bool { return compareEntries(a, b) == 0 })
	j.summary.Replaced = all - len(j.entries)
	return j, nil
}

// assignColumns divides the header into the key and the labels.
func (j *labelJoin) assignColumns(features []*column) error {
	var names, featureNames []string
	for _, feature := range features {
		featureNames = append(featureNames, feature.fieldName)
	}
	header, err := spreadsheet.Respell(j.labels.header, slices.DeleteFunc(slices.Clone(featureNames),
		func(name string) bool { return !canBeLabel(name) }))
	if err != nil {
		return fmt.Errorf("match the labels with the features: %w", err)
	}
	isLabel := func(name string) bool { return canBeLabel(name) && !slices.Contains(featureNames, name) }
	if !slices.ContainsFunc(header, isLabel) {
		header = j.labels.header // A name that only resembles a feature's is the label.
	}
	for source, name := range header {
		index := slices.IndexFunc(features, func(c *column) bool { return name == c.name || name == c.fieldName })
		switch {
		case slices.Contains(idNames, name):
			j.key, j.hasID = append(j.key, keyColumn{source: source}), true
		case !canBeLabel(name):
			continue
		case index >= 0:
			j.key, j.hasKeyFeature = append(j.key, keyColumn{source: source, feature: features[index]}), true
		default:
			j.addColumn(source)
			continue
		}
		names = append(names, strutil.Preview(name))
	}
	j.summary.Key = strutil.JoinFirst(names, maxListed)
	if len(j.columns) == 0 {
		return fmt.Errorf("the header of the labels has only a key (%s): give the label a name that no feature has",
			j.summary.Key)
	}
	if len(j.key) > 0 {
		return nil
	}

	for _, feature := range features {
		names = append(names, strutil.Preview(feature.fieldName))
	}
	return fmt.Errorf("the header of the labels has no key: name a column request_id, response_id or correlation_id, "+
		"or after a feature (%s)", strutil.JoinFirst(names, maxListed))
}

func (j *labelJoin) haveSameLabels(a, b int) bool {
	return !slices.ContainsFunc(j.sources, func(source int) bool {
		return rows.ParseCell(j.labels.value(a, source)) != rows.ParseCell(j.labels.value(b, source))
	})
}

func (j *labelJoin) addColumn(source int) {
	label := &column{columnKey: columnKey{role: labelRole, name: j.labels.header[source]}}
	for record := range j.labels.count() {
		switch rows.ParseCell(j.labels.value(record, source)).Kind {
		case rows.CellNumber:
			label.numbers++
		case rows.CellCategory:
			label.texts++
		}
	}
	j.columns = append(j.columns, label)
	j.sources = append(j.sources, source)
}

func (j *labelJoin) joinKey(part func(keyColumn) string) string {
	parts := make([]string, 0, 4) // A constant size needs no allocation.
	for _, c := range j.key {
		parts = append(parts, part(c))
	}
	return strings.Join(parts, keySeparator)
}

// normalize makes equal numbers equal strings. A text column only loses a trailing ".0", because the IDs 1.1 and 1.10
// differ, and so do 007 and 7.
func (c keyColumn) normalize(labels *Labels, record int) string {
	if c.isNumeric() {
		return rows.ParseCell(labels.value(record, c.source)).String()
	}
	return trimZeroFraction(labels.field(record, c.source))
}

func (c keyColumn) isNumeric() bool {
	return c.feature != nil && c.feature.kind() == flatparquet.Number
}

// rowKey returns the normalized key of a row whose features are in values.
func (j *labelJoin) rowKey(values []flatparquet.Value, b *batch, requestID string) string {
	return j.joinKey(func(c keyColumn) string {
		switch name := j.labels.header[c.source]; {
		case name == correlationIDName:
			return trimZeroFraction(b.correlationID)
		case name == requestIDName:
			return trimZeroFraction(requestID)
		case name == responseIDName:
			return trimZeroFraction(b.responseID)
		case values[c.feature.position].Kind == flatparquet.Number:
			return rows.NumberCell(values[c.feature.position].Number).String()
		default:
			return trimZeroFraction(strings.TrimSpace(values[c.feature.position].Text))
		}
	})
}

// fillRow adds the labels of a row to its values.
func (j *labelJoin) fillRow(values []flatparquet.Value, b *batch, row int) {
	find := func(requestID string) (index int, isFound bool) {
		wanted := labelEntry{key: j.rowKey(values, b, requestID)}
		if j.labels.rows != nil {
			wanted.row = int32(row)
		}
		return slices.BinarySearchFunc(j.entries, wanted, compareEntries)
	}
	index, isFound := find(cmp.Or(b.clientRequestID, b.requestID))
	if hasBothIDs := b.clientRequestID != "" && b.requestID != ""; hasBothIDs && !isFound {
		index, isFound = find(b.requestID)
	}
	if !isFound {
		j.summary.UnlabeledRows++
		return
	}
	entry := &j.entries[index]
	// Do not apply a label that names a batch but no row. It would probably be wrong for some of the rows.
	if isAmbiguous := !j.hasKeyFeature && j.labels.rows == nil && b.rows > 1; isAmbiguous {
		entry.namesBatch = true
		j.summary.UnlabeledRows++
		return
	}

	entry.matches = min(entry.matches+1, 2)
	for i, label := range j.columns {
		field := j.labels.value(int(entry.record), j.sources[i])
		if label.kind() == flatparquet.Text {
			values[label.position] = optionalText(field)
		} else {
			values[label.position] = label.convert(rows.ParseCell(field))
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
