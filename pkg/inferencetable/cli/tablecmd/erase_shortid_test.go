/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestFiltersTakeShortIDs(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	add := func(id, text string, age time.Duration) string {
		at := time.Now().Add(-age)
		s.model.chat(id, at, time.Millisecond, "", text, 1)
		return table.ShortID(&table.Exchange{CorrelationID: "llm-" + id, Time: table.NewTimestamp(at)})
	}
	zebra, marmot := add("a", "zebra", time.Minute), add("b", "marmot", 2*time.Minute)
	clitest.CheckResult(t, s.run("find id="+zebra+" id="+marmot), 0, "zebra", "marmot")
	clitest.CheckResult(t, s.run("find zebra id!="+zebra), 0, "No request matches")
	for _, path := range []string{"/", "/api/v1/exchanges"} {
		response, err := http.Get(s.servers[0].URL + path + "?id=" + zebra)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if page := string(body); !strings.Contains(page, "zebra") || strings.Contains(page, "marmot") {
			t.Errorf("%s does not show exactly the one request: %.300s", path, page)
		}
	}

	clitest.CheckResult(t, s.run("erase --yes id="+zebra), 0, "Erased 1 request")
	checkRows(t, "llm-b", s.servers...)
	add(marmot, "a request ID that is another's short ID", time.Hour)
	clitest.CheckResult(t, s.run("erase --yes id="+marmot), 2, "ambiguous")
}
