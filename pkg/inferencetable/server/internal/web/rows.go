/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// The bounds of the table on the page of an exchange.
const (
	maxTableRows     = 100
	maxTableFeatures = 50
	maxTableOutputs  = 20
	maxCellBytes     = 200
	// maxTableCells limits the values that are parsed from a body. Showing even the first rows requires parsing them all.
	maxTableCells = 100_000
)

// rowsView is an exchange with a predictive model, as a table.
type rowsView struct {
	// Summary states the size of the whole table, and says if only a part is shown.
	Summary string
	Header  rowView
	Rows    []rowView
	// OutputsProblem says why the outputs cannot be shown, and NamesProblem why the feature names were not applied.
	OutputsProblem, NamesProblem rows.Problem
	// Omitted lists up to maxTableFeatures outputs and features that are not shown because they cannot be read.
	Omitted []rows.Omission
	// LacksNames reports that the features are only numbered.
	LacksNames bool
}

// rowView is one row of the prediction table. Outputs come first, so that many features cannot push them out of view.
type rowView struct {
	Outputs, Features []cellView
}

type cellView struct {
	Text      string
	IsMissing bool
}

func newRowsView(batch *rows.Batch) *rowsView {
	features, outputs := &batch.Features, &batch.Outputs
	view := &rowsView{
		Summary:        strutil.Count(batch.Count, "row") + " of " + strutil.Count(len(features.Names), "feature"),
		Header:         rowView{nameViews(outputs.Names, maxTableOutputs), nameViews(features.Names, maxTableFeatures)},
		OutputsProblem: outputs.Problem,
		NamesProblem:   batch.NamesProblem,
		LacksNames:     features.Names[0] == "feature_0",
	}
	omitted := slices.Concat(outputs.Omitted, features.Omitted)
	view.Omitted = omitted[:min(len(omitted), maxTableFeatures)]
	for i := range min(batch.Count, maxTableRows) {
		view.Rows = append(view.Rows, rowView{
			Outputs:  predictionViews(outputs.Row(i)),
			Features: cellViews(features.Row(i), maxTableFeatures),
		})
	}

	var limits []string
	if batch.Count > maxTableRows {
		limits = append(limits, strutil.Count(maxTableRows, "row"))
	}
	if len(features.Names) > maxTableFeatures {
		limits = append(limits, strutil.Count(maxTableFeatures, "feature"))
	}
	if len(outputs.Names) > maxTableOutputs {
		limits = append(limits, strutil.Count(maxTableOutputs, "output"))
	}
	if len(limits) > 0 {
		view.Summary += fmt.Sprintf(". Only the first %s are shown.", strings.Join(limits, " and "))
	}
	return view
}

func nameViews(names []string, limit int) []cellView {
	views := make([]cellView, min(len(names), limit))
	for i := range views {
		views[i].Text = strutil.Truncate(names[i], maxCellBytes)
	}
	return views
}

func cellViews(cells []rows.Cell, limit int) []cellView {
	views := make([]cellView, min(len(cells), limit))
	for i := range views {
		views[i].Text = strutil.Truncate(cells[i].String(), maxCellBytes)
		views[i].IsMissing = cells[i].Kind == rows.CellMissing
	}
	return views
}

// predictionViews formats output cells, with numbers rounded as in the request list.
func predictionViews(cells []rows.Cell) []cellView {
	views := cellViews(cells, maxTableOutputs)
	for i := range views {
		if cells[i].Kind == rows.CellNumber {
			views[i].Text = rows.RoundPrediction(cells[i].Number)
		}
	}
	return views
}

// listedAttributes returns the sorted names of the metadata attributes that are worth filtering and grouping by.
func listedAttributes(values map[string]string) []string {
	attributes := slices.Sorted(maps.Keys(values))
	return slices.DeleteFunc(attributes, func(attribute string) bool {
		isThread := attribute == cloudevent.ThreadID || attribute == cloudevent.ParentThreadID
		return isThread || attribute == table.FeatureNamesAttribute || len(attribute) > maxNameBytes
	})
}
