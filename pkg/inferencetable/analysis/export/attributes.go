/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxAttributes bounds the columns of attributes, because senders can invent names.
const maxAttributes = 1000

// unexportedAttributes identify a person or a conversation, or are already in the names of the features.
var unexportedAttributes = []string{
	cloudevent.UserID, cloudevent.SessionID, cloudevent.ThreadID, cloudevent.ParentThreadID, cloudevent.FeatureNames,
}

// attribute is the value of a metadata attribute, which applies to all rows of a batch.
type attribute struct {
	name, value string
}

// attributeColumns collects the text columns metadata.NAME.
type attributeColumns struct {
	byName map[string]*column
	// isFull is set once an attribute is omitted because of maxAttributes.
	isFull bool
}

// add appends the exported attributes of an exchange to values.
func (a *attributeColumns) add(values []attribute, x *table.Exchange) []attribute {
	for name, value := range x.Metadata {
		isMarker := strings.HasPrefix(name, table.RedactedIDKey("")) || strings.HasPrefix(name, table.UnkeyedMarker(""))
		if value == "" || isMarker || slices.Contains(unexportedAttributes, name) {
			continue
		}
		if a.byName[name] == nil {
			if len(a.byName) == maxAttributes {
				a.isFull = true
				continue
			}
			a.byName[strings.Clone(name)] = &column{columnKey: columnKey{role: attributeRole, name: table.MetadataPrefix + name}}
		}
		a.byName[name].texts++
		values = append(values, attribute{name: name, value: value})
	}
	return values
}

func (a *attributeColumns) sorted() (columns []*column) {
	for _, name := range slices.Sorted(maps.Keys(a.byName)) {
		columns = append(columns, a.byName[name])
	}
	return columns
}

func (a *attributeColumns) describe() []string {
	if !a.isFull {
		return nil
	}
	return []string{fmt.Sprintf("Warning: only the first %d attributes have columns. Select fewer requests", maxAttributes)}
}
