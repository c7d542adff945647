/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// furtherLists decides which lists of the responses become columns besides the outputs. A list must have one item per
// row in every response that has it, because a list of two classes also fits a batch of two rows.
type furtherLists struct {
	schema *schema
	// problems says, by name, why a list does not become columns.
	problems map[string]rows.Problem
	// isDistinct has the columns of lists that share a response with an output of the same name.
	isDistinct map[columnKey]bool
}

// add appends the IDs of the lists' columns to ids, and returns the frames that have their cells.
func (f *furtherLists) add(ids []int, lists []rows.List, rowCount int) (_ []int, frames []*rows.Frame) {
	for _, list := range lists {
		key := columnKey{role: outputRole, list: list.Name}
		problem := list.Frame.Problem
		if list.Name == "" || !f.hasCapacity(key, list.Frame.Names) {
			problem = rows.ProblemTooLarge
		}
		switch _, isOmitted := f.problems[list.Name]; {
		case isOmitted:
		case problem == rows.ProblemNone:
			for _, key.name = range list.Frame.Names {
				if id, isOutput := f.schema.ids[columnKey{role: outputRole, name: key.name}]; isOutput && slices.Contains(ids, id) {
					f.isDistinct[key] = true
				}
			}
			ids, _ = f.schema.addFrame(ids, key, &list.Frame, rowCount, false) // It does not limit lists.
			frames = append(frames, &list.Frame)
		case len(f.problems) < maxColumns || f.hasColumns(list.Name):
			f.problems[list.Name] = problem
		}
	}
	return ids, frames
}

func (f *furtherLists) hasCapacity(key columnKey, names []string) bool {
	count := f.schema.listColumns
	for _, key.name = range names {
		if _, isKnown := f.schema.ids[key]; !isKnown {
			count++
		}
	}
	return count <= rows.MaxColumns
}

func (f *furtherLists) hasColumns(list string) bool {
	return slices.ContainsFunc(f.schema.columns, func(c *column) bool { return c.list == list })
}

// settle returns the columns that the lists add to the file. In the schema, it replaces each column of an omitted list
// by nil. A field can be an output in one response and a further list in another, and then has only the output's column.
func (f *furtherLists) settle() (added []*column) {
	for id, c := range f.schema.columns {
		if c.list == "" {
			continue
		}
		outputID, isOutput := f.schema.ids[columnKey{role: outputRole, name: c.name}]
		switch _, isOmitted := f.problems[c.list]; {
		case isOmitted:
			f.schema.columns[id] = nil
		case isOutput && !f.isDistinct[c.columnKey] && f.schema.columns[outputID].kind() == c.kind():
			f.schema.columns[id] = f.schema.columns[outputID]
		default:
			added = append(added, c)
		}
	}
	return added
}

func (f *furtherLists) describe() []string {
	if len(f.problems) == 0 {
		return nil
	}
	var items []string
	for _, name := range slices.Sorted(maps.Keys(f.problems)) {
		reason := string(f.problems[name])
		if f.problems[name] == rows.ProblemRowCount {
			reason = "not one item per row in every response"
		}
		items = append(items, fmt.Sprintf("%s (%s)", strutil.Preview(name), reason))
	}
	return []string{"Warning: these lists of the responses are omitted: " + strutil.JoinFirst(items, maxListed)}
}
