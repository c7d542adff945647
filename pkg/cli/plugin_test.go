/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"strings"
	"testing"
)

func TestPluginNamesItsCommands(t *testing.T) {
	for commandLine, want := range map[string]string{
		"/bin/sidenote find --help":                 "\n  sidenote find invoice\n",
		"/bin/kubectl-sidenote find --help":         "\n  kubectl sidenote find invoice\n",
		"kn-sidenote.exe find --help":               "\n  kn sidenote find [CONDITION | WORD]...",
		"kn-sidenote --help":                        "\n  kn sidenote dev --demo\n",
		"kn-sidenote tail --since 1h":               "use kn sidenote find",
		"kubectl-sidenote ui surplus":               `for "kubectl sidenote ui"`,
		"kubectl_complete-sidenote find --namespac": "--namespace\t",
	} {
		var output strings.Builder
		root := NewCommand("test", &output, &output)
		SetArgs(root, strings.Fields(commandLine))
		_ = root.ExecuteContext(t.Context()) // The output has the error.
		if !strings.Contains(output.String(), want) {
			t.Errorf("%s: got the output %q, want %q in it", commandLine, &output, want)
		}
	}
}
