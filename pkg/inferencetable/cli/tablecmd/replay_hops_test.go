/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestWarnsOfMixedHops(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddPredictions(`
		{"instances":[1]} {"predictions":[1]} subject=/v1/models/m:predict httpmethod=POST component=transformer requestid=a
		{"instances":[2]} {"predictions":[1]} subject=/v1/models/m:predict httpmethod=POST component=predictor requestid=a`)
	target := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"predictions":[1]}`))
	})

	got := cli.Run(t, "replay --from "+tt.URL+" --to "+target)
	const advice = " --where _without=service=my-model,component=transformer"
	clitest.CheckResult(t, got, 0, "several hops", "add"+advice+"\n")
	clitest.CheckResult(t, cli.Run(t, "replay --from "+tt.URL+" --to "+target+advice), 0, "requests   1,")
}
