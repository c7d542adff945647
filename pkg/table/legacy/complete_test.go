/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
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

// parseAgentEvents parses events of the form "AGENT SEQUENCE TIME [KIND]". TIME is relative to noon on December 21.
func parseAgentEvents(t *testing.T, lines []string) []*cloudevents.Event {
	t.Helper()
	var events []*cloudevents.Event
	for _, line := range lines {
		fields := strings.Fields(line)
		sequence, sequenceErr := strconv.Atoi(fields[1])
		offset, offsetErr := time.ParseDuration(fields[2])
		if err := errors.Join(sequenceErr, offsetErr); err != nil {
			t.Fatalf("parse event %q: %v", line, err)
		}
		events = append(events, numbered(fields[0], sequence, noon.Add(offset), strings.Join(fields[3:], " ")))
	}
	return events
}

func TestCompleteness(t *testing.T) {
	const (
		stopped = ": every known agent has stopped"
		running = ": waiting for the next report"
		silent  = ": an agent went silent without a final report"
		gap     = ": events that are counted as missing on another day may belong to this one"
		atStart = " missing before an agent's first stored event (lost, or older than the table)"
	)
	tests := map[string]struct {
		events []string
		// now is relative to noon on December 21.
		now  time.Duration
		want []string
	}{
		"every event, and the final report": {
			events: []string{"a 1 0s", "a 3 12s", "a 2 6s", "a 4 18s last report"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:00:18; unknown after that" + stopped},
		},
		"lost events": {
			events: []string{"a 1 0s", "a 2 0s", "a 9 1m last report"},
			now:    time.Hour,
			want:   []string{"21: 6 missing; unknown after 12:01:00" + stopped},
		},
		"late events fill the gap": {
			events: []string{"a 1 0s", "a 4 1m last report", "a 2 0s", "a 3 0s"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + stopped},
		},
		"lost tail, before a report is overdue": {
			events: []string{"a 1 0s", "a 2 1m report"},
			now:    3*time.Minute - time.Second,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + running},
		},
		"lost tail, once a report is overdue": {
			events: []string{"a 1 0s", "a 2 1m report"},
			now:    3 * time.Minute,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + silent},
		},
		"killed agent, and its successor": {
			events: []string{"a 1 0s", "a 2 1m report", "a 3 1m30s", "b 1 5m", "b 2 24h last report"},
			now:    25 * time.Hour,
			want: []string{
				"22: complete up to 12:00:00; unknown after that" + stopped,
				"21: complete up to 12:01:30; unknown after that" + silent,
			},
		},
		"agent that was turned off, turned on and killed": {
			events: []string{"a 1 0s", "a 2 1m last report", "a 3 5m"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:05:00; unknown after that" + silent},
		},
		"the slowest running agent limits the proof": {
			events: []string{"a 1 9m50s", "b 1 9m", "c 1 9m30s", "d 1 1m last report", "e 1 9m59s last report"},
			now:    10 * time.Minute,
			want:   []string{"21: complete up to 12:09:00; unknown after that" + running},
		},
		"the last stopped agent ends the proof": {
			events: []string{"a 1 1m last report", "b 1 3m last report", "c 1 2m last report"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:03:00; unknown after that" + stopped},
		},
		"only reports arrive": {
			events: []string{"a 9 1m report", "a 20 2m report"},
			now:    2 * time.Minute,
			want:   []string{"21: 10 missing; 8" + atStart + "; unknown after 12:02:00" + running},
		},
		"only the final report arrives": {
			events: []string{"a 1000 1m last report"},
			now:    time.Hour,
			want:   []string{"21: 999" + atStart + "; unknown after 12:01:00" + stopped},
		},
		"a whole day": {
			events: []string{"a 1 0s", "a 2 12h30s report"},
			now:    12*time.Hour + time.Minute,
			want:   []string{"22: complete up to 00:00:30; unknown after that" + running, "21: complete"},
		},
		"a running agent has not reported since midnight": {
			events: []string{"a 1 11h59m40s report", "b 1 12h10s report"},
			now:    12*time.Hour + 20*time.Second,
			want: []string{
				"22: unknown for the whole day" + running,
				"21: complete up to 23:59:40; unknown after that" + running,
			},
		},
		"a gap that spans days": {
			events: []string{"a 1 0s", "a 9 48h last report"},
			now:    49 * time.Hour,
			want: []string{
				"23: 7 missing; unknown after 12:00:00" + stopped,
				"22: unknown for the whole day" + gap,
				"21: complete up to 12:00:00; unknown after that" + gap,
			},
		},
		"a gap that begins before the period": {
			events: []string{"a 1 -240h", "a 9 0s last report"},
			now:    time.Hour,
			want:   []string{"21: 7 missing; unknown after 12:00:00" + stopped, "20: unknown for the whole day" + gap},
		},
		"an agent's first events may have been lost before midnight": {
			events: []string{"a 1 0s", "a 2 12h5m last report", "b 10 12h3m last report"},
			now:    13 * time.Hour,
			want: []string{
				"22: 9" + atStart + "; unknown after 00:05:00" + stopped,
				"21: complete up to 23:53:00; unknown after that" + gap,
			},
		},
		"an agent's first events were lost long after midnight": {
			events: []string{"a 1 0s", "a 2 12h5m last report", "b 10 13h last report"},
			now:    14 * time.Hour,
			want:   []string{"22: 9" + atStart + "; unknown after 01:00:00" + stopped, "21: complete"},
		},
		"a gap where two days overlap": {
			events: []string{"a 1 12h1s", "a 3 11h59m59s", "a 4 12h1m last report"},
			now:    13 * time.Hour,
			want:   []string{"22: unknown for the whole day" + gap, "21: 1 missing"},
		},
		"an agent's clock is ahead": {
			events: []string{"a 1 0s", "a 2 4m report"},
			now:    time.Minute,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + running},
		},
		"forged sequence numbers do not overflow the count": {
			events: []string{
				"a 9223372036854775807 0s last report",
				"b 9223372036854775807 0s last report",
				"c 5 0s last report",
			},
			now:  time.Hour,
			want: []string{"21: 18446744073709551615" + atStart + "; unknown after 12:00:00" + stopped},
		},
		"a huge gap": {
			events: []string{"a 1 0s", "a 4611686018427387904 0s last report"},
			now:    time.Hour,
			want:   []string{"21: 4611686018427387902 missing; unknown after 12:00:00" + stopped},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			server, clock := open(t, func(o *table.Options) { o.NoSync = true })
			clock.Time = noon.Add(tc.now)
			add(t, server, parseAgentEvents(t, tc.events)...)
			if diff := cmp.Diff(tc.want, verdicts(t, server)); diff != "" {
				t.Errorf("verdicts (-want, +got): %s", diff)
			}
		})
	}
}

// verdicts returns the verdicts since December 20, each after its day of the month.
func verdicts(t *testing.T, server *table.Table) []string {
	t.Helper()
	all, err := server.Completeness(noon.AddDate(0, 0, -1))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, c := range all {
		lines = append(lines, fmt.Sprintf("%d: %s", c.Day.Day(), c))
	}
	return lines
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
	want := fmt.Sprintf("21: %d missing;", missing)
	if got := verdicts(t, to); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("got %q, want one verdict that begins with %q", got, want)
	}
}
