/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// reservoir is a bottom-k sample: it keeps the MaxRows rows with the lowest hashes, whatever their order of arrival.
// The zero value is empty.
type reservoir struct {
	rows rowHeap
	// featureNames and outputNames are the column names of the last exchange. The next exchange reuses these slices if
	// its names are equal.
	featureNames, outputNames []string
	// knownNames interns up to maxKnownNames column names.
	knownNames map[string]string
	// omittedFeatures lists the features that could not be read in some exchange. They count as missing in that
	// exchange's rows.
	omittedFeatures []string
	// hasCSV is true if a body was CSV, in which a number cannot be distinguished from a string of digits.
	hasCSV bool
	// normalizesCategories treats categories like those of a spreadsheet that they are compared with.
	normalizesCategories bool
	// sizes has an element for each exchange, even if none of its rows was kept.
	sizes []requestSize
}

type requestSize struct {
	rows  int
	bytes int64
}

// maxKnownNames bounds the names in a reservoir. A body of 1 KiB can expand to 100 KiB of names, because each element
// of a list repeats the list's name.
const maxKnownNames = 2 * maxFindings

// periodParts is the number of consecutive parts, with about equally many rows, that a period is divided into. Strings
// that occur in only one part suggest IDs. With more parts, session IDs would span parts, and pass for categories. With
// fewer, rare categories would stay within one part, and pass for IDs.
const periodParts = 4

// omittedName is the placeholder for new column names once a reservoir holds maxKnownNames names. It is deliberately
// longer than maxNameBytes, so that a Sample drops the column and reports the omission.
var omittedName = strings.Repeat(".", maxNameBytes+1)

type sampledRow struct {
	hash float64
	// request identifies the exchange. It is empty if the exchange contains only one row.
	request string
	time    table.Timestamp
	// isOutputKnown is true if the table shows what the model returned. Only then does an absent output count as missing.
	isOutputKnown     bool
	features, outputs namedCells
}

type namedCells struct {
	names []string
	packedCells
}

// packedCells stores cells in about a quarter of the memory of a []rows.Cell.
type packedCells struct {
	// numbers holds one element per cell, which is NaN if the cell is not a number.
	numbers []float64
	// categories is indexed like numbers, but ends at the last cell that is a category.
	categories []string
}

func (r *reservoir) addExchange(x *table.Exchange, batch *rows.Batch) {
	// Keep one column more than a Sample holds, so that the Sample reports the omission.
	r.featureNames = r.shareNames(r.featureNames, batch.Features.Names, MaxColumns+1)
	r.outputNames = r.shareNames(r.outputNames, batch.Outputs.Names, maxOutputs+1)
	r.hasCSV = r.hasCSV || x.RequestBody().Kind() == bodyparse.CSV || x.ResponseBody().Kind() == bodyparse.CSV
	for _, column := range batch.Features.Omitted {
		if len(r.omittedFeatures) < MaxColumns && !slices.Contains(r.omittedFeatures, column.Name) {
			r.omittedFeatures = append(r.omittedFeatures, column.Name)
		}
	}
	r.sizes = append(r.sizes, requestSize{rows: batch.Count, bytes: *cmp.Or(x.RequestBytes, new(int64))})

	var request string
	if batch.Count > 1 {
		request = x.Key().String()
	}
	for i := range batch.Count {
		// Start at seed 1, because the hash with seed 0 already selected the exchange for the sample.
		hash := x.Key().Hash(uint64(i) + 1)
		var row *sampledRow
		switch {
		case len(r.rows) < MaxRows:
			row = new(sampledRow)
		case hash < r.rows[0].hash:
			row = heap.Pop(&r.rows).(*sampledRow)
		default:
			continue
		}
		row.hash, row.request, row.time = hash, request, x.Time
		row.isOutputKnown = isOutputKnown(x, batch)
		row.features.pack(r.featureNames, batch.Features.Row(i), r.normalizesCategories)
		row.outputs.pack(r.outputNames, batch.Outputs.Row(i), r.normalizesCategories)
		heap.Push(&r.rows, row)
	}
}

// isOutputKnown reports whether the table shows what the model returned, even if that was nothing. It is false if the
// outputs are absent only because the response was not logged, was redacted, or only acknowledges a job.
func isOutputKnown(x *table.Exchange, batch *rows.Batch) bool {
	const statusAccepted = 202 // The response only acknowledges an asynchronous job.
	if x.Status == statusAccepted && !x.LacksOutput() {
		return false
	}
	isIntact := x.Failed != nil && x.ResponseOmitted == "" && !x.Redacted
	return isIntact || x.LacksOutput() || batch.Outputs.Problem == rows.ProblemNone
}

// shareNames returns a copy of the first limit names. It returns previous if that is equal, so that rows share a slice.
func (r *reservoir) shareNames(previous, names []string, limit int) []string {
	names = names[:min(len(names), limit)]
	if slices.Equal(previous, names) {
		return previous
	}
	clones := make([]string, len(names))
	for i, name := range names {
		clones[i] = r.intern(name[:min(len(name), maxNameBytes+1)])
	}
	return clones
}

func (r *reservoir) intern(name string) string {
	if known, isKnown := r.knownNames[name]; isKnown {
		return known
	}
	if len(r.knownNames) == maxKnownNames {
		return omittedName
	}
	if r.knownNames == nil {
		r.knownNames = make(map[string]string)
	}
	name = strings.Clone(name)
	r.knownNames[name] = name
	return name
}

// pack replaces p's contents with the names and the first len(names) cells.
func (p *namedCells) pack(names []string, cells []rows.Cell, normalizesCategories bool) {
	p.names = names
	p.packedCells = packedCells{numbers: slices.Grow(p.numbers[:0], len(names))}
	for _, cell := range cells[:len(names)] {
		if normalizesCategories {
			cell.Category = spreadsheet.Category(cell.Category)
		}
		p.append(cell)
	}
}

// unpack appends the cells whose names are in included, or all cells if included is nil.
func (p *namedCells) unpack(cells []Cell, isOutput bool, included map[string]bool) []Cell {
	for i, name := range p.names {
		if included == nil || included[name] {
			cells = append(cells, Cell{Column: Column{Name: name, Output: isOutput}, Value: p.value(i)})
		}
	}
	return cells
}

func (p *packedCells) append(cell rows.Cell) {
	if cell.IsRedacted {
		cell.Category = redactedCategory
	}
	number := math.NaN()
	if cell.Kind == rows.CellNumber {
		number = cell.Number
	}
	if cell.Kind == rows.CellCategory {
		p.categories = append(p.categories, make([]string, len(p.numbers)-len(p.categories))...)
		p.categories = append(p.categories, strings.Clone(Category(cell.Category).category))
	}
	p.numbers = append(p.numbers, number)
}

func (p *packedCells) value(i int) Value {
	if i < len(p.categories) && p.categories[i] != "" {
		return Category(p.categories[i])
	}
	return Number(p.numbers[i])
}

// sorted returns the rows in an order that does not depend on how they arrived.
func (r *reservoir) sorted() []*sampledRow {
	rows := slices.Clone(r.rows)
	slices.SortFunc(rows, func(a, b *sampledRow) int { return cmp.Compare(a.hash, b.hash) })
	return rows
}

// summarize returns summaries of the columns in included, or of all columns if included is nil.
func (r *reservoir) summarize(included map[string]bool) (features, outputs *Summary) {
	var featureSample, outputSample Sample
	var cells []Cell
	times := make([]table.Timestamp, len(r.rows))
	for i, row := range r.rows {
		times[i] = row.time
	}
	slices.Sort(times)
	for _, row := range r.sorted() {
		rank, _ := slices.BinarySearch(times, row.time)
		part := uint16(periodParts * rank / len(times))
		// Features that cannot be read are unknown, and must not count as missing.
		if len(row.features.names) > 0 {
			cells = row.features.unpack(cells[:0], false, included)
			featureSample.addToPart(part, row.request, cells)
		}
		if row.isOutputKnown {
			cells = row.outputs.unpack(cells[:0], true, included)
			outputSample.addToPart(part, row.request, cells)
		}
	}
	return featureSample.Summarize(), outputSample.Summarize()
}

// countWithoutOutput counts the rows whose response is known, but contains no value for any output.
func (r *reservoir) countWithoutOutput() int {
	count := 0
	for _, row := range r.rows {
		hasNumber := slices.ContainsFunc(row.outputs.numbers, func(number float64) bool { return !math.IsNaN(number) })
		if row.isOutputKnown && !hasNumber && len(row.outputs.categories) == 0 {
			count++
		}
	}
	return count
}

// names returns the distinct names of the features and of the outputs.
func (r *reservoir) names() (features, outputs []string) {
	isKnown := make(map[string]bool)
	add := func(known, names []string) []string {
		for _, name := range names {
			if !isKnown[name] && len(known) <= MaxColumns {
				isKnown[name] = true
				known = append(known, name)
			}
		}
		return known
	}
	for _, row := range r.sorted() {
		features = add(features, row.features.names)
		outputs = add(outputs, row.outputs.names)
	}
	return add(features, r.omittedFeatures), outputs
}

// rowHeap implements [heap.Interface], with the highest hash first.
type rowHeap []*sampledRow

func (h rowHeap) Len() int {
	return len(h)
}

func (h rowHeap) Less(i, j int) bool {
	return h[i].hash > h[j].hash
}

func (h rowHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
}

func (h *rowHeap) Push(row any) {
	*h = append(*h, row.(*sampledRow))
}

func (h *rowHeap) Pop() any {
	last := len(*h) - 1
	row := (*h)[last]
	*h = (*h)[:last]
	return row
}
