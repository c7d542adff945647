/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"os"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
)

func TestWarnsOfMixedHops(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddPredictions(`
		{"instances":[[1]]} {"predictions":[1]} component=transformer requestid=envoy clientrequestid=a
		{"instances":[[2]]} {"predictions":[0]} component=predictor requestid=envoy`)
	t.Chdir(t.TempDir())
	if err := os.WriteFile("labels.csv", []byte("request_id,label\na,1\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	command := "export --output rows.parquet --labels labels.csv --from " + tt.URL
	clitest.CheckResult(t, cli.Run(t, command), 0, "several hops", "add the filter component!=transformer\n")
	got := cli.Run(t, command+" --where component=transformer")
	clitest.CheckResult(t, got, 0, "request_id: 1 matched")
	if strings.Contains(got.Stderr, "hops") {
		t.Errorf("got a warning for one hop: %s", got)
	}
}

func TestSkipsRedirectsAndKeepsFailures(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddPredictions(`
		{"instances":[[1]]} - statuscode=308
		{"instances":[[1]]} {"predictions":[1]} statuscode=200
		{"instances":[[2]]} - statuscode=500`)
	t.Chdir(t.TempDir())
	clitest.CheckResult(t, cli.Run(t, "export --output rows.parquet --from "+tt.URL), 0, "2 rows", "redirected")
}
