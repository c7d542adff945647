/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestNamesTheComponent(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	tt.AddPredictions(`{"instances":[[1]]} {"predictions":[1]} component=transformer`)
	clitest.CheckResult(t, cli.Run(t, "find --from "+tt.URL), 0, "my-model/transformer")
}
