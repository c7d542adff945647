/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// joinKey returns the key that pairs a request event with its response event.
func joinKey(tenant table.Digest, x *table.Exchange) table.Digest {
	return table.NewDigest(string(tenant[:]), x.Service, x.Component, x.CorrelationID)
}

// join merges a request and its response into one row. If both set a column, the response wins, because the sampling
// rate can depend on the outcome. But Time is the request's, SearchText and Metadata combine both, and
// Model is the request's if it has one, because an error response names no model.
func join(request, response *table.Exchange) *table.Exchange {
	row := *response
	fillNulls(&row, request)
	row.Time = request.Time
	row.Model = cmp.Or(request.Model, response.Model)
	row.SearchText = strutil.JoinLines(request.SearchText, response.SearchText)
	if len(request.Metadata) > 0 && !maps.Equal(request.Metadata, row.Metadata) {
		row.Metadata = maps.Clone(request.Metadata)
		maps.Copy(row.Metadata, response.Metadata)
	}
	return &row
}

// fillNulls copies the columns that are NULL in x from another exchange.
func fillNulls(x, from *table.Exchange) {
	for _, column := range table.Columns {
		if isNull(column, x) {
			column.Values(from, func(value table.Value) { column.Set(x, value) })
		}
	}
}

func isNull(column *table.Column, x *table.Exchange) bool {
	hasValue := false
	column.Values(x, func(table.Value) { hasValue = true })
	return !hasValue
}
