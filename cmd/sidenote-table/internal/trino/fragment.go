/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// namePattern matches the names that a statement may quote.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// template is trusted SQL. Only constants convert to it implicitly, which keeps user input out of statements.
type template string

// fragment is a piece of SQL with its parameters. Its text comes only from constants and validated names.
type fragment struct {
	text string
	// parameters holds a value for each question mark in the text.
	parameters []any
	// columns lists the exchange columns that text references.
	columns []string
}

// build fills each question mark of a template. A fragment is inserted, and any other argument becomes a parameter.
func build(text template, arguments ...any) fragment {
	pieces := strings.Split(string(text), "?")
	if len(pieces) != len(arguments)+1 {
		panic("trino: wrong number of arguments for " + text)
	}
	parts := []fragment{{text: pieces[0]}}
	for i, argument := range arguments {
		part, isFragment := argument.(fragment)
		if !isFragment {
			part = fragment{text: "?", parameters: []any{argument}}
		}
		parts = append(parts, part, fragment{text: pieces[i+1]})
	}
	return join("", parts)
}

func join(separator template, parts []fragment) fragment {
	var joined fragment
	var texts []string
	for _, part := range parts {
		texts = append(texts, part.text)
		joined.parameters = append(joined.parameters, part.parameters...)
		joined.columns = append(joined.columns, part.columns...)
	}
	joined.text = strings.Join(texts, string(separator))
	return joined
}

// column returns the value of a column. The files of an earlier release have NULL in place of a default.
func column(c *table.Column) fragment {
	quoted := `"` + c.Name + `"`
	text := quoted
	if c.HasDefault {
		text = "coalesce(" + quoted + ", " + c.Format(c.Default) + ")"
	}
	return fragment{text: text, columns: []string{quoted}}
}

// union returns a UNION ALL of the tables, with only the columns that the SQL fragments in readers use.
func union(tables [][]string, readers ...fragment) (fragment, error) {
	columns := slices.Compact(slices.Sorted(slices.Values(join("", readers).columns)))
	var branches []string
	for _, identifier := range tables {
		last := len(identifier) - 1
		// Trino joins the levels of a nested Iceberg namespace with dots.
		schema, name := strings.Join(identifier[:last], "."), identifier[last]
		if !namePattern.MatchString(schema) || !namePattern.MatchString(name) {
			return fragment{}, fmt.Errorf("cannot query the table %q through Trino: "+
				"use only letters, digits, _ and - in the catalog's namespace", identifier)
		}
		branches = append(branches, fmt.Sprintf(`SELECT %s FROM "%s"."%s"`, strings.Join(columns, ", "), schema, name))
	}
	slices.Sort(branches)
	return fragment{text: "(" + strings.Join(slices.Compact(branches), "\nUNION ALL ") + ")"}, nil
}

// defineKeys returns a CROSS JOIN UNNEST clause that adds each expression to a relation as a column. It also returns
// the column names, such as key0 and key1 for the prefix "key".
//
// Every key of a GROUP BY or a JOIN over a union must be defined like this. Trino's optimizer cannot see through
// UNNEST, so it scans all tables in one stage. Otherwise each table gets a stage, and Trino refuses more than 150.
func defineKeys(prefix template, expressions ...fragment) (clause fragment, names []fragment) {
	var arrays []fragment
	for i, expression := range expressions {
		arrays = append(arrays, build("ARRAY[?]", expression))
		names = append(names, fragment{text: fmt.Sprint(prefix, i)})
	}
	return build("CROSS JOIN UNNEST(?) AS ?(?)", join(", ", arrays), build(prefix), join(", ", names)), names
}
