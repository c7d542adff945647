/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
)

// summaries returns the summaries since December 20, each after its day of the month.
func summaries(t *testing.T, h *head.Head, now time.Time) []string {
	t.Helper()
	all, err := h.Completeness(t.Context(), noon.AddDate(0, 0, -1), now, now)
	check(t, err)
	var lines []string
	for _, c := range all {
		line := fmt.Sprintf("%d: %s", c.Day.Day(), c)
		if c.Service != "fraud" {
			line = c.Service + " " + line
		}
		lines = append(lines, line)
	}
	return lines
}

// agentEvent converts "AGENT SEQUENCE TIME [report|final]" for newEvent. TIME is relative to noon on December 21.
func agentEvent(line string) string {
	fields := strings.Fields(line)
	kind := "request"
	if len(fields) > 3 {
		kind = "report"
	}
	const format = "%s %s%s agent=%[2]s seq=%[3]s at=%s final=%t"
	return fmt.Sprintf(format, kind, fields[0], fields[1], fields[2], strings.HasSuffix(line, "final"))
}

func TestCompleteness(t *testing.T) {
	const (
		stopped  = ": every known sidecar has stopped"
		running  = ": waiting for the next report"
		silent   = ": a sidecar went silent without a final report"
		gap      = ": events that are counted as missing on another day may belong to this one"
		inFlight = ": some events have not arrived yet, and may still be on their way"
		atStart  = " missing before a sidecar's first stored event (lost, or older than the table)"
	)
	tests := map[string]struct {
		events []string
		// now is relative to noon on December 21.
		now  time.Duration
		want []string
	}{
		"every event, and the final report": {
			events: []string{"a 1 0s", "a 3 12s", "a 2 6s", "a 4 18s final"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:00:18; unknown after that" + stopped},
		},
		"lost events": {
			events: []string{"a 1 0s", "a 2 0s", "a 9 1m final"},
			now:    time.Hour,
			want:   []string{"21: 6 missing; unknown after 12:01:00" + stopped},
		},
		"a gap at the watermark is in flight": {
			events: []string{"a 1 0s report", "a 9 1m final"},
			now:    11 * time.Minute,
			want:   []string{"21: complete up to 11:59:00; unknown after that" + inFlight},
		},
		"a gap below the watermark is missing": {
			events: []string{"a 1 0s report", "a 9 1m final"},
			now:    11*time.Minute + time.Second,
			want:   []string{"21: 7 missing; unknown after 12:01:00" + stopped},
		},
		"a busy agent has gaps on both sides of the watermark": {
			events: []string{"a 1 0s report", "a 4 1m report", "a 200 9m report", "a 300 15m report"},
			now:    15 * time.Minute,
			want:   []string{"21: 2 missing; unknown after 12:00:00" + inFlight},
		},
		"a request may have been numbered after its upload": {
			events: []string{"a 1 0s report", "a 3 1m", "a 4 3m report"},
			now:    11*time.Minute + 30*time.Second,
			want:   []string{"21: complete up to 11:59:00; unknown after that" + inFlight},
		},
		"an agent's first events are in flight": {
			events: []string{"a 9 1m report"},
			now:    2 * time.Minute,
			want:   []string{"21: unknown for the whole day" + inFlight},
		},
		"a gap at midnight is in flight": {
			events: []string{"a 1 11h59m report", "a 9 12h1m report"},
			now:    12*time.Hour + 2*time.Minute,
			want: []string{
				"22: unknown for the whole day" + inFlight,
				"21: complete up to 23:59:00; unknown after that" + inFlight,
			},
		},
		"late events fill the gap": {
			events: []string{"a 1 0s", "a 4 1m final", "a 2 0s", "a 3 0s"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + stopped},
		},
		"lost tail, before a report is overdue": {
			events: []string{"a 1 0s", "a 2 1m report"},
			now:    13*time.Minute - time.Second,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + running},
		},
		"lost tail, once a report is overdue": {
			events: []string{"a 1 0s", "a 2 1m report"},
			now:    13 * time.Minute,
			want:   []string{"21: complete up to 12:01:00; unknown after that" + silent},
		},
		"killed agent, and its successor": {
			events: []string{"a 1 0s", "a 2 1m report", "a 3 1m30s", "b 1 5m", "b 2 24h final"},
			now:    25 * time.Hour,
			want: []string{
				"22: complete up to 12:00:00; unknown after that" + stopped,
				"21: complete up to 12:01:30; unknown after that" + silent,
			},
		},
		"agent that was turned off, turned on and killed": {
			events: []string{"a 1 0s", "a 2 1m final", "a 3 5m"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:05:00; unknown after that" + silent},
		},
		"the slowest running agent limits the proof": {
			events: []string{"a 1 9m50s", "b 1 9m", "c 1 9m30s", "d 1 1m final", "e 1 9m59s final"},
			now:    10 * time.Minute,
			want:   []string{"21: complete up to 12:09:00; unknown after that" + running},
		},
		"the last stopped agent ends the proof": {
			events: []string{"a 1 1m final", "b 1 3m final", "c 1 2m final"},
			now:    time.Hour,
			want:   []string{"21: complete up to 12:03:00; unknown after that" + stopped},
		},
		"only reports arrive": {
			events: []string{"a 9 1m report", "a 20 2m report"},
			now:    13 * time.Minute,
			want:   []string{"21: 10 missing; 8" + atStart + "; unknown after 12:02:00" + running},
		},
		"only the final report arrives": {
			events: []string{"a 1000 1m final"},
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
			events: []string{"a 1 0s", "a 9 48h final"},
			now:    49 * time.Hour,
			want: []string{
				"23: 7 missing; unknown after 12:00:00" + stopped,
				"22: unknown for the whole day" + gap,
				"21: complete up to 12:00:00; unknown after that" + gap,
			},
		},
		"a gap that begins before the period": {
			events: []string{"a 1 -240h", "a 9 0s final"},
			now:    time.Hour,
			want:   []string{"21: 7 missing; unknown after 12:00:00" + stopped, "20: unknown for the whole day" + gap},
		},
		"an agent's first events may have been lost before midnight": {
			events: []string{"a 1 0s", "a 2 12h5m final", "b 10 12h3m final"},
			now:    13 * time.Hour,
			want: []string{
				"22: 9" + atStart + "; unknown after 00:05:00" + stopped,
				"21: complete up to 23:53:00; unknown after that" + gap,
			},
		},
		"an agent's first events were lost long after midnight": {
			events: []string{"a 1 0s", "a 2 12h5m final", "b 10 13h final"},
			now:    14 * time.Hour,
			want:   []string{"22: 9" + atStart + "; unknown after 01:00:00" + stopped, "21: complete"},
		},
		"a gap where two days overlap": {
			events: []string{"a 1 12h1s", "a 3 11h59m59s", "a 4 12h1m final"},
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
				"a 9223372036854775807 0s final",
				"b 9223372036854775807 0s final",
				"c 5 0s final",
			},
			now:  time.Hour,
			want: []string{"21: 18,446,744,073,709,551,615" + atStart + "; unknown after 12:00:00" + stopped},
		},
		"a huge gap": {
			events: []string{"a 1 0s", "a 4611686018427387904 0s final"},
			now:    time.Hour,
			want:   []string{"21: 4,611,686,018,427,387,902 missing; unknown after 12:00:00" + stopped},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			// The summary must not depend on how many of the events are in the checkpoint.
			for _, checkpointed := range []int{0, (len(tc.events) + 1) / 2, len(tc.events)} {
				h := openHead(t, head.Options{})
				for i, line := range tc.events {
					appendEvents(t, h, agentEvent(line))
					if i+1 == checkpointed {
						check(t, h.CutSegment())
					}
				}
				if diff := cmp.Diff(tc.want, summaries(t, h, noon.Add(tc.now))); diff != "" {
					t.Errorf("summaries with a checkpoint after %d events (-want, +got): %s", checkpointed, diff)
				}
			}
		})
	}
}

func TestGapsAreCountedAcrossPagesAndCheckpoints(t *testing.T) {
	h := openHead(t, head.Options{})
	missing := 0
	for n := 1; n <= 1000; n++ {
		if n%100 == 7 || n == 127 || n == 128 || (500 <= n && n < 800) {
			missing++
			continue
		}
		appendEvents(t, h, fmt.Sprintf("report r%d seq=%[1]d", n))
		if n%150 == 0 {
			check(t, h.CutSegment())
		}
	}
	appendEvents(t, h, "report late seq=7")

	want := fmt.Sprintf("21: %d missing;", missing-1)
	if got := summaries(t, h, noon.Add(time.Hour)); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("got %q, want one summary that begins with %q", got, want)
	}
}
