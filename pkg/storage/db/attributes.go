/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxErasedAttributes bounds state.ErasedAttributes. Further names are not remembered.
const maxErasedAttributes = 1000

// remember records the names of the metadata attributes in the filter of an erasure that has matched, because it may have
// deleted their last rows. A failure only makes a repetition report them as unknown.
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

// hasAll reports whether a filter has metadata attributes, and remember has recorded them all.
func (db *DB) knowsAttributes(filter table.Filter) bool {
	known := db.exchanges.state.get().ErasedAttributes
	names := attributeNames(filter)
	return len(names) > 0 && len(sortedUnion(known, names)) == len(known)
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
