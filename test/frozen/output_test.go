/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package frozen

import (
	"encoding/csv"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/cli"
	clicheck "github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/list"
	"github.com/sidenote-dev/sidenote/pkg/cli/preview"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/compare"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const storedTable = root + "pkg/cli/testdata/tables/v0.1.0"

// The chat has every part that an export can hold. Its schemas and arguments are empty, because their keys are the
// user's own.
const (
	chatRequest = `{"model": "llama",
		"tools": [{"type": "function", "function": {"name": "track", "description": "Tracks.", "parameters": {}}}],
		"messages": [
			{"role": "user", "content": "Where is my order?"},
			{"role": "assistant", "tool_calls": [
				{"id": "1", "type": "function", "function": {"name": "track", "arguments": "{}"}}]},
			{"role": "tool", "tool_call_id": "1", "name": "track", "content": "Try again."}]}`
	chatResponse = `{"choices": [{"finish_reason": "tool_calls", "message": {
		"role": "assistant", "reasoning_content": "Once more.",
		"tool_calls": [{"id": "2", "type": "function", "function": {"name": "track", "arguments": "{}"}}]}}]}`
)

// addOutput adds the keys of -o json, and the columns of -o csv. The reports of usage have no type, so that command
// runs on a stored table.
func (d description) addOutput(t *testing.T) {
	d.addTaggedKeys("output find ", "json", reflect.TypeFor[table.Exchange]())
	d.addTaggedKeys("output find .snippets[]", "json", reflect.TypeFor[table.Snippet]())
	d.addTaggedKeys("output check ", "json", reflect.TypeFor[clicheck.Report]())
	d.addTaggedKeys("output list ", "json", reflect.TypeFor[list.Inventory]())
	d.addTaggedKeys("output list ", "json", reflect.TypeFor[preview.Result]())
	d.addTaggedKeys("output drift ", "json", reflect.TypeFor[drift.Result]())
	d.addTaggedKeys("output replay ", "json", reflect.TypeFor[replay.Report]())
	d.addTaggedKeys("output compare .pairs[]", "json", reflect.TypeFor[compare.Pair]())

	prices := filepath.Join(t.TempDir(), "prices.yaml")
	check(t, os.WriteFile(prices, []byte("currency: USD\nmodels: [{service: assistant, request: 0.01}]"), 0o600))
	usage := func(arguments ...string) string {
		return runCLI(t, slices.Concat(strings.Fields("usage --since 2026-12-01 --until 2027-01-03 --by team"),
			[]string{"--from", storedTable}, arguments)...)
	}
	d.addJSONKeys(t, "output usage ", usage("-o=json", "--step=day"))
	d.addJSONKeys(t, "output usage ", usage("-o=json", "--step=day", "--prices", prices))
	d.addJSONKeys(t, "output compare ", usage("-o=json", "--compare"))
	d.addCSVColumns(t, "usage", usage("-o=csv", "--step=day", "--prices", prices))
	d.addCSVColumns(t, "find", runCLI(t, "find", "-o=csv", "--from", storedTable))
}

// addExports adds the keys and the columns that export writes.
func (d description) addExports(t *testing.T) {
	server := clitest.NewTable(t)
	server.AddEvent(1, "request", "/v1/chat/completions", chatRequest)
	server.AddEvent(1, "response", "/v1/chat/completions", chatResponse)
	server.AddPredictions(`{"instances":[{"income":1}]} {"predictions":[1]}`)
	export := func(format, name, from string) string {
		file := filepath.Join(t.TempDir(), name)
		runCLI(t, "export", "--format", format, "--from", from, "--output", file)
		return readFile(t, file)
	}

	for _, format := range []string{"chats", "evals"} {
		d.addJSONKeys(t, "export "+format+" ", export(format, "lines.jsonl", server.URL))
		// Only the stored table has scores.
		d.addJSONKeys(t, "export "+format+" ", export(format, "lines.jsonl", storedTable))
	}

	rows := export("rows", "rows.parquet", server.URL)
	file, err := parquet.OpenFile(strings.NewReader(rows), int64(len(rows)))
	check(t, err)
	for _, field := range file.Schema().Fields() {
		d.add("export rows %s", field.Name())
	}
}

// runCLI returns the output of a command. A report can have both an output and an error, such as "too few requests".
func runCLI(t *testing.T, arguments ...string) string {
	t.Helper()
	var output strings.Builder
	command := cli.NewCommand("", &output, io.Discard)
	command.SetArgs(arguments)
	if err := command.ExecuteContext(t.Context()); err != nil && output.Len() == 0 {
		t.Fatalf("%s: %v", arguments, err)
	}
	return output.String()
}

// addJSONKeys adds the keys of each value in a sequence of JSON values.
func (d description) addJSONKeys(t *testing.T, prefix, text string) {
	for decoder := json.NewDecoder(strings.NewReader(text)); decoder.More(); {
		var value any
		check(t, decoder.Decode(&value))
		d.addValueKeys(prefix, value)
	}
}

func (d description) addCSVColumns(t *testing.T, command, text string) {
	header, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(text, "\uFEFF"))).Read()
	check(t, err)
	for _, name := range header {
		d.add("csv-column %s %s", command, name)
	}
}
