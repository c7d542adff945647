/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// numbered returns an event of an agent. A name that begins with a report's is one.
func numbered(agent string, number int, at time.Time, kind string) *cloudevents.Event {
	e := event("request", 0, at, "{}", "agentinstance", agent, "agentsequence", fmt.Sprint(number), "correlationid", fmt.Sprint(agent, number))
	if kind != "" {
		e = event("report", 0, at, "", "agentinstance", agent, "agentsequence", fmt.Sprint(number))
		_ = e.SetData("application/json", map[string]any{"numbered": number - 1, "final": kind == "last report"})
	}
	return e
}

// TestCompleteness tells for each day what is missing and what nobody can prove.
func TestCompleteness(t *testing.T) {
	minutes := func(n float64) time.Time { return noon.Add(time.Duration(n * float64(time.Minute))) }
	for name, test := range map[string]struct {
		events []*cloudevents.Event
		now    time.Time
		want   string
	}{
		"every event, and the last report": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 3, minutes(0.2), ""), numbered("a", 2, minutes(0.1), ""), numbered("a", 4, minutes(0.3), "last report")},
			minutes(60), "21: 0 missing",
		},
		"lost events": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 2, minutes(0), ""), numbered("a", 9, minutes(1), "last report")},
			minutes(60), "21: 6 missing",
		},
		"events that come later fill the gap": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 4, minutes(1), "last report"), numbered("a", 2, minutes(0), ""), numbered("a", 3, minutes(0), "")},
			minutes(60), "21: 0 missing",
		},
		"an agent that was killed": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 2, minutes(1), "report"), numbered("a", 3, minutes(1.5), "")},
			minutes(60), "21: 0 missing, unproven 12:01:30-12:02:00",
		},
		"an agent that was switched off, and on again before it was killed": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 2, minutes(1), "last report"), numbered("a", 3, minutes(5), "")},
			minutes(60), "21: 0 missing, unproven 12:05:00-12:06:00",
		},
		"an agent that runs": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 2, minutes(1), "report")},
			minutes(2), "21: 0 missing, running",
		},
		"an agent that was there before the table": {
			[]*cloudevents.Event{numbered("a", 1000, minutes(0), ""), numbered("a", 1001, minutes(1), "last report")},
			minutes(60), "21: 0 missing, unproven 00:00:00-12:00:00",
		},
		"two agents, over midnight": {
			[]*cloudevents.Event{
				numbered("a", 1, minutes(0), ""), numbered("a", 4, minutes(1), ""), numbered("a", 9, minutes(24*60), "last report"),
				numbered("b", 1, minutes(24*60), ""), numbered("b", 3, minutes(24*60), "last report"),
			},
			minutes(48 * 60), "22: 5 missing | 21: 2 missing",
		},
		"numbers that nobody can have counted": {
			[]*cloudevents.Event{numbered("a", 1, minutes(0), ""), numbered("a", 1<<62, minutes(0), "last report")},
			minutes(60), fmt.Sprintf("21: %d missing", 1<<62-2),
		},
	} {
		t.Run(name, func(t *testing.T) {
			to, clock := open(t, nil)
			clock.Time = test.now
			add(t, to, test.events...)
			if got := verdicts(t, to); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

func verdicts(t *testing.T, of *table.Table) string {
	t.Helper()
	all, err := of.Completeness(noon.AddDate(0, 0, -1))
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, c := range all {
		text := fmt.Sprintf("%d: %d missing", c.Day.Day(), c.Missing)
		for _, span := range c.Unproven {
			text += fmt.Sprintf(", unproven %s-%s", span.From.Format(time.TimeOnly), span.To.Format(time.TimeOnly))
		}
		if c.Running {
			text += ", running"
		}
		if c.Unnumbered {
			text += ", unnumbered"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " | ")
}

// TestEveryNumberIsCounted over the borders of what is kept together.
func TestEveryNumberIsCounted(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	to, clock := open(t, func(o *table.Options) { o.NoSync = true })
	clock.Time = noon.Add(time.Hour)
	missing := 0
	var adding sync.WaitGroup
	for n := 1; n <= 9000; n++ {
		if n%1000 == 7 || n == 4095 || n == 4096 {
			missing++
			continue
		}
		adding.Go(func() {
			if err := to.Add(numbered("a", n, noon, "")); err != nil {
				t.Error(err)
			}
		})
	}
	adding.Wait()
	add(t, to, numbered("a", 9001, noon, "last report"))
	if got, want := verdicts(t, to), fmt.Sprintf("21: %d missing", missing); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
