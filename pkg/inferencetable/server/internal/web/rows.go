/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// The bounds of the table on the page of an exchange.
const (
	maxTableRows     = 100
	maxTableFeatures = 50
	maxTableOutputs  = 20
	// maxTableCells limits the values that are parsed from a body. Showing even the first rows requires parsing them all.
	maxTableCells = 100_000
)

// tableWindow is the part of the rows, the features or the outputs that is shown: from start up to end.
type tableWindow struct {
	parameter, noun         string
	start, end, size, count int
	// selected is the index in the URL, or -1 if there is no such element.
	selected int
}

func newTableWindow(query url.Values, parameter, noun string, size, count int) tableWindow {
	selected, err := strconv.Atoi(query.Get(parameter))
	if err != nil || selected < 0 || selected >= count {
		selected = -1
	}
	start := max(selected, 0) / size * size
	return tableWindow{parameter, noun, start, min(start+size, count), size, count, selected}
}

// rowsView is an exchange with a predictive model, as a table.
type rowsView struct {
	// Summary states the size of the whole table, and says if only a part is shown.
	Summary string
	// Pages lead to the parts that are not shown.
	Pages  []site.Link
	Header rowView
	Rows   []rowView
	// OutputsProblem says why the outputs cannot be shown, and NamesProblem why the feature names were not applied.
	OutputsProblem, NamesProblem rows.Problem
	// Omitted lists up to maxTableFeatures outputs and features that are not shown because they cannot be read.
	Omitted []rows.Omission
	// LacksNames reports that the features are only numbered.
	LacksNames bool
}

// rowView is one row of the prediction table. Outputs come first, so that many features cannot push them out of view.
type rowView struct {
	Index int
	// IsMarked is true for the selected row, if it lacks the selected column.
	IsMarked          bool
	Outputs, Features []site.CellView
}

// newRowsView shows the part of a batch that query selects. pageURL links to the same page with other parameters.
func newRowsView(batch *rows.Batch, query url.Values, pageURL func(pairs ...string) string) *rowsView {
	features, outputs := &batch.Features, &batch.Outputs
	rowWindow := newTableWindow(query, site.RowIndexParameter, "rows", maxTableRows, batch.Count)
	featureWindow := newTableWindow(query, site.FeatureIndexParameter, "features", maxTableFeatures, len(features.Names))
	outputWindow := newTableWindow(query, site.OutputIndexParameter, "outputs", maxTableOutputs, len(outputs.Names))
	view := &rowsView{
		Summary:        strutil.Count(batch.Count, "row") + " of " + strutil.Count(len(features.Names), "feature"),
		Header:         rowView{Outputs: outputWindow.names(outputs), Features: featureWindow.names(features)},
		OutputsProblem: outputs.Problem,
		NamesProblem:   batch.NamesProblem,
		LacksNames:     features.Names[0] == "feature_0",
	}
	omitted := slices.Concat(outputs.Omitted, features.Omitted)
	view.Omitted = omitted[:min(len(omitted), maxTableFeatures)]
	for i := rowWindow.start; i < rowWindow.end; i++ {
		row := rowView{Index: i, Outputs: outputWindow.cells(outputs, i), Features: featureWindow.cells(features, i)}
		switch mark := query.Get(site.MarkParameter); {
		case mark == "" || i != rowWindow.selected:
		case mark == site.FeatureIndexParameter && featureWindow.selected >= 0:
			row.Features[featureWindow.selected-featureWindow.start].IsMarked = true
		case mark == site.OutputIndexParameter && outputWindow.selected >= 0:
			row.Outputs[outputWindow.selected-outputWindow.start].IsMarked = true
		default:
			row.IsMarked = true
		}
		view.Rows = append(view.Rows, row)
	}
	view.addPages(pageURL, rowWindow, featureWindow, outputWindow)
	return view
}

// addPages says which parts are shown, and links to their neighbours.
func (v *rowsView) addPages(pageURL func(pairs ...string) string, windows ...tableWindow) {
	windows = slices.DeleteFunc(windows, func(w tableWindow) bool { return w.count <= w.size })
	var current, parts []string
	for _, w := range windows {
		current = append(current, w.parameter, strconv.Itoa(w.start))
	}
	for _, w := range windows {
		addPage := func(direction string, start int) {
			target := pageURL(slices.Concat(current, []string{w.parameter, strconv.Itoa(start)})...)
			v.Pages = append(v.Pages, site.Link{Label: direction + " " + w.noun, URL: target + "#rows"})
		}
		if w.start > 0 {
			addPage("Previous", w.start-w.size)
		}
		if w.end < w.count {
			addPage("Next", w.end)
		}
		parts = append(parts, fmt.Sprintf("%s %d to %d", w.noun, w.start, w.end-1))
	}
	if len(parts) > 0 {
		v.Summary += fmt.Sprintf(". Only %s are shown.", strings.Join(parts, " and "))
	}
}

func (w tableWindow) names(frame *rows.Frame) []site.CellView {
	var views []site.CellView
	for _, name := range frame.Names[w.start:w.end] {
		views = append(views, site.CellView{Text: strutil.Truncate(name, site.MaxCellBytes)})
	}
	return views
}

func (w tableWindow) cells(frame *rows.Frame, row int) []site.CellView {
	var views []site.CellView
	for _, cell := range frame.Row(row)[w.start:w.end] {
		views = append(views, site.NewCellView(cell, w.parameter == site.OutputIndexParameter))
	}
	return views
}

// listedAttributes returns the sorted names of the metadata attributes that are worth filtering and grouping by.
func listedAttributes(values map[string]string) []string {
	attributes := slices.Sorted(maps.Keys(values))
	return slices.DeleteFunc(attributes, func(attribute string) bool {
		isThread := attribute == cloudevent.ThreadID || attribute == cloudevent.ParentThreadID
		return isThread || attribute == table.FeatureNamesAttribute || len(attribute) > site.MaxNameBytes
	})
}
