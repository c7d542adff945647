/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"os"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestKeepsOneHopOfEachRequest(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddPredictions(`
		{"instances":[[1]]} {"predictions":[1]} component=transformer requestid=envoy clientrequestid=a
		{"instances":[[2],[3]]} {"predictions":[0,0]} component=predictor requestid=envoy
		{"instances":[[4]]} {"predictions":[1]} component=transformer requestid=alone`)
	t.Chdir(t.TempDir())
	if err := os.WriteFile("labels.csv", []byte("request_id,row,label\na,0,1\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	command := "export --output rows.parquet --labels labels.csv --from " + tt.URL
	clitest.CheckResult(t, cli.Run(t, command), 0,
		"3 rows from 2 requests", "Skipped 1 request: repeated by another hop", ": 1 matched")
	got := cli.Run(t, command+" --where component=transformer")
	clitest.CheckResult(t, got, 0, "2 rows from 2 requests", ": 1 matched")
	if strings.Contains(got.Stderr, "Skipped") {
		t.Errorf("skipped the only selected hop: %s", got)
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
