/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// sqlTypes are the names under which query engines such as DuckDB show the types of columns.
var sqlTypes = map[table.Type]string{
	table.TypeTimestamp: "TIMESTAMP WITH TIME ZONE",
	table.TypeFloat:     "DOUBLE",
	table.TypeInt:       "BIGINT",
	table.TypeBool:      "BOOLEAN",
	table.TypeString:    "VARCHAR",
	table.TypeBytes:     "BLOB",
	table.TypeMap:       "MAP(VARCHAR, VARCHAR)",
}

func renderTableColumns(out *bytes.Buffer) error {
	out.WriteString("# Inference table columns\n\n" +
		"Each row is one exchange. [SQL queries](export.md#sql) and `sidenote find -o json` " +
		"use these names. JSON omits NULL, and false in a column that is never NULL. " +
		"The ID is the column's Iceberg field ID. " +
		"A [text search](search.md#full-text-search), and so an erasure by text, " +
		"reads the columns that are marked as searched.\n\n")

	comments, err := exchangeFieldComments()
	if err != nil {
		return err
	}
	fields := reflect.VisibleFields(reflect.TypeFor[table.Exchange]())

	header := []string{"Column", "ID", "Type", "Searched", "Description"}
	requests, scores, replays := markdownTable{header}, markdownTable{header}, markdownTable{header}
	for i, column := range table.Columns {
		name := fields[i].Name
		prefix := name + " is "
		description, ok := strings.CutPrefix(comments[name], prefix)
		if !ok {
			return fmt.Errorf("the doc comment of table.Exchange.%s must start with %q", name, prefix)
		}
		description = capitalize(description)

		sqlType, ok := sqlTypes[column.Type]
		if !ok {
			return fmt.Errorf("the type of column %s is missing from sqlTypes", column.Name)
		}
		searched := "no"
		if column.IsSearched {
			searched = "yes"
		}
		row := []string{code(column.Name), strconv.Itoa(column.ID), sqlType, searched, escapeMarkup(description)}
		switch {
		case table.RequestFile.Has(column):
			requests = append(requests, row)
		case table.ScoreFile.Has(column):
			scores = append(scores, row)
		default:
			replays = append(replays, row)
		}
	}
	requests.writeTo(out)
	out.WriteString("\n## Scores\n\n" +
		"Each row in `scores/` is one version of a score. It has the `time`, `namespace`, `service`, `source` and " +
		"`correlation_id` of its exchange, and only the `--team-by` attribute in `metadata`. " +
		"It also has its own `search_text`, and these columns:\n\n")
	scores.writeTo(out)
	out.WriteString("\n## Replays\n\n" +
		"The file of `sidenote replay --save` has the columns of an exchange, and these:\n\n")
	replays.writeTo(out)
	return nil
}

// exchangeFieldComments returns the doc comments of table.Exchange by field name.
func exchangeFieldComments() (map[string]string, error) {
	specs, err := parseSpecs[*ast.TypeSpec]("pkg/inferencetable/table")
	if err != nil {
		return nil, err
	}
	index := slices.IndexFunc(specs, func(spec *ast.TypeSpec) bool { return spec.Name.Name == "Exchange" })
	if index < 0 {
		return nil, errors.New("pkg/inferencetable/table has no type Exchange")
	}

	comments := make(map[string]string)
	for _, field := range specs[index].Type.(*ast.StructType).Fields.List {
		comments[field.Names[0].Name] = commentText(field.Doc)
	}
	return comments, nil
}
