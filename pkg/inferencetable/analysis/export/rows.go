/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// RowOptions are the options of [Exporter.WriteRows].
type RowOptions struct {
	// FeatureNames is a comma-separated list that overrides the metadata attribute featurenames.
	FeatureNames string
	// Labels is the ground truth to add to the rows, or nil.
	Labels *Labels
	// TempDir is the directory for a temporary file of about 9 bytes per number. Empty means the system's default.
	TempDir string
}

// WriteRows writes a flat Parquet file with one row per instance, oldest first. Its columns are time, correlation_id,
// request_id, row, revision and sampled_rate, and then the features, the outputs, the scores, the labels, the
// further lists and the attributes. It writes nothing if there are no rows, and fails if the exchanges went to several
// models with different features.
func (e *Exporter) WriteRows(ctx context.Context, out io.Writer, options RowOptions) (*Summary, error) {
	spill, err := createSpillFile(options.TempDir)
	if err != nil {
		return nil, fmt.Errorf("create a temporary file: %w", err)
	}
	defer spill.close()

	r := &rowExport{
		reader:          rows.Reader{FeatureNames: options.FeatureNames},
		spill:           spill,
		schema:          &schema{ids: make(map[columnKey]int), features: make(map[origin][]bool)},
		featureProblems: make(map[rows.Problem]int),
		outputProblems:  make(map[rows.Problem]int),
		namesProblems:   make(map[rows.Problem]int),
		omissions:       make(map[rows.Omission]int),
		attributes:      attributeColumns{byName: make(map[string]*column)},
	}
	r.lists = furtherLists{schema: r.schema, problems: make(map[string]rows.Problem), isDistinct: make(map[columnKey]bool)}
	query := table.Query{Filter: e.Filter, OldestFirst: true, Projection: table.WithoutTexts, WithScores: true}
	for x, err := range e.read(ctx, query, &r.summary) {
		if err != nil {
			return nil, err
		}
		if err := r.add(x); err != nil {
			return nil, err
		}
	}
	if r.summary.Records == 0 {
		return &r.summary, nil
	}
	if err := r.layOut(options.Labels); err != nil {
		return nil, err
	}
	if err := r.write(ctx, out); err != nil {
		return nil, fmt.Errorf("write the rows: %w", err)
	}
	if r.join != nil {
		r.summary.Labels = r.join.summarize()
	}
	return &r.summary, nil
}

// rowExport is the state of WriteRows. add collects columns and buffers rows on disk, and write then emits Parquet.
type rowExport struct {
	reader     rows.Reader
	spill      *spillFile
	schema     *schema
	batch      batch
	summary    Summary
	lists      furtherLists
	attributes attributeColumns
	// join matches labels with rows. It is nil for an export without labels.
	join *labelJoin
	// These maps count the rows that could not be decoded in full, by cause.
	featureProblems, outputProblems, namesProblems map[rows.Problem]int
	omissions                                      map[rows.Omission]int
}

func (r *rowExport) add(x *table.Exchange) error {
	read := x.Rows(&r.reader)
	if read.Count == 0 {
		r.summary.skip(string(read.Features.Problem), 1)
		return nil
	}
	if read.Features.Problem != rows.ProblemNone {
		r.featureProblems[read.Features.Problem] += read.Count
	}
	if read.Outputs.Problem != rows.ProblemNone {
		r.outputProblems[read.Outputs.Problem] += read.Count
	}
	if read.NamesProblem != rows.ProblemNone {
		r.namesProblems[read.NamesProblem] += read.Count
	}

	hasFailed := x.HasFailed()
	ids, err := r.schema.addFrame(r.batch.columns[:0], columnKey{role: featureRole}, &read.Features, read.Count, hasFailed)
	if err != nil {
		return err
	}
	if err := r.schema.addOrigin(x, ids); err != nil {
		return err
	}
	if ids, err = r.schema.addFrame(ids, columnKey{role: outputRole}, &read.Outputs, read.Count, hasFailed); err != nil {
		return err
	}
	scores := newScoreFrame(x.Scores, read.Count)
	if ids, err = r.schema.addFrame(ids, columnKey{role: scoreRole}, &scores, read.Count, hasFailed); err != nil {
		return err
	}
	ids, lists := r.lists.add(ids, x.FurtherLists(&r.reader), read.Count)
	frames := append([]*rows.Frame{&read.Features, &read.Outputs, &scores}, lists...)
	for _, frame := range frames {
		for _, omission := range frame.Omitted {
			if len(r.omissions) < maxColumns || r.omissions[omission] > 0 {
				r.omissions[omission] += read.Count
			}
		}
	}

	r.batch = batch{
		time:            x.Time,
		correlationID:   x.CorrelationID,
		requestID:       x.RequestID,
		clientRequestID: x.ClientRequestID,
		responseID:      x.ResponseID,
		revision:        x.Revision,
		sampledRate:     *cmp.Or(x.SampledRate, new(int64(1))),
		rows:            read.Count,
		attributes:      r.attributes.add(r.batch.attributes[:0], x),
		columns:         ids,
		cells:           r.batch.cells[:0],
	}
	for row := range read.Count {
		start := len(r.batch.cells)
		for _, frame := range frames {
			r.batch.cells = append(r.batch.cells, frame.Row(row)...)
		}
		if slices.ContainsFunc(r.batch.cells[start:], func(cell rows.Cell) bool { return cell.IsRedacted }) {
			r.summary.Placeholders++
		}
	}
	if err := r.spill.write(&r.batch); err != nil {
		return fmt.Errorf("write a temporary file: %w", err)
	}
	r.summary.Exchanges++
	r.summary.Records += read.Count
	return nil
}

// newScoreFrame returns the columns score.NAME of an exchange. A score applies to all rows of a batch.
func newScoreFrame(scores []table.Score, rowCount int) rows.Frame {
	var frame rows.Frame
	values := scoring.Values(scores)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		frame.Names = append(frame.Names, table.ScorePrefix+name)
		frame.Cells = append(frame.Cells, rows.ParseCell(values[name]))
	}
	frame.Cells = slices.Repeat(frame.Cells, rowCount)
	return frame
}

// layOut settles the columns of the file, and the notes about them.
func (r *rowExport) layOut(labels *Labels) error {
	originNotes, err := r.schema.checkOrigins()
	if err != nil {
		return err
	}
	features := r.schema.withRole(featureRole)
	columns := slices.Concat(features, r.schema.withRole(outputRole), r.schema.withRole(scoreRole))
	r.schema.place(columns)
	if labels != nil {
		if r.join, err = newLabelJoin(labels, features); err != nil {
			return err
		}
		r.schema.place(r.join.columns)
		columns = append(columns, r.join.columns...)
	}
	// Place these last, so that they change neither the names nor the positions of the other columns.
	further := append(r.lists.settle(), r.attributes.sorted()...)
	r.schema.place(further)
	columns = append(columns, further...)

	r.summary.Notes = slices.Concat(
		describeProblems("No features in", r.featureProblems),
		describeProblems("No outputs in", r.outputProblems),
		describeProblems("Positions instead of names in", r.namesProblems),
		describeOmissions(r.omissions),
		r.lists.describe(),
		r.attributes.describe(),
		describeColumns(columns, r.summary.Records),
		originNotes,
	)
	return nil
}

func describeProblems(heading string, rowCounts map[rows.Problem]int) []string {
	var notes []string
	for _, problem := range slices.Sorted(maps.Keys(rowCounts)) {
		notes = append(notes, fmt.Sprintf("%s %s: %s", heading, strutil.Count(rowCounts[problem], "row"), problem))
	}
	return notes
}

func describeOmissions(rowCounts map[rows.Omission]int) []string {
	if len(rowCounts) == 0 {
		return nil
	}
	var items []string
	for o, count := range rowCounts {
		items = append(items, fmt.Sprintf("%s (%s: %s)", strutil.Preview(o.Name), strutil.Count(count, "row"), o.Problem))
	}
	slices.Sort(items)
	return []string{"Omitted, because it cannot be read: " + strutil.JoinFirst(items, maxListed)}
}

func (r *rowExport) write(ctx context.Context, out io.Writer) error {
	if err := r.spill.rewind(); err != nil {
		return err
	}
	writer := flatparquet.NewWriter(out, r.schema.fields)
	values := make([]flatparquet.Value, len(r.schema.fields))
	for range r.summary.Exchanges {
		if err := cmp.Or(ctx.Err(), r.spill.read(&r.batch)); err != nil {
			return err
		}
		for row := range r.batch.rows {
			r.fillRow(values, row)
			if err := writer.Write(values); err != nil {
				return err
			}
		}
	}
	return writer.Close()
}

func (r *rowExport) fillRow(values []flatparquet.Value, row int) {
	b := &r.batch
	clear(values)
	// Fill in the fixed columns, in the order of fixedFields.
	copy(values, []flatparquet.Value{
		{Kind: flatparquet.Time, Number: float64(b.time.Time().UnixMicro())},
		optionalText(b.correlationID),
		optionalText(b.requestID),
		{Kind: flatparquet.Number, Number: float64(row)},
		optionalText(b.revision),
		{Kind: flatparquet.Number, Number: float64(b.sampledRate)},
	})
	for i, id := range b.columns {
		if column := r.schema.columns[id]; column != nil {
			values[column.position] = column.convert(b.cells[row*len(b.columns)+i])
		}
	}
	for _, a := range b.attributes {
		values[r.attributes.byName[a.name].position] = optionalText(a.value)
	}
	if r.join != nil {
		r.join.fillRow(values, b, row)
	}
}

func optionalText(text string) flatparquet.Value {
	if text == "" {
		return flatparquet.Value{}
	}
	return flatparquet.Value{Kind: flatparquet.Text, Text: text}
}
