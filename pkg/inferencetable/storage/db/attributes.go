/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// maxErasedAttributes bounds how many attribute names from the filters of past erasures are kept in state.json.
const maxErasedAttributes = 1000

// rememberAttributes records the attribute names in the filter of an erasure that matched. The erasure may delete the
// last row with such an attribute, and a repetition would then report the name as unknown, like a misspelled one.
func (db *DB) rememberAttributes(filter table.Filter) {
	known := db.exchanges.state.get().ErasedAttributes
	names := sortedUnion(known, attributeNames(filter))
	if len(names) == len(known) || len(names) > maxErasedAttributes {
		return
	}
	err := db.exchanges.state.update(func(s *state) { s.ErasedAttributes = sortedUnion(s.ErasedAttributes, names) })
	if err != nil {
		db.options.Logger.Warn("failed to record the attributes of an erasure", zap.Error(err))
	}
}

// knowsAttributes reports whether every metadata attribute in filter was also used by an earlier erasure that matched
// rows. It returns false for a filter without attributes.
func (db *DB) knowsAttributes(filter table.Filter) bool {
	known := db.exchanges.state.get().ErasedAttributes
	names := attributeNames(filter)
	return len(names) > 0 && len(sortedUnion(known, names)) == len(known)
}

// mayBeMisspelled reports whether an erasure has matched nothing by an attribute that the table does not know. One of
// several servers cannot tell, because another may have had, and erased, the only rows with that attribute.
func (db *DB) mayBeMisspelled(ctx context.Context, request erasure.Request, result erasure.Result) bool {
	if result.Exchanges > 0 || result.KnowsAttributes || request.SkipsCascade || db.options.Servers > 1 {
		return false
	}
	return table.CheckFields(ctx, db, request.Filter) != nil
}

func attributeNames(filter table.Filter) []string {
	var names []string
	for name := range filter.Where {
		if field := table.ParseField(name); field.IsMetadata() {
			names = append(names, field.MetadataKey)
		}
	}
	return names
}
