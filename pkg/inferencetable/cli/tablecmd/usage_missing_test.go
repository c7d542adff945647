/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/csv"
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func addReport(tt *clitest.Table, at time.Time, instance string, sequence, missingRequests int) {
	event := cloudevents.New()
	event.SetID(fmt.Sprint(instance, sequence))
	event.SetSource("gateway")
	event.SetType(cloudevent.TypeReport)
	event.SetTime(at)
	event.SetExtension(cloudevent.AgentInstance, instance)
	event.SetExtension(cloudevent.AgentSequence, sequence)
	event.DataEncoded = fmt.Appendf(nil, `{"missingRequests":{%q:%d}}`, at.Format(time.DateOnly), missingRequests)
	if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
		tt.T.Fatal(err)
	}
}

func TestTotalNamesItsMissingRequests(t *testing.T) {
	t.Parallel()
	at := time.Now().UTC().Add(-time.Minute)
	day, tt := at.Format(time.DateOnly), clitest.NewTable(t)
	addResponses(tt, at, chat+"team=risk", chat+"team=risk")
	addReport(tt, at, "a", 2, 140)
	addReport(tt, at, "a", 1, 150) // An exchange has since taken over ten.
	addReport(tt, at, "a", 2, 140)
	addReport(tt, at, "restarted", 1, 6)

	want := "146 requests to gateway on " + day
	for _, when := range []string{"in the head", "flushed"} {
		for format, patterns := range map[string][]string{
			"":        {want, `risk +2 `, `TOTAL +~2 `},
			"-o csv ": {want, `risk,2,`},
			"-o json ": {
				want, `"total":\{[^}]*"estimated":true`,
				`"missing_requests":\[\{"day":"` + day + `","namespace":"","service":"gateway","requests":146\}\]`,
			},
		} {
			got := cli.Run(t, "usage --by team "+format+"--from "+tt.URL)
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(got.Stdout) || strings.Contains(got.Stderr, "of about") {
					t.Errorf("%s: want %s, and got %s", when, pattern, got)
				}
			}
		}
		if page := getBody(t, tt.URL+"/usage"); strings.Count(page, want) != 1 || !strings.Contains(page, "~2") {
			t.Errorf("%s: want %q and ~2 on the page:\n%s", when, want, page)
		}
		tt.MustFlush()
	}

	for _, arguments := range []string{"--without service=gateway", "service=other"} {
		if got := cli.Run(t, "usage --from "+tt.URL+" "+arguments); got.Err != nil || strings.Contains(got.String(), "146") {
			t.Errorf("%s: got %s", arguments, got)
		}
	}
}

func TestDownloadHasEveryWarningOfThePage(t *testing.T) {
	t.Parallel()
	at, tt := time.Now().UTC().Add(-time.Hour), clitest.NewTable(t)
	addResponses(tt, at, stream+"team=risk agentinstance=silent agentsequence=1", chat+"team=risk sampledrate=10")
	addReport(tt, at, "a", 1, 5)

	records, err := csv.NewReader(strings.NewReader(getBody(t, tt.URL+"/usage/download.csv?_by=team"))).ReadAll()
	if err != nil || len(records) != 2 {
		t.Fatalf("got %q and the error %v", records, err)
	}
	cell := records[1][len(records[1])-1]
	notices := regexp.MustCompile(`(?s)<(?:p|ul) class="notice warnings">(.*?)</(?:p|ul)>`)
	var warnings []string
	for _, notice := range notices.FindAllStringSubmatch(getBody(t, tt.URL+"/usage"), -1) {
		for warning := range strings.SplitSeq(strings.ReplaceAll(notice[1], "<li>", ""), "</li>") {
			if warning = html.UnescapeString(strings.TrimSpace(warning)); warning != "" {
				warnings = append(warnings, warning)
			}
		}
	}
	if len(warnings) < 4 {
		t.Fatalf("got the warnings %q, want at least 4", warnings)
	}
	for _, warning := range warnings {
		if strings.Count(cell, warning) != 1 {
			t.Errorf("want %q once in %q", warning, cell)
		}
	}
}

func TestUsageOfADirectorySaysThatItCannotCountShedRequests(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "Hello", "Hello")
	source.MustFlush()
	const warning = "Only a table server counts those"
	clitest.CheckResult(t, cli.Run(t, "usage --from "+source.Dir), 0, "sidecars have shed", warning)
	if got := cli.Run(t, "usage --from "+source.URL); strings.Contains(got.String(), warning) {
		t.Errorf("got %s from a server", got)
	}
}
