/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

// Projection says which columns a query returns. The others are NULL.
type Projection string

// Values of Projection.
const (
	// AllColumns returns whole rows.
	AllColumns Projection = ""
	// WithoutBodies omits the columns of ClassBody, which hold most of the bytes.
	WithoutBodies Projection = "without_bodies"
	// WithoutTexts omits the columns of ClassText, which repeat parts of the bodies.
	WithoutTexts Projection = "without_texts"
	// ShortColumns omits the columns of ClassBody and ClassText.
	ShortColumns Projection = "short"
)

// Includes reports whether the projection returns a column.
func (p Projection) Includes(column *Column) bool {
	switch p {
	case WithoutBodies:
		return column.Class != ClassBody
	case WithoutTexts:
		return column.Class != ClassText
	case ShortColumns:
		return column.IsShort()
	default:
		return true
	}
}

// Apply returns a copy of an exchange with only the columns of the projection, and with its scores.
func (p Projection) Apply(x *Exchange) *Exchange {
	projected := &Exchange{Scores: x.Scores}
	for _, column := range Columns {
		if p.Includes(column) {
			column.Values(x, func(value Value) { column.Set(projected, value) })
		}
	}
	return projected
}
