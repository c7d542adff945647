/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/tidwall/gjson"
)

// TestEvalScripts prints the fields that the arguments name, or else whole lines.
func TestEvalScripts(t *testing.T) {
	datadriven.RunTest(t, "testdata/evals", func(t *testing.T, d *datadriven.TestData) string {
		exporter := Exporter{Querier: chatQuerier{exchanges: parseChatScript(t, "/v1/chat/completions", d.Input)}}
		var file, out strings.Builder
		summary, err := exporter.WriteEvals(t.Context(), &file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(file.String()) {
			if len(d.CmdArgs) == 0 {
				out.WriteString(line)
			}
			for _, field := range d.CmdArgs {
				fmt.Fprintln(&out, strings.TrimSpace(field.Key+": "+gjson.Get(line, field.Key).String()))
			}
		}
		fmt.Fprintln(&out, summary.Records, "written, skipped", summary.Skipped)
		return out.String() + strings.Join(summary.Notes, "\n")
	})
}
