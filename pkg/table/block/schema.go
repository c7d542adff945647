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
	// ReportProperty holds the report of a replay.
	ReportProperty = "sidenote.report"

	versionProperty = "sidenote.format_version"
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

// orderedGroup keeps its fields in the order of table.Columns. A parquet.Group would sort them by name, and Telegraf
// misaligns the columns that follow a map.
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
func newLayout(fileSchema *parquet.Schema) (layout, error) {
	fields := fileSchema.Fields()
	leaves := make(layout, len(table.Columns))
	for _, column := range table.Columns {
		if !slices.ContainsFunc(fields, func(field parquet.Field) bool { return field.Name() == column.Name }) {
			continue
		}
		for _, path := range leafPaths(column) {
			wanted, _ := schema.Lookup(path...)
			actual, exists := fileSchema.Lookup(path...)
			if !exists || !isCompatible(actual, wanted) {
				return nil, formatError("not an inference table file: column " + column.Name + " has the wrong type")
			}
			leaves[column] = append(leaves[column], actual.ColumnIndex)
		}
	}
	if leaves[table.TimeColumn] == nil {
		return nil, formatError("not an inference table file: missing column time")
	}
	return leaves, nil
}

func isCompatible(actual, wanted parquet.LeafColumn) bool {
	return actual.Node.Type().Kind() == wanted.Node.Type().Kind() &&
		actual.MaxRepetitionLevel == wanted.MaxRepetitionLevel &&
		actual.MaxDefinitionLevel == wanted.MaxDefinitionLevel &&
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
