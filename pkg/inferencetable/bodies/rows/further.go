/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// List is a list in a response that is not among its outputs, such as probabilities beside predictions.
type List struct {
	Name string
	// Frame has one row for each item, or a Problem. Its names are unique only within the list.
	Frame Frame
}

// FurtherLists returns the lists of the response that the last [Reader.Read] has left out of Batch.Outputs. They are
// valid until the next Read.
func (r *Reader) FurtherLists() []List {
	envelope := r.response.envelope
	if r.batch.Count == 0 || !envelope.object.Exists() {
		return nil
	}
	var lists []List
	var walker parser
	spareCells := r.response.maxCells
	for name, value := range walker.leaves(envelope.object) {
		if !value.IsArray() || envelope.isOutput(name) {
			continue
		}
		if len(lists) == MaxColumns {
			break
		}
		list := List{Name: ownedString(name), Frame: Frame{Problem: ProblemRowCount}}
		switch {
		case r.batch.Outputs.Problem == ProblemRowOrder:
			list.Frame.Problem = ProblemRowOrder
		case seriesLength(value) == r.batch.Count:
			list.Frame = r.further.parseFurtherList(name, value, spareCells)
			spareCells -= len(list.Frame.Cells)
		}
		// If a name is repeated, the last value counts, as in the parsers of clients.
		lists = append(slices.DeleteFunc(lists, func(l List) bool { return l.Name == list.Name }), list)
	}
	return lists
}

// envelope is a response of which only some fields are outputs.
type envelope struct {
	object gjson.Result
	// outputs has the names of those fields.
	outputs []string
}

// isOutput reports whether a name from [parser.leaves] is one of the outputs, or is nested in one.
func (e envelope) isOutput(leaf string) bool {
	return slices.ContainsFunc(e.outputs, func(name string) bool {
		return leaf == name || strings.HasPrefix(leaf, name+".")
	})
}

// parseFurtherList returns a list of scalars, lists or records as a frame with one row per item.
func (p *parser) parseFurtherList(name string, list gjson.Result, maxCells int) Frame {
	p.maxCells = maxCells
	p.reset(roleResponse)
	var t table
	if startsWith(list.Raw, "[{") || isListOfRecordLists(list) {
		t = p.parseBatch(list).preferred
		for i, c := range t.columns {
			t.columns[i].name = strings.TrimSuffix(name+"."+c.name, ".")
		}
	} else {
		p.addList(name, list)
		t = p.arraySet(false).join()
	}
	if p.hasFailed() {
		return Frame{Problem: p.problem}
	}
	names := formatNames(t.columns, "list")
	makeUnique(names, make(map[string]bool))
	frame := t.frame(names)
	frame.Cells = slices.Clone(frame.Cells) // The next list reuses the parser's memory.
	return frame
}
