/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

var (
	completenessLinkPattern = regexp.MustCompile(`</small> <a href="/complete">([^<]*)</a>`)
	// verdictPattern captures the service, the class and the text of a row of the Completeness page.
	verdictPattern = regexp.MustCompile(`>([^<>]*)</a> </td><td(?: class="(bad)")?>([^<]*)</td></tr>`)
)

// newReport returns a report from the only agent of a service, on December 21, 2020. Sequence number 0 makes it an
// event without one.
func newReport(service string, sequence, minuteAfterNoon int, isFinal bool) *cloudevents.Event {
	e := cloudevents.New()
	e.SetID(fmt.Sprint(sequence, "-", minuteAfterNoon))
	e.SetSource(service)
	e.SetType("io.kubeflow.serving.inference.report")
	e.SetTime(time.Date(2020, 12, 21, 12, minuteAfterNoon, 0, 0, time.UTC))
	if sequence > 0 {
		e.SetExtension("agentinstance", service+"-agent")
		e.SetExtension("agentsequence", fmt.Sprint(sequence))
	}
	e.DataEncoded = fmt.Appendf(nil, `{"final":%t}`, isFinal)
	return &e
}

func TestCompletenessViews(t *testing.T) {
	// 12:10:30 UTC. The pages must not show the server's time zone.
	now := time.Date(2020, 12, 21, 21, 10, 30, 0, time.FixedZone("JST", 9*60*60))
	const (
		running = "waiting for the next report"
		stopped = "every known agent has stopped"
	)
	tests := map[string]struct {
		events   []*cloudevents.Event
		wantLink string
		wantRows []string
	}{
		"nothing has arrived": {},
		"no loss so far": {
			events: []*cloudevents.Event{
				newReport("a", 1, 10, false), newReport("b", 1, 9, false), newReport("c", 1, 1, true),
			},
			wantLink: "Known agents: complete from yesterday up to Dec 21 12:09:00 UTC",
			wantRows: []string{
				"a [] complete up to 12:10:00; unknown after that: " + running,
				"b [] complete up to 12:09:00; unknown after that: " + running,
				"c [] complete up to 12:01:00; unknown after that: " + stopped,
			},
		},
		"lost tail": {
			events:   []*cloudevents.Event{newReport("a", 1, 10, false), newReport("b", 1, 5, false)},
			wantLink: "Events may be missing after Dec 21 12:05:00 UTC",
			wantRows: []string{
				"a [] complete up to 12:10:00; unknown after that: " + running,
				"b [bad] complete up to 12:05:00; unknown after that: an agent went silent without a final report",
			},
		},
		"only one report has arrived": {
			events:   []*cloudevents.Event{newReport("a", 41, 1, true)},
			wantLink: "40 events were lost, or are older than the table",
			wantRows: []string{
				"a [bad] 40 missing before an agent's first stored event (lost, or older than the table); " +
					"unknown after 12:01:00: " + stopped,
			},
		},
		"only reports have arrived": {
			events:   []*cloudevents.Event{newReport("a", 1, 9, false), newReport("a", 8, 10, false)},
			wantLink: "6 events are missing since yesterday",
			wantRows: []string{"a [bad] 6 missing; unknown after 12:10:00: " + running},
		},
		"conflict": {
			events:   []*cloudevents.Event{newReport("a", 1, 9, false), newReport("a", 1, 10, false)},
			wantLink: "1 events since yesterday may be forged",
			wantRows: []string{
				"a [bad] 1 may be forged (conflicting sequence numbers); unknown after 12:10:00: " + running,
			},
		},
		"events without sequence numbers": {
			events:   []*cloudevents.Event{newReport("a", 1, 10, false), newReport("a", 0, 10, false)},
			wantRows: []string{"a [] unknown: KServe's logger does not number its events"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			server, inferenceTable := serve(t, func(o *page.Options) {
				o.Table.Now = func() time.Time { return now }
			})
			for _, e := range tc.events {
				if err := inferenceTable.Add(e); err != nil {
					t.Fatalf("add event: %v", err)
				}
			}

			_, listPage := get(t, server.URL+"/", nil)
			gotLink := ""
			if match := completenessLinkPattern.FindStringSubmatch(listPage); match != nil {
				gotLink = match[1]
			}
			if gotLink != tc.wantLink {
				t.Errorf("got link %q, want %q", gotLink, tc.wantLink)
			}

			_, completenessPage := get(t, server.URL+"/complete", nil)
			var gotRows []string
			for _, match := range verdictPattern.FindAllStringSubmatch(completenessPage, -1) {
				gotRows = append(gotRows, fmt.Sprintf("%s [%s] %s", match[1], match[2], html.UnescapeString(match[3])))
			}
			if diff := cmp.Diff(tc.wantRows, gotRows); diff != "" {
				t.Errorf("rows (-want, +got): %s", diff)
			}
			caveats := []string{"As of 2020-12-21 12:10:30", "no event and no report arrived", "last report"}
			for _, want := range caveats {
				if !strings.Contains(completenessPage, want) {
					t.Errorf("the Completeness page does not contain %q", want)
				}
			}
		})
	}
}
