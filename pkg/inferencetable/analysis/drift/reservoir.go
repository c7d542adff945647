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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// reservoir is a bottom-k sample: it keeps the MaxRows rows with the lowest hashes, whatever their order of arrival.
// The zero value is empty.
type reservoir struct {
	// rows is a heap once it is full. Its spare capacity keeps the rows of earlier periods, whose memory is reused.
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
	// nameBytes is the memory of the lists of names, and categoryBytes that of the rows' strings.
	nameBytes, categoryBytes int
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
	isKnown := isOutputKnown(x, batch)
	for i := range batch.Count {
		// Start at seed 1, because the hash with seed 0 already selected the exchange for the sample.
		hash := x.Key().Hash(uint64(i) + 1)
		isFull := len(r.rows) == MaxRows
		var row *sampledRow
		switch {
		case !isFull:
			row = r.rows.grow()
		case hash < r.rows[0].hash:
			row = r.rows[0]
		default:
			continue
		}
		row.hash, row.request, row.time, row.isOutputKnown = hash, request, x.Time, isKnown
		r.pack(&row.features, r.featureNames, batch.Features.Row(i))
		r.pack(&row.outputs, r.outputNames, batch.Outputs.Row(i))
		if isFull {
			heap.Fix(&r.rows, 0)
		} else if len(r.rows) == MaxRows {
			heap.Init(&r.rows)
		}
	}
}

// reset empties the reservoir for another period, and keeps the memory of its rows.
func (r *reservoir) reset() {
	for _, row := range r.rows {
		row.features.names, row.outputs.names = nil, nil
	}
	*r = reservoir{rows: r.rows[:0], categoryBytes: r.categoryBytes}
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
	r.nameBytes += len(names) * stringBytes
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
func (r *reservoir) pack(p *namedCells, names []string, cells []rows.Cell) {
	r.categoryBytes -= p.categoryBytes()
	clear(p.categories)
	p.names, p.numbers, p.categories = names, resize(p.numbers, len(names)), p.categories[:0]
	for i := range p.numbers {
		if cells[i].Kind == rows.CellNumber {
			p.numbers[i] = cells[i].Number
			continue
		}
		cell := cells[i]
		if r.normalizesCategories {
			cell.Category = strings.Clone(spreadsheet.Category(cell.Category))
		}
		p.set(i, cell)
	}
	r.categoryBytes += p.categoryBytes()
}

// set stores a cell after all earlier ones. It keeps a reference to the cell's string, unless that has to be abridged.
func (p *packedCells) set(i int, cell rows.Cell) {
	if cell.IsRedacted {
		cell.Category = redactedCategory
	}
	p.numbers[i] = math.NaN()
	switch cell.Kind {
	case rows.CellNumber:
		p.numbers[i] = cell.Number
	case rows.CellCategory:
		p.categories = append(p.categories, make([]string, i-len(p.categories))...)
		p.categories = append(p.categories, Category(cell.Category).category)
	}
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

// summarize returns summaries of the columns in included, or of all columns if included is nil. It consumes the rows,
// so the reservoir must be reset before it is used again.
func (r *reservoir) summarize(included map[string]bool) (features, outputs *Summary) {
	return summarizeRows(r.sorted(), included)
}

// maxPartRows bounds the rows that summarizeDuring copies.
const maxPartRows = MaxRows / 4

// summarizeDuring is like summarize for the rows within some periods, and leaves the reservoir as it is.
func (r *reservoir) summarizeDuring(included map[string]bool, periods ...Period) (features, outputs *Summary) {
	var part reservoir
	for _, row := range r.rows {
		if slices.ContainsFunc(periods, func(p Period) bool { return p.contains(row.time.Time()) }) {
			part.rows = append(part.rows, row)
		}
	}
	rows := part.sorted()[:min(len(part.rows), maxPartRows)]
	for i, row := range rows {
		rows[i] = new(*row)
		rows[i].features.numbers = slices.Clone(row.features.numbers)
		rows[i].outputs.numbers = slices.Clone(row.outputs.numbers)
	}
	return summarizeRows(rows, included)
}

func summarizeRows(rows []*sampledRow, included map[string]bool) (features, outputs *Summary) {
	times := make([]table.Timestamp, len(rows))
	for i, row := range rows {
		times[i] = row.time
	}
	slices.Sort(times)
	// A row's part is the number of these bounds that are before its time.
	var bounds []table.Timestamp
	for part := 1; part < periodParts && len(times) > 0; part++ {
		bounds = append(bounds, times[(part*len(times)-1)/periodParts])
	}

	featureSample, outputSample := rowSample{included: included}, rowSample{included: included, isOutput: true}
	featureSample.numbers, outputSample.numbers = make([][]float64, 0, len(times)), make([][]float64, 0, len(times))
	for _, row := range rows {
		part, _ := slices.BinarySearch(bounds, row.time)
		// Features that cannot be read are unknown, and must not count as missing.
		if len(row.features.names) > 0 {
			featureSample.addRow(uint16(part), row.request, &row.features)
		}
		if row.isOutputKnown {
			outputSample.addRow(uint16(part), row.request, &row.outputs)
		}
	}
	return featureSample.Summarize(), outputSample.Summarize()
}

// rowSample is a Sample of the features or of the outputs in a reservoir.
type rowSample struct {
	Sample
	included map[string]bool
	isOutput bool
	// lastColumns are the columns for lastNames. Most rows share that slice, and so need no lookups.
	lastNames   []string
	lastColumns []*sampleColumn
}

func (s *rowSample) addRow(part uint16, request string, cells *namedCells) {
	names := cells.names
	if isShared := len(names) > 0 && len(names) == len(s.lastNames) && &names[0] == &s.lastNames[0]; !isShared {
		s.lastNames, s.lastColumns = names, resize(s.lastColumns, len(names))
		for i, name := range names {
			s.lastColumns[i] = nil
			if s.included == nil || s.included[name] {
				s.lastColumns[i] = s.column(i, Column{Name: name, Output: s.isOutput})
			}
		}
	}
	s.add(part, s.batch(request), s.lastColumns, &cells.packedCells)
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

// grow appends a row with arbitrary contents, and returns it.
func (h *rowHeap) grow() *sampledRow {
	*h = slices.Grow(*h, 1)[:len(*h)+1]
	last := &(*h)[len(*h)-1]
	if *last == nil {
		*last = new(sampledRow)
	}
	return *last
}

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
