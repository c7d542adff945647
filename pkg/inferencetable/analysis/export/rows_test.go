/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestRedactedValuesDoNotChangeTypes(t *testing.T) {
	const response = `{"predictions":[1]}`
	exporter := Exporter{Querier: chatQuerier{exchanges: []*table.Exchange{
		{Request: `{"instances":[{"age":41,"zip":10115,"mail":"none","stars":"***"}]}`, Response: response},
		{
			Request:  `{"instances":[{"age":52,"zip":"***","mail":"<EMAIL_ADDRESS>","stars":"*","ssn":"***"}]}`,
			Response: `{"predictions":["***"]}`, Redacted: true, RequestRedacted: true,
		},
	}}}
	var out bytes.Buffer
	summary, err := exporter.WriteRows(t.Context(), &out, RowOptions{TempDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	wantNotes := []string{
		"NULL where a request lacks the feature: ssn (1 row)",
		"A placeholder where the value was redacted: mail (1 row), ssn (1 row)",
		"NULL where the number was redacted: zip (1 row), prediction (1 row)",
	}
	if diff := cmp.Diff(wantNotes, summary.Notes); diff != "" {
		t.Errorf("notes (-want +got):\n%s", diff)
	}

	number, text := rows.NumberCell, rows.ParseCell
	want := map[string][]rows.Cell{
		"age":        {number(41), number(52)},
		"zip":        {number(10115), {}},
		"mail":       {text("none"), text("<EMAIL_ADDRESS>")},
		"stars":      {text("***"), text("*")},
		"ssn":        {{}, text("***")},
		"prediction": {number(1), {}},
	}
	if diff := cmp.Diff(want, readColumns(t, out.Bytes())); diff != "" {
		t.Errorf("columns (-want +got):\n%s", diff)
	}
}

func TestScoresAreColumns(t *testing.T) {
	exporter := Exporter{Querier: chatQuerier{exchanges: []*table.Exchange{
		{Request: `{"instances":[{"age":1}]}`},
		{Request: `{"instances":[{"age":2},{"age":3}]}`, Scores: []table.Score{
			{Name: "fair", Value: new(1.0), ID: "a"},
			{Name: "fair", Value: new(0.0), ID: "b"},
			{Name: "review", Label: "late", ID: "a"},
		}},
	}}}
	var out bytes.Buffer
	if _, err := exporter.WriteRows(t.Context(), &out, RowOptions{TempDir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	number, text := rows.NumberCell, rows.ParseCell
	want := map[string][]rows.Cell{
		"age":          {number(1), number(2), number(3)},
		"score.fair":   {{}, number(0.5), number(0.5)},
		"score.review": {{}, text("late"), text("late")},
	}
	if diff := cmp.Diff(want, readColumns(t, out.Bytes())); diff != "" {
		t.Errorf("columns (-want +got):\n%s", diff)
	}
}

// readColumns returns the columns of a file that follow fixedFields.
func readColumns(t *testing.T, file []byte) map[string][]rows.Cell {
	path := filepath.Join(t.TempDir(), "rows.parquet")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := flatparquet.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	got := make(map[string][]rows.Cell)
	for _, column := range reader.Columns()[len(fixedFields):] {
		for value, err := range reader.Values(t.Context(), column) {
			if err != nil {
				t.Fatal(err)
			}
			got[column.Name] = append(got[column.Name], value)
		}
	}
	return got
}
