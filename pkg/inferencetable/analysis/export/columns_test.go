/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// describeExport returns a line for each column after the fixed ones, and then the notes. Text is in quotes.
func describeExport(t *testing.T, labels string, exchanges ...*table.Exchange) []string {
	t.Helper()
	dir := t.TempDir()
	options := RowOptions{TempDir: dir}
	var err error
	if labels != "" {
		if options.Labels, err = ReadLabels(strings.NewReader(labels)); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	summary, err := (&Exporter{Querier: chatQuerier{exchanges: exchanges}}).WriteRows(t.Context(), &out, options)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "rows.parquet")
	if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := flatparquet.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()

	var lines []string
	for _, column := range reader.Columns()[len(fixedFields):] {
		line := column.Name + ":"
		for cell, err := range reader.Values(t.Context(), column) {
			switch {
			case err != nil:
				t.Fatal(err)
			case cell.Kind == rows.CellMissing:
				line += " -"
			case cell.Kind == rows.CellCategory:
				line += " '" + cell.Category + "'"
			default:
				line += " " + cell.String()
			}
		}
		lines = append(lines, line)
	}
	return append(lines, summary.Notes...)
}

func TestFurtherLists(t *testing.T) {
	const (
		one, two  = `{"instances":[{"x":1}]}`, `{"instances":[{"x":2},{"x":3}]}`
		omitted   = "Warning: these lists of the responses are omitted: "
		notPerRow = " (not one item per row in every response)"
	)
	for name, test := range map[string]struct{ bodies, want []string }{
		"batches of one and two rows": {
			[]string{one, `{"probabilities":[0.9],"predictions":[1]}`, two, `{"predictions":[1,0],"probabilities":[0.8,0.1],"v":7}`},
			[]string{"x: 1 2 3", "prediction: 1 1 0", "probabilities: 0.9 0.8 0.1"},
		},
		"only some responses have it": {
			[]string{one, `{"predictions":[1]}`, two, `{"predictions":[1,0],"why":["a",null]}`},
			[]string{"x: 1 2 3", "prediction: 1 1 0", "why: - 'a' -"},
		},
		"a matrix, records and a nested list": {
			[]string{two, `{"outputs":[1,0],"p":[[0.2,0.8],[0.9,0.1]],"top":[{"k":"a"},{"k":"b"}],"debug":{"ms":[4,5]}}`},
			[]string{"x: 2 3", "prediction: 1 0", "p_0: 0.2 0.9", "p_1: 0.8 0.1", "top.k: 'a' 'b'", "debug.ms: 4 5"},
		},
		"a list that fits only by chance": {
			[]string{two, `{"predictions":[1,0],"classes":["a","b"]}`, one, `{"predictions":[1],"classes":["a","b"]}`},
			[]string{"x: 2 3 1", "prediction: 1 0 1", omitted + "classes" + notPerRow},
		},
		"a list that fits only later": {
			[]string{one, `{"predictions":[1],"classes":["a","b"]}`, two, `{"predictions":[1,0],"classes":["a","b"]}`},
			[]string{"x: 1 2 3", "prediction: 1 1 0", omitted + "classes" + notPerRow},
		},
		"ragged items": {
			[]string{two, `{"predictions":[1,0],"tags":[["a"],["b","c"]]}`},
			[]string{"x: 2 3", "prediction: 1 0", omitted + "tags (rows or columns of different lengths)"},
		},
		"outputs in an object are no further lists": {
			[]string{two, `{"predictions":{"a":[1,0],"b":[2,3]}}`},
			[]string{"x: 2 3", "a: 1 0", "b: 2 3"},
		},
		"plain JSON": {
			[]string{two, `{"p":[0.8,0.1],"results":[{"y":1},{"y":0}],"classes":["a","b","c"]}`},
			[]string{"x: 2 3", "y: 1 0", "p: 0.8 0.1", omitted + "classes" + notPerRow},
		},
		"an output of another response": {
			[]string{one, `{"y":[1],"p":[0.9]}`, two, `{"results":[{"y":1},{"y":0}],"p":[0.8,0.1]}`},
			[]string{"x: 1 2 3", "y: 1 1 0", "p: 0.9 0.8 0.1"},
		},
		"names that are taken": {
			[]string{two, `{"predictions":[1,0],"x":[8,9],"prediction":[6,7]}`},
			[]string{
				"x: 2 3", "prediction: 1 0", "output_x: 8 9", "output_prediction: 6 7",
				"Renamed, because the name is taken: x to output_x, prediction to output_prediction",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var exchanges []*table.Exchange
			for i := 0; i < len(test.bodies); i += 2 {
				exchanges = append(exchanges, &table.Exchange{Request: test.bodies[i], Response: test.bodies[i+1]})
			}
			if diff := cmp.Diff(test.want, describeExport(t, "", exchanges...)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestFailedRequestsDoNotDecideTypes(t *testing.T) {
	got := describeExport(t, "",
		&table.Exchange{Request: `{"tenure":3,"plan":"a","note":null}`, Response: `{"predictions":[1],"p":[0.5]}`},
		&table.Exchange{Request: `{"tenure":"x","plan":7,"note":"n"}`, Response: `{"detail":[1,2]}`, Failed: new(true)},
		&table.Exchange{Request: `{"tenure":5,"plan":"b","note":null}`, Failed: new(true)},
	)
	want := []string{
		"tenure: 3 - 5", "plan: 'a' '7' 'b'", "note: - 'n' -", "prediction: 1 - -", "p: 0.5 - -",
		"No outputs in 2 rows: failed request",
		"NULL where a failed request has text instead of a number: tenure (1 row)",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestNewColumnsFollowTheLabels(t *testing.T) {
	got := describeExport(t, "x,label\n1,0\n2,1",
		&table.Exchange{
			Request: `{"instances":[{"x":1,"metadata":{"team":"f"}}]}`, Response: `{"predictions":[1],"p":[0.5]}`,
			Scores: []table.Score{{Name: "fair", Value: new(1.0), ID: "a"}},
			Metadata: map[string]string{
				"team": "risk", "permille": "007", "userid": "u", "sessionid": "s", "threadid": "t", "featurenames": "x",
				"parentthreadid":              "p",
				table.RedactedIDKey("userid"): "true", table.UnkeyedMarker("email"): "true",
			},
		},
		&table.Exchange{
			Request:  `{"instances":[{"x":2,"metadata":{"team":"g"}},{"x":3,"metadata":{"team":"h"}}]}`,
			Response: `{"predictions":[1,0]}`, Metadata: map[string]string{"permille": "5", "team": ""},
		},
	)
	want := []string{
		"x: 1 2 3", "metadata.team: 'f' 'g' 'h'", "prediction: 1 1 0", "score.fair: 1 - -", "label: 0 1 -", "p: 0.5 - -",
		"metadata.permille: '007' '5' '5'", "attribute_metadata.team: 'risk' - -",
		"Renamed, because the name is taken: metadata.team to attribute_metadata.team",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestInventedNamesDoNotFailAnExport(t *testing.T) {
	x := &table.Exchange{Request: `{"x":1}`, Metadata: make(map[string]string)}
	wide := "[[0" + strings.Repeat(",0", rows.MaxColumns-1) + "]]"
	x.Response = `{"predictions":[1],"a":[1],"b":` + wide + "}"
	for i := range maxAttributes + 1 {
		x.Metadata[fmt.Sprint("name", i)] = "value"
	}
	got := describeExport(t, "", x)
	want := []string{
		"Warning: these lists of the responses are omitted: b (too many values)",
		"Warning: only the first 1000 attributes have columns. Select fewer requests",
	}
	if diff := cmp.Diff(want, got[min(len(got), len([]string{"x", "prediction", "a"})+maxAttributes):]); diff != "" {
		t.Errorf("notes (-want +got):\n%s", diff)
	}
}
