/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
)

func TestAddressesIgnoreCaseExceptForTeamsAndSessions(t *testing.T) {
	t.Parallel()
	for _, isFlushed := range []bool{false, true} {
		source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "owner" })
		source.AddPredictions(`
			{"x":1} {"y":1} email=ann@example.com owner=bob@example.com sessionid=eve@example.com
			{"x":2} {"y":1} email=Ann@Example.com owner=Bob@Example.com sessionid=Eve@Example.com
			{"x":3} {"y":1} email=ANN@EXAMPLE.COM owner=BOB@EXAMPLE.COM sessionid=EVE@EXAMPLE.COM
			{"x":4} {"y":1} email=ann@example.org owner=bob@example.org sessionid=eve@example.org`)
		if isFlushed {
			source.MustFlush()
		}
		for _, from := range []string{source.URL, source.Dir} {
			for condition, want := range map[string]int{
				"email=aNN@example.com": 3, "email!=aNN@example.com": 1,
				"owner=bob@example.com": 1, "owner!=bob@example.com": 3,
				"sessionid=eve@example.com": 1, "session_id=eve@example.com": 1,
			} {
				if got := cli.Run(t, "find -o json --from "+from+" "+condition); strings.Count(got.Stdout, "\n") != want {
					t.Errorf("%s in %s: got %s, want %d rows", condition, from, got, want)
				}
			}
		}

		clitest.CheckResult(t, cli.Run(t, "erase --yes owner=bob@example.com --from "+source.URL), 0, "Erased 1 request")
		clitest.CheckResult(t, cli.Run(t, "erase --yes email=ann@example.com --from "+source.URL), 0, "Erased 2 requests")
		checkRows(t, "c4", source)
	}
}
