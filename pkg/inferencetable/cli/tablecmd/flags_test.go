/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

func TestTableSelection(t *testing.T) {
	t.Parallel()
	running := clitest.NewTable(t).URL
	const stopped = "http://127.0.0.1:1"
	const usesCluster = "Using the table in namespace audit of context prod\n"
	hasTable := clitest.FakeCluster{ServerURLs: []string{running}}

	for name, test := range map[string]struct {
		cluster     clitest.FakeCluster
		local, args string
		want        string
	}{
		"local server first": {hasTable, running, "", "Using the table at " + running},
		"then the context":   {hasTable, stopped, "", usesCluster},
		"-n":                 {hasTable, running, "-n audit", usesCluster},
		"--context":          {hasTable, running, "--context prod", usesCluster},
		"--kubeconfig":       {hasTable, running, "--kubeconfig file", usesCluster},
		"--from":             {hasTable, stopped, "--from " + stopped, ""},
		"no kubeconfig":      {clitest.FakeCluster{HasNoContext: true}, stopped, "", ""},
		"no table at all":    {clitest.FakeCluster{}, stopped, "", "no table server runs at " + stopped},
	} {
		var flags tableclient.Flags
		command := new(cobra.Command)
		flags.AddTo(command, &test.cluster)
		flags.Location = tableclient.Location(test.local)
		if err := command.ParseFlags(strings.Fields(test.args)); err != nil {
			t.Fatal(err)
		}

		var output strings.Builder
		found, err := flags.FindInCluster(t.Context(), &output)
		if err != nil {
			output.WriteString(err.Error())
		}
		got := output.String()
		if !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") || (found != nil) != (got == usesCluster) {
			t.Errorf("%s: got the table %v and the output %q, want %q", name, found, got, test.want)
		}
	}
}
