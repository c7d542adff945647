/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// FeatureNamesAttribute is the metadata attribute that names the features of a model, separated by commas.
const FeatureNamesAttribute = cloudevent.FeatureNames

// Rows returns the features and outputs of the exchange, which are valid until the reader's next use. Features that the
// request does not name get the reader's FeatureNames, or else the names in the attribute featurenames.
func (x *Exchange) Rows(reader *rows.Reader) *rows.Batch {
	if x.Unsplit != "" {
		none := rows.Frame{Problem: UnsplitSummary}
		return &rows.Batch{Features: none, Outputs: none}
	}
	batch := reader.Read(rows.Source{
		Decoder:           x.Decoder(),
		Request:           x.RequestBody(),
		Response:          x.ResponseBody(),
		HasFailed:         x.LacksOutput(),
		IsRequestTooLarge: x.RequestOmitted == OmittedSize,
		FeatureNames:      x.Metadata[FeatureNamesAttribute],
	})
	if x.RequestRedacted {
		markRedacted(batch.Features.Cells)
	}
	if x.Redacted {
		markRedacted(batch.Outputs.Cells)
	}
	return batch
}

// FurtherLists is [rows.Reader.FurtherLists]. Call it after [Exchange.Rows] has found rows with the same reader.
func (x *Exchange) FurtherLists(reader *rows.Reader) []rows.List {
	lists := reader.FurtherLists()
	if x.Redacted {
		for _, list := range lists {
			markRedacted(list.Frame.Cells)
		}
	}
	return lists
}

func markRedacted(cells []rows.Cell) {
	for i := range cells {
		cells[i].IsRedacted = cells[i].Kind == rows.CellCategory && HasPlaceholder(cells[i].Category)
	}
}
