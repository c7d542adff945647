/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func textBody(text string) payload.Body { return payload.Body{Data: []byte(text)} }

// parseSource reads the directive "rows", with the arguments path, names, failed and large. A line "=>"
// separates the request from the response. A body is binary if it begins with "base64 ", CSV with "csv ", and a
// stream with "events ".
func parseSource(t testing.TB, d *datadriven.TestData) rows.Source {
	request, response, _ := strings.Cut(d.Input, "\n=>\n")
	source := rows.Source{Request: parseBody(t, request), Response: parseBody(t, response)}
	path := "/v1/models/m:predict"
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "path":
			path = strings.Join(arg.Vals, "")
		case "names":
			source.FeatureNames = strings.Join(arg.Vals, ",")
		case "large":
			source.Request, source.IsRequestTooLarge = payload.Body{}, true
		case "failed":
			source.HasFailed = true
		default:
			t.Fatalf("%s: unknown argument %s", d.Pos, arg.Key)
		}
	}
	source.Decoder = payload.Detect(payload.Request{Path: path, Body: source.Request}).ForResponse(source.Response)
	return source
}

func parseBody(t testing.TB, text string) payload.Body {
	if table, isCSV := strings.CutPrefix(text, "csv "); isCSV {
		return payload.Body{ContentType: "text/csv", Data: []byte(table)}
	}
	if events, isStream := strings.CutPrefix(text, "events "); isStream {
		return payload.Body{ContentType: "text/event-stream", Data: []byte(events)}
	}
	encoded, isBinary := strings.CutPrefix(text, "base64 ")
	if !isBinary {
		return textBody(text)
	}
	data, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		t.Fatal(err)
	}
	return payload.Body{Data: data}
}

func formatRows(batch *rows.Batch) string {
	if batch.Count == 0 {
		return fmt.Sprintf("no rows: %s\n", batch.Features.Problem)
	}
	var text strings.Builder
	addLine := func(features, outputs []string) {
		line := strings.Join(features, " ") + " => " + strings.Join(outputs, " ")
		text.WriteString(strings.TrimSuffix(line, " => ") + "\n")
	}
	addLine(batch.Features.Names, batch.Outputs.Names)
	for i := range batch.Count {
		addLine(formatCells(batch.Features.Row(i)), formatCells(batch.Outputs.Row(i)))
	}
	if batch.Features.Problem != rows.ProblemNone {
		fmt.Fprintf(&text, "no features: %s\n", batch.Features.Problem)
	}
	if batch.Outputs.Problem != rows.ProblemNone {
		fmt.Fprintf(&text, "no outputs: %s\n", batch.Outputs.Problem)
	}
	for _, omission := range slices.Concat(batch.Features.Omitted, batch.Outputs.Omitted) {
		fmt.Fprintf(&text, "omitted %s: %s\n", omission.Name, omission.Problem)
	}
	if batch.NamesProblem != rows.ProblemNone {
		fmt.Fprintf(&text, "no names: %s\n", batch.NamesProblem)
	}
	return text.String()
}

func formatCells(cells []rows.Cell) []string {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		switch cell.Kind {
		case rows.CellMissing:
			texts[i] = "-"
		case rows.CellNumber:
			texts[i] = cell.String()
		case rows.CellCategory:
			texts[i] = strconv.Quote(cell.String())
		}
	}
	return texts
}

// TestRows uses one reader for all cases, so it also shows that nothing of one exchange reaches the next.
func TestRows(t *testing.T) {
	var reader rows.Reader
	datadriven.Walk(t, "testdata", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			batch := reader.Read(parseSource(t, d))
			checkRows(t, batch)
			return formatRows(batch)
		})
	})
}

// checkRows checks what the documentation of Batch promises.
func checkRows(t *testing.T, batch *rows.Batch) {
	t.Helper()
	if (batch.Count == 0) != (batch.Features.Problem != rows.ProblemNone && batch.Outputs.Problem != rows.ProblemNone) {
		t.Fatalf("%d rows with the problem %q", batch.Count, batch.Features.Problem)
	}
	seen := make(map[string]bool)
	for _, frame := range []rows.Frame{batch.Features, batch.Outputs} {
		hasProblem := frame.Problem != rows.ProblemNone
		isBounded := len(frame.Names) <= rows.MaxColumns && len(frame.Cells) <= rows.MaxCells
		if hasProblem != (len(frame.Names) == 0) || len(frame.Cells) != batch.Count*len(frame.Names) || !isBounded {
			t.Fatalf("%d rows, %d names, %d cells, problem %q",
				batch.Count, len(frame.Names), len(frame.Cells), frame.Problem)
		}
		for _, name := range frame.Names {
			if name == "" || seen[name] || !utf8.ValidString(name) {
				t.Fatalf("the name %q is empty, repeated or invalid", name)
			}
			seen[name] = true
		}
		for _, cell := range frame.Cells {
			isFinite := !math.IsNaN(cell.Number) && !math.IsInf(cell.Number, 0)
			if cell.Kind > rows.CellCategory || !isFinite || !utf8.ValidString(cell.Category) {
				t.Fatalf("invalid cell %+v", cell)
			}
		}
	}
}

func FuzzRows(f *testing.F) {
	paths := []string{
		"", "/invocations", "/inference.GRPCInferenceService/ModelInfer",
		"/inference.GRPCInferenceService/ModelStreamInfer",
	}
	files, err := filepath.Glob("testdata/*")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		datadriven.RunTestAny(f, file, func(_ testing.TB, d *datadriven.TestData) string {
			source := parseSource(f, d)
			var path uint8
			if strings.Contains(fmt.Sprint(d.CmdArgs), "GRPC") {
				path = 2
			}
			f.Add(source.Request.Data, source.Response.Data, source.FeatureNames, path,
				source.Request.ContentType != "", source.Response.ContentType != "")
			return d.Expected
		})
	}
	contentTypes := map[bool]string{true: "text/csv"}
	f.Fuzz(func(t *testing.T, request, response []byte, names string, path uint8, isCSV, isCSVResponse bool) {
		source := rows.Source{
			Decoder:      payload.ForPath(paths[int(path)%len(paths)]),
			Request:      payload.Body{ContentType: contentTypes[isCSV], Data: bytes.Clone(request)},
			Response:     payload.Body{ContentType: contentTypes[isCSVResponse], Data: bytes.Clone(response)},
			FeatureNames: names,
		}
		var reader rows.Reader
		first := formatRows(reader.Read(source))
		batch := reader.Read(source)
		checkRows(t, batch)
		clear(source.Request.Data)
		clear(source.Response.Data)
		if second := formatRows(batch); second != first {
			t.Fatalf("the rows alias a body, or depend on the previous exchange:\n%s\n%s", first, second)
		}
	})
}

func repeatJSON(element string, count int) string {
	return "[" + strings.Join(slices.Repeat([]string{element}, count), ",") + "]"
}

func TestRowBounds(t *testing.T) {
	wideRow := repeatJSON("1", rows.MaxColumns)
	tests := map[string]struct {
		instances string
		wantCells int
	}{
		"many rows":             {repeatJSON("[1,2]", 3000), 6000},
		"all columns":           {repeatJSON(wideRow, 1), rows.MaxColumns},
		"too many columns":      {repeatJSON(repeatJSON("1", rows.MaxColumns+1), 1), 0},
		"wide field":            {`[{"b":` + wideRow + `,"a":1},{"b":` + wideRow + `,"a":2}]`, 2},
		"wide field that fits":  {repeatJSON(`{"a":1,"b":`+repeatJSON("1", 3000)+`}`, 2), 6002},
		"wide list":             {`{"b":[` + wideRow + `],"a":[[1,2]]}`, 2},
		"long list":             {`{"b":` + repeatJSON("1", rows.MaxCells+1) + `,"a":[[1,2]]}`, 2},
		"long text to repeat":   {`{"a":` + repeatJSON("[1]", 1000) + `,"b":"` + strings.Repeat("x", 40_000) + `"}`, 1000},
		"wide row to repeat":    {`{"a":` + repeatJSON("[1]", 1000) + `,"b":[` + repeatJSON("1", 2000) + `]}`, 1000},
		"too many cells":        {repeatJSON("1", rows.MaxCells+1), 0},
		"too many absent cells": {`[{"a":` + wideRow + `}` + strings.Repeat(",{}", 256) + `]`, 0},
		"long prefix":           {`{"a":[1],"` + strings.Repeat("b", 1025) + `":{}}`, 0},
		"long name":             {`[{"` + strings.Repeat("a", 1025) + `":1}]`, 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var reader rows.Reader
			request := textBody(`{"instances":` + test.instances + `}`)
			features := reader.Read(rows.Source{Decoder: payload.ForPath(""), Request: request}).Features
			isTooLarge := features.Problem == rows.ProblemTooLarge
			if len(features.Cells) != test.wantCells || isTooLarge != (test.wantCells == 0) {
				t.Errorf("got %d cells and %q, want %d cells", len(features.Cells), features.Problem, test.wantCells)
			}
		})
	}
}

// batchSources returns exchanges with count rows of 30 features.
func batchSources(count int) map[string]rows.Source {
	var values, fields []string
	for i := range 30 {
		values = append(values, fmt.Sprintf("%.6f", math.Sqrt(float64(i+2))))
		fields = append(fields, fmt.Sprintf(`"name%d":%s`, i, values[i]))
	}
	row := strings.Join(values, ",")
	tensor := fmt.Sprintf(`{"inputs":[{"name":"x","datatype":"FP32","shape":[%d,30],`, count)
	requests := map[string]payload.Body{
		"lists":   textBody(`{"instances":` + repeatJSON("["+row+"]", count) + `}`),
		"records": textBody(`{"instances":` + repeatJSON("{"+strings.Join(fields, ",")+"}", count) + `}`),
		"tensor":  textBody(tensor + `"data":` + repeatJSON(row, count) + `}]}`),
		"binary": textBody(fmt.Sprintf(`%s"parameters":{"binary_data_size":%d}}]}%s`,
			tensor, 4*30*count, strings.Repeat("33\xa3@", 30*count))),
		"csv": {ContentType: "text/csv", Data: []byte(strings.Repeat(row+"\n", count))},
	}
	sources := make(map[string]rows.Source)
	for name, request := range requests {
		response := textBody(`{"predictions":` + repeatJSON(`"yes"`, count) + `}`)
		sources[name] = rows.Source{Decoder: payload.ForPath(""), Request: request, Response: response}
	}
	return sources
}

func TestRowsDoNotAllocatePerCell(t *testing.T) {
	const count = 20
	for name, source := range batchSources(count) {
		var reader rows.Reader
		if batch := reader.Read(source); len(batch.Features.Cells) != 30*count || len(batch.Outputs.Cells) != count {
			t.Fatalf("%s: got %s", name, formatRows(batch))
		}
		if allocations := testing.AllocsPerRun(5, func() { reader.Read(source) }); allocations > 3*count {
			t.Errorf("%s: %v allocations for %d rows", name, allocations, count)
		}
	}
}

func BenchmarkRows(b *testing.B) {
	for _, count := range []int{1, 100} {
		for name, source := range batchSources(count) {
			b.Run(fmt.Sprintf("%s/%d", name, count), func(b *testing.B) {
				b.ReportAllocs()
				var reader rows.Reader
				for b.Loop() {
					reader.Read(source)
				}
			})
		}
	}
}
