/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Dataset is a fixed reference, such as a training set. Up to MaxRows of its rows are compared. An export of rows is
// recognized by its first columns.
type Dataset struct {
	// Names lists the columns, which are matched with features and outputs by name.
	Names []string
	// Untyped lists the Names in which a number cannot be distinguished from a string of digits, as in CSV.
	Untyped []string
	// Unreadable lists the columns whose cells cannot be read. They are not in Names.
	Unreadable []string
	Rows       int64
	// IsSpreadsheet means that the case of a name carries no meaning, and that Cells has applied
	// [spreadsheet.Category].
	IsSpreadsheet bool
	// Cells yields one cell per row of the column Names[column]. It is called only for the columns that match.
	Cells func(ctx context.Context, column int) iter.Seq2[rows.Cell, error]
	// Preload, if set, is told which columns Cells will be asked for. A file that is stored by row can then be read once,
	// without keeping its other columns.
	Preload func(ctx context.Context, columns []WantedColumn) error

	// isDropped marks the rows that thinning has removed, by their position in the result of readSample.
	isDropped map[int]bool
}

// WantedColumn is a column of a [Dataset] that will be compared.
type WantedColumn struct {
	Index int
	// IsNumeric means that the traffic has mostly numbers, booleans or times in it. Only then is 1,5 or yes no category.
	IsNumeric bool
	// IsTime means that these are mostly times.
	IsTime bool
}

// MismatchError means that no column of a reference matches a feature by name.
type MismatchError struct {
	Columns, Features []string
}

// Error lists the names of the columns and the features. The message therefore contains text from payloads.
func (e *MismatchError) Error() string {
	return fmt.Sprintf("no column of the reference (%s) has the name of a feature (%s)",
		listNames(e.Columns), listNames(e.Features))
}

// match summarizes the data set's columns that the traffic has too, aligns the traffic with them, and lists the
// unmatched names in result.
func (d *Dataset) match(
	ctx context.Context, s *sampler, current *reservoir, result *Result,
) (reference columnSides, isMatched map[string]bool, err error) {
	featureNames, outputNames := current.names()
	isUnknown := func(name string) bool {
		return !slices.Contains(featureNames, name) && !slices.Contains(outputNames, name)
	}
	if d, err = d.asTraffic(ctx, func(name string) bool { return !isUnknown(name) }); err != nil {
		return columnSides{}, nil, err
	}
	if d, err = d.respelled(featureNames, outputNames); err != nil {
		return columnSides{}, nil, err
	}
	if len(featureNames) > 0 && slices.ContainsFunc(d.Names, isUnknown) {
		// Read earlier traffic too, to tell a vanished feature from a column that was never sent, such as the label.
		var earlier reservoir
		history := Period{Since: result.Period.History()[0].Since, Until: result.Period.Since}
		if _, _, err := s.visit(ctx, history, s.fill(ctx, &earlier)); err != nil {
			return columnSides{}, nil, err
		}
		earlierFeatures, earlierOutputs := earlier.names()
		if d, err = d.respelled(featureNames, outputNames, earlierFeatures, earlierOutputs); err != nil {
			return columnSides{}, nil, err
		}
		isIrrelevant := func(name string) bool { return !isUnknown(name) || !slices.Contains(d.Names, name) }
		featureNames = append(featureNames, slices.DeleteFunc(earlierFeatures, isIrrelevant)...)
		outputNames = append(outputNames, slices.DeleteFunc(earlierOutputs, isIrrelevant)...)
	}
	isMatched = make(map[string]bool)
	for _, name := range d.Names {
		isMatched[name] = !isUnknown(name)
		if !isMatched[name] && len(featureNames) > 0 {
			result.UnmatchedColumns = append(result.UnmatchedColumns, name)
		}
	}
	for _, name := range featureNames {
		if !isMatched[name] {
			result.UnmatchedFeatures = append(result.UnmatchedFeatures, name)
		}
	}
	if len(featureNames) > 0 && len(result.UnmatchedFeatures) == len(featureNames) {
		return columnSides{}, nil, &MismatchError{Columns: d.Names, Features: featureNames}
	}

	// A reference may lack outputs, but an output whose column is unreadable must be reported. Match by prefix, because
	// the traffic splits a list NAME into NAME_0, NAME_1 and so on.
	for _, name := range outputNames {
		isPrefix := func(column string) bool { return strings.HasPrefix(name, column) }
		if !isMatched[name] && slices.ContainsFunc(d.Unreadable, isPrefix) {
			result.UnmatchedFeatures = append(result.UnmatchedFeatures, name)
		}
	}

	if err := d.preload(ctx, current, isMatched); err != nil {
		return columnSides{}, nil, fmt.Errorf("read the reference: %w", err)
	}
	if reference.features.reference, err = d.summarize(ctx, current, featureNames, false); err != nil {
		return columnSides{}, nil, err
	}
	reference.outputs.reference, err = d.summarize(ctx, current, outputNames, true)
	return reference, isMatched, err
}

// respelled returns d with the traffic's spelling of each name, if d is a spreadsheet.
func (d *Dataset) respelled(names ...[]string) (*Dataset, error) {
	if !d.IsSpreadsheet {
		return d, nil
	}
	header, err := spreadsheet.Respell(d.Names, slices.Concat(names...))
	if err != nil {
		return nil, fmt.Errorf("read the reference: %w", err)
	}
	respelled := *d
	respelled.Names, respelled.Untyped = header, header
	return &respelled, nil
}

func (d *Dataset) preload(ctx context.Context, current *reservoir, isMatched map[string]bool) error {
	if d.Preload == nil {
		return nil
	}
	var columns []WantedColumn
	for i, name := range d.Names {
		if isMatched[name] {
			isNumeric, isTime := classify(current.column(name))
			columns = append(columns, WantedColumn{Index: i, IsNumeric: isNumeric, IsTime: isTime})
		}
	}
	return d.Preload(ctx, columns)
}

// asTraffic returns d, unless d is an export of rows. It then returns the traffic that the export stands for: without
// the fixed columns, with the original names, and thinned by the sampling weights.
func (d *Dataset) asTraffic(ctx context.Context, isInTraffic func(name string) bool) (*Dataset, error) {
	names, isExport := export.OriginalNames(d.Names, isInTraffic)
	if !isExport {
		return d, nil
	}
	fixedColumns := len(d.Names) - len(names)
	traffic := &Dataset{Names: names, Unreadable: d.Unreadable, Rows: d.Rows, IsSpreadsheet: d.IsSpreadsheet}
	traffic.Cells = func(ctx context.Context, column int) iter.Seq2[rows.Cell, error] {
		return d.Cells(ctx, fixedColumns+column)
	}
	if d.Preload != nil {
		traffic.Preload = func(ctx context.Context, columns []WantedColumn) error {
			shifted := slices.Clone(columns)
			for i := range shifted {
				shifted[i].Index += fixedColumns
			}
			return d.Preload(ctx, shifted)
		}
	}
	for i, name := range names {
		if slices.Contains(d.Untyped, d.Names[fixedColumns+i]) {
			traffic.Untyped = append(traffic.Untyped, name)
		}
	}

	weights, err := d.readSample(ctx, slices.Index(d.Names, export.WeightName))
	if err != nil {
		return nil, fmt.Errorf("read column %q of the reference: %w", export.WeightName, err)
	}
	weight := func(row int) float64 { return max(weights.value(row).number, 1) }
	counts := make(map[float64]int)
	for row := range weights.numbers {
		counts[weight(row)]++
	}
	thinning := newThinning(counts)
	traffic.isDropped = make(map[int]bool)
	for row := range weights.numbers {
		hash := table.Key{}.Hash(thinningSeed - uint64(row))
		traffic.isDropped[row] = !thinning.keeps(hash, weight(row))
	}
	return traffic, nil
}

// summarize returns one summary of the named columns, or none if the data set lacks them all. It also calls align on
// each column, which modifies the rows in current.
func (d *Dataset) summarize(ctx context.Context, current *reservoir, names []string, isOutput bool) ([]*Summary, error) {
	var cells []Cell
	var columns []packedCells
	for _, name := range names {
		index := slices.Index(d.Names, name)
		if index < 0 {
			continue
		}
		column, err := d.readSample(ctx, index)
		if err != nil {
			return nil, fmt.Errorf("read column %q of the reference: %w", name, err)
		}
		align(&column, current.column(name), current.hasCSV || slices.Contains(d.Untyped, name))
		cells = append(cells, Cell{Column: Column{Name: name, Output: isOutput}})
		columns = append(columns, column)
	}
	if len(columns) == 0 {
		return nil, nil
	}

	var sample Sample
	for row := range columns[0].numbers {
		for i := range cells {
			cells[i].Value = columns[i].value(row)
		}
		if !d.isDropped[row] {
			sample.Add("", cells)
		}
	}
	return []*Summary{sample.Summarize()}, nil
}

func (d *Dataset) readSample(ctx context.Context, index int) (packedCells, error) {
	var column packedCells
	var row int64
	next := d.sampledRow(0)
	for cell, err := range d.Cells(ctx, index) {
		if err != nil {
			return packedCells{}, err
		}
		if row == next {
			cell.Category = strings.Clone(cell.Category)
			column.numbers = append(column.numbers, 0)
			column.set(len(column.numbers)-1, cell)
			next = d.sampledRow(int64(len(column.numbers)))
		}
		row++
	}
	if row != d.Rows {
		return packedCells{}, fmt.Errorf("it has %d of %d values", row, d.Rows)
	}
	return column, nil
}

// sampledRow returns the index of the row to sample from a part. The sample is stratified: a hash picks one row from
// each of MaxRows equal parts. The first rows would be biased in a sorted file, and every nth row in a periodic one.
func (d *Dataset) sampledRow(part int64) int64 {
	if d.Rows <= MaxRows {
		return part
	}
	start, end := part*d.Rows/MaxRows, (part+1)*d.Rows/MaxRows
	return start + int64(table.Key{}.Hash(uint64(part))*float64(end-start))
}
