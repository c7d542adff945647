/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

type columnKey struct {
	role role
	name string
	// list is the name of the further list that an output comes from, if any.
	list string
}

// column is a feature, an output, a score, a label or an attribute.
type column struct {
	columnKey
	// rows counts the rows that include the column, even if empty.
	rows int
	// valueCounts counts the values of the requests that did not fail, and failed those of the others.
	valueCounts
	failed valueCounts
	// fieldName and position say where the column is in the file. They are set by schema.place.
	fieldName string
	position  int
}

// valueCounts counts values by type. Redacted values are not included in texts.
type valueCounts struct {
	numbers, texts, redacted int
}

func (v *valueCounts) count(cell rows.Cell) {
	switch {
	case cell.IsRedacted:
		v.redacted++
	case cell.Kind == rows.CellNumber:
		v.numbers++
	case cell.Kind == rows.CellCategory:
		v.texts++
	}
}

// deciding returns the values that decide the column's type. A request often fails because a value has the wrong type,
// so failed requests decide only if no other request has a value.
func (c *column) deciding() valueCounts {
	if c.valueCounts == (valueCounts{}) {
		return c.failed
	}
	return c.valueCounts
}

// kind returns the column's type: Text if any deciding value is text or all are redacted, and otherwise Number.
func (c *column) kind() flatparquet.Kind {
	values := c.deciding()
	isAllRedacted := values.redacted > 0 && values.numbers == 0
	if values.texts > 0 || isAllRedacted {
		return flatparquet.Text
	}
	return flatparquet.Number
}

func (c *column) convert(cell rows.Cell) flatparquet.Value {
	switch {
	case cell.Kind == rows.CellMissing:
		return flatparquet.Value{}
	case c.kind() == flatparquet.Text:
		return flatparquet.Value{Kind: flatparquet.Text, Text: cell.String()}
	case cell.Kind == rows.CellCategory: // A placeholder, or the text of a failed request, among numbers.
		return flatparquet.Value{}
	default:
		return flatparquet.Value{Kind: flatparquet.Number, Number: cell.Number}
	}
}
