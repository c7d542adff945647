/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// FormatVersion is the version of the files that this package writes, and the newest that it reads.
const FormatVersion = 1

// Keys in the key-value metadata of a file.
const (
	// ReportProperty holds the report of a replay, in the file that "sidenote replay --save" writes.
	ReportProperty = "sidenote.report"

	// segmentsProperty has the IDs of the segments in a merged block, with commas between them.
	segmentsProperty = "sidenote.segments"
	versionProperty  = "sidenote.format_version"
)

var schema = newSchema()

func newSchema() *parquet.Schema {
	root := orderedGroup{Group: make(parquet.Group)}
	for _, column := range table.Columns {
		node := parquet.FieldID(columnNode(column), column.ID)
		root.Group[column.Name] = node
		root.fields = append(root.fields, parquet.Group{column.Name: node}.Fields()...)
	}
	return parquet.NewSchema("exchange", root)
}

// orderedGroup keeps its fields in the order of table.Columns, which SELECT * shows. A parquet.Group would sort them
// by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field {
	return g.fields
}

func columnNode(column *table.Column) parquet.Node {
	var node parquet.Node
	switch column.Type {
	case table.TypeTimestamp:
		// DuckDB cannot compare the default, nanoseconds, with a TIMESTAMPTZ.
		return parquet.Encoded(parquet.Timestamp(parquet.Microsecond), &parquet.DeltaBinaryPacked)
	case table.TypeMap:
		text := parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
		return parquet.Map(parquet.FieldID(text, table.MetadataKeyID), parquet.FieldID(text, table.MetadataValueID))
	case table.TypeInt:
		node = parquet.Int(64)
	case table.TypeBool:
		node = parquet.Leaf(parquet.BooleanType)
	case table.TypeString:
		node = parquet.String()
	case table.TypeBytes:
		node = parquet.Leaf(parquet.ByteArrayType)
	}
	if hasDictionary(column) {
		node = parquet.Encoded(node, &parquet.RLEDictionary)
	}
	return parquet.Optional(node)
}

// hasDictionary includes conversation_id, so that its bloom filter is sized by conversations and not by rows.
func hasDictionary(column *table.Column) bool {
	isLabel := column.Class == table.ClassLabel && column.Type != table.TypeBool
	return isLabel || column == table.ConversationIDColumn
}

// hasBounds reports whether a file records the least and the greatest value of a column. They are stored in full and
// several times, so strings without a dictionary have none.
func hasBounds(column *table.Column) bool {
	hasStrings := column.Type == table.TypeString || column.Type == table.TypeBytes
	return !hasStrings || hasDictionary(column)
}

// leafPaths returns the paths of the Parquet columns that store a column: for a map, its keys and its values.
func leafPaths(column *table.Column) [][]string {
	if column.Type == table.TypeMap {
		return [][]string{{column.Name, "key_value", "key"}, {column.Name, "key_value", "value"}}
	}
	return [][]string{{column.Name}}
}

// layout maps a column to the indexes of its leafPaths in a file. It has no entry for a column that the file lacks.
type layout map[*table.Column][]int

var ownLayout, _ = newLayout(schema)

// newLayout checks a file's schema. A file can lack any column but the time, because it may be older than the column.
// It does not matter which fields are optional, because most engines make all of them so. A cursor refuses the NULLs
// that a row cannot hold.
func newLayout(fileSchema *parquet.Schema) (layout, error) {
	fields := fileSchema.Fields()
	leaves := make(layout, len(table.Columns))
	for _, column := range table.Columns {
		index := slices.IndexFunc(fields, func(field parquet.Field) bool { return field.Name() == column.Name })
		if index < 0 {
			continue
		}
		for _, path := range leafPaths(column) {
			wanted, _ := schema.Lookup(path...)
			if column.Type == table.TypeMap {
				entries := fields[index].Fields()
				if len(entries) != 1 || !entries[0].Repeated() {
					return nil, wrongTypeError(column)
				}
				// Writers choose the name of the repeated group.
				path[1] = entries[0].Name()
			}
			actual, exists := fileSchema.Lookup(path...)
			if !exists || !isCompatible(actual, wanted) {
				return nil, wrongTypeError(column)
			}
			leaves[column] = append(leaves[column], actual.ColumnIndex)
		}
	}
	if leaves[table.TimeColumn] == nil {
		return nil, formatError("not an inference table file: missing column time")
	}
	return leaves, nil
}

func wrongTypeError(column *table.Column) error {
	return formatError("not an inference table file: column " + column.Name + " has the wrong type")
}

func nullError(column *table.Column) error {
	if column.Type == table.TypeMap {
		return formatError("not an inference table file: column " + column.Name + " has a NULL key or value")
	}
	return formatError("not an inference table file: column " + column.Name + " has a NULL")
}

// nullability says what the definition levels of a Parquet column mean.
type nullability struct {
	column *table.Column
	// setLevel is the level of a value.
	setLevel int
	// unsetLevel is the level of a NULL or an empty map, or -1 if every row must have a value. A lower level is a NULL
	// map, and one between the two is a NULL that a row cannot hold.
	unsetLevel int
}

// newNullability describes a leaf of a file whose schema has passed newLayout.
func newNullability(fileSchema *parquet.Schema, column *table.Column, path []string) nullability {
	leaf, _ := fileSchema.Lookup(path...)
	n := nullability{column: column, setLevel: leaf.MaxDefinitionLevel}
	switch {
	case column.Type == table.TypeTimestamp:
		n.unsetLevel = -1
	case column.Type == table.TypeMap && leaf.Node.Optional():
		n.unsetLevel = n.setLevel - 2
	default:
		n.unsetLevel = n.setLevel - 1
	}
	return n
}

func isCompatible(actual, wanted parquet.LeafColumn) bool {
	return actual.Node.Type().Kind() == wanted.Node.Type().Kind() &&
		actual.MaxRepetitionLevel == wanted.MaxRepetitionLevel &&
		!hasOtherTimeUnit(actual.Node.Type())
}

func hasOtherTimeUnit(leafType parquet.Type) bool {
	logicalType := leafType.LogicalType()
	if logicalType == nil {
		return false
	}
	timestamp, isTimestamp := logicalType.Value.(*format.TimestampType)
	if !isTimestamp {
		return false
	}
	_, isMicroseconds := timestamp.Unit.Value.(*format.MicroSeconds)
	return !isMicroseconds
}
