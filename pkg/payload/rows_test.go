/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// parseRowSource reads the directive "rows", with the arguments path, names and failed. A line "=>"
// separates the request from the response. A body is binary if it begins with "base64 ", and CSV with "csv ".
func parseRowSource(t testing.TB, d *datadriven.TestData) payload.RowSource {
	request, response, _ := strings.Cut(d.Input, "\n=>\n")
	source := payload.RowSource{Request: parseRowBody(t, request), Response: parseRowBody(t, response)}
	path := "/v1/models/m:predict"
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "path":
			path = strings.Join(arg.Vals, "")
		case "names":
			source.FeatureNames = strings.Join(arg.Vals, ",")
		case "failed":
			source.HasFailed = true
		default:
			t.Fatalf("%s: unknown argument %s", d.Pos, arg.Key)
		}
	}
	source.Decoder = payload.Detect(payload.Request{Path: path, Body: source.Request})
	return source
}

func parseRowBody(t testing.TB, text string) payload.Body {
	if table, isCSV := strings.CutPrefix(text, "csv "); isCSV {
		return payload.Body{ContentType: "text/csv", Data: []byte(table)}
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

func formatRows(rows *payload.Rows) string {
	if rows.Count == 0 {
		return fmt.Sprintf("no rows: %s\n", rows.Features.Problem)
	}
	var text strings.Builder
	addLine := func(features, outputs []string) {
		line := strings.Join(features, " ") + " => " + strings.Join(outputs, " ")
		text.WriteString(strings.TrimSuffix(line, " => ") + "\n")
	}
	addLine(rows.Features.Names, rows.Outputs.Names)
	for i := range rows.Count {
		addLine(formatCells(rows.Features.Row(i)), formatCells(rows.Outputs.Row(i)))
	}
	if rows.Outputs.Problem != payload.ProblemNone {
		fmt.Fprintf(&text, "no outputs: %s\n", rows.Outputs.Problem)
	}
	if rows.NamesProblem != payload.ProblemNone {
		fmt.Fprintf(&text, "no names: %s\n", rows.NamesProblem)
	}
	return text.String()
}

func formatCells(cells []payload.Cell) []string {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		switch cell.Kind {
		case payload.CellMissing:
			texts[i] = "-"
		case payload.CellNumber:
			texts[i] = cell.String()
		case payload.CellCategory:
			texts[i] = strconv.Quote(cell.String())
		}
	}
	return texts
}

// TestRows uses one reader for all cases, so it also shows that nothing of one exchange reaches the next.
func TestRows(t *testing.T) {
	var reader payload.RowReader
	datadriven.Walk(t, "testdata/rows", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			rows := reader.Read(parseRowSource(t, d))
			checkRows(t, rows)
			return formatRows(rows)
		})
	})
}

// checkRows checks what the documentation of Rows promises.
func checkRows(t *testing.T, rows *payload.Rows) {
	t.Helper()
	if (rows.Count == 0) != (rows.Features.Problem != payload.ProblemNone) {
		t.Fatalf("%d rows with the problem %q", rows.Count, rows.Features.Problem)
	}
	seen := make(map[string]bool)
	for _, frame := range []payload.Frame{rows.Features, rows.Outputs} {
		hasProblem := frame.Problem != payload.ProblemNone
		isBounded := len(frame.Names) <= payload.MaxColumns && len(frame.Cells) <= payload.MaxCells
		if hasProblem != (len(frame.Names) == 0) || len(frame.Cells) != rows.Count*len(frame.Names) || !isBounded {
			t.Fatalf("%d rows, %d names, %d cells, problem %q",
				rows.Count, len(frame.Names), len(frame.Cells), frame.Problem)
		}
		for _, name := range frame.Names {
			if name == "" || seen[name] || !utf8.ValidString(name) {
				t.Fatalf("the name %q is empty, repeated or invalid", name)
			}
			seen[name] = true
		}
		for _, cell := range frame.Cells {
			if math.IsNaN(cell.Number) || math.IsInf(cell.Number, 0) || !utf8.ValidString(cell.Category) {
				t.Fatalf("invalid cell %+v", cell)
			}
		}
	}
}

func FuzzRows(f *testing.F) {
	paths := []string{"", "/invocations", "/inference.GRPCInferenceService/ModelInfer"}
	for _, file := range glob(f, "rows/*") {
		datadriven.RunTestAny(f, file, func(_ testing.TB, d *datadriven.TestData) string {
			source := parseRowSource(f, d)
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
		source := payload.RowSource{
			Decoder:      payload.ForPath(paths[int(path)%len(paths)]),
			Request:      payload.Body{ContentType: contentTypes[isCSV], Data: bytes.Clone(request)},
			Response:     payload.Body{ContentType: contentTypes[isCSVResponse], Data: bytes.Clone(response)},
			FeatureNames: names,
		}
		var reader payload.RowReader
		first := formatRows(reader.Read(source))
		rows := reader.Read(source)
		checkRows(t, rows)
		clear(source.Request.Data)
		clear(source.Response.Data)
		if second := formatRows(rows); second != first {
			t.Fatalf("the rows alias a body, or depend on the previous exchange:\n%s\n%s", first, second)
		}
	})
}

func repeatJSON(element string, count int) string {
	return "[" + strings.Join(slices.Repeat([]string{element}, count), ",") + "]"
}

func TestRowBounds(t *testing.T) {
	wideRow := repeatJSON("1", payload.MaxColumns)
	tests := map[string]struct {
		instances string
		wantCells int
	}{
		"beyond the elements of a Tensor": {repeatJSON("[1,2]", 3000), 6000},
		"all columns":                     {repeatJSON(wideRow, 1), payload.MaxColumns},
		"too many columns":                {repeatJSON(repeatJSON("1", payload.MaxColumns+1), 1), 0},
		"too many fields":                 {`[{"a":1,"b":` + wideRow + `}]`, 0},
		"too many cells":                  {repeatJSON("1", payload.MaxCells+1), 0},
		"too many absent cells":           {`[{"a":` + wideRow + `}` + strings.Repeat(",{}", 256) + `]`, 0},
		"long prefix":                     {`{"a":[1],"` + strings.Repeat("b", 1025) + `":{}}`, 0},
		"long name":                       {`[{"` + strings.Repeat("a", 1025) + `":1}]`, 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var reader payload.RowReader
			request := textBody(`{"instances":` + test.instances + `}`)
			features := reader.Read(payload.RowSource{Decoder: payload.ForPath(""), Request: request}).Features
			isTooLarge := features.Problem == payload.ProblemTooLarge
			if len(features.Cells) != test.wantCells || isTooLarge != (test.wantCells == 0) {
				t.Errorf("got %d cells and %q, want %d cells", len(features.Cells), features.Problem, test.wantCells)
			}
		})
	}
}

// batchSources returns exchanges with count rows of 30 features.
func batchSources(count int) map[string]payload.RowSource {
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
	sources := make(map[string]payload.RowSource)
	for name, request := range requests {
		response := textBody(`{"predictions":` + repeatJSON(`"yes"`, count) + `}`)
		sources[name] = payload.RowSource{Decoder: payload.ForPath(""), Request: request, Response: response}
	}
	return sources
}

func TestRowsDoNotAllocatePerCell(t *testing.T) {
	const count = 20
	for name, source := range batchSources(count) {
		var reader payload.RowReader
		if rows := reader.Read(source); len(rows.Features.Cells) != 30*count || len(rows.Outputs.Cells) != count {
			t.Fatalf("%s: got %s", name, formatRows(rows))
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
				var reader payload.RowReader
				for b.Loop() {
					reader.Read(source)
				}
			})
		}
	}
}
