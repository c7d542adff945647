//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestTools has a real client call the tools of a real server, in the protocols of two years.
func TestTools(t *testing.T) {
	python, sidenote := need(t, "mcp/bin/python"), build(t, "sidenote")
	for _, protocol := range []string{"legacy", "2026-07-28"} {
		t.Run(protocol, func(t *testing.T) {
			target := start(t, python, "mcp_tools.py").await(t, `(http://\S+)`)
			page, agent := dev(t, sidenote, target)
			for _, address := range []string{target, agent} {
				output, err := exec.CommandContext(t.Context(), python, "mcp_tools.py", address+"/mcp", protocol).Output()
				if err != nil || string(output) != "3 True\n" {
					t.Fatalf("the client of %s: %v: %s", address, err, output)
				}
			}
			var calls []string
			for _, row := range find(t, sidenote, page, 2, "--where", "mcpmethod=tools/call") {
				calls = append(calls, strings.TrimSpace(row.Metadata["genaitool"]+" "+row.ErrorType))
			}
			slices.Sort(calls)
			if !slices.Equal(calls, []string{"add", "delete tool_error"}) {
				t.Errorf("the table has %q", calls)
			}
		})
	}
}
