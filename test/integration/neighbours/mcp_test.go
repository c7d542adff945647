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

// TestMCPToolCalls runs the client and the server of the Model Context Protocol's Python SDK through the agent, with
// the legacy and the 2026-07-28 protocol, and verifies that the tool calls are recorded.
func TestMCPToolCalls(t *testing.T) {
	python := requireInstalled(t, "mcp/bin/python")
	sidenoteBinary := buildBinary(t, "sidenote")

	for _, protocol := range []string{"legacy", "2026-07-28"} {
		t.Run(protocol, func(t *testing.T) {
			serverURL := startPythonServer(t, python, "mcp_tools.py")
			dev := startDev(t, sidenoteBinary, serverURL)

			// The client prints the result of add(1, 2), and whether delete failed.
			const wantOutput = "3 True\n"
			for _, baseURL := range []string{serverURL, dev.agentURL} {
				client := exec.CommandContext(t.Context(), python, "mcp_tools.py", baseURL+"/mcp", protocol)
				output, err := client.Output()
				if err != nil || string(output) != wantOutput {
					t.Fatalf("client for %s: got output %q and error %v, want %q", baseURL, output, err, wantOutput)
				}
			}

			wantCalls := []string{"add", "delete tool_error"}
			var gotCalls []string
			for _, row := range dev.waitForRows(t, len(wantCalls), "--where", "mcpmethod=tools/call") {
				gotCalls = append(gotCalls, strings.TrimSpace(row.Metadata["genaitool"]+" "+row.ErrorType))
			}
			slices.Sort(gotCalls)
			if !slices.Equal(gotCalls, wantCalls) {
				t.Errorf("got tool calls %q, want %q", gotCalls, wantCalls)
			}
		})
	}
}
