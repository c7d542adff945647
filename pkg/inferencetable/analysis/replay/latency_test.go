/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestLatencyOfAnIdenticalServer(t *testing.T) {
	// The server takes one request at a time, for 300 ms. A recording has the start and the duration of each in ms.
	type recording [][2]int64
	var sequential recording
	for i := range int64(8) {
		sequential = append(sequential, [2]int64{i * 60_000, 300})
	}
	overlapping := recording{{0, 300}, {0, 600}, {250, 650}, {60_000, 300}, {60_290, 310}}
	recorded := Options{Concurrency: 8, KeepConcurrency: true}

	for name, test := range map[string]struct {
		recording   recording
		options     Options
		want        string
		wantElapsed time.Duration
	}{
		"sequential": {
			sequential, recorded, "latency    p50 300 ms (300 ms before), p99 300 ms (300 ms before)\n", 2400 * time.Millisecond,
		},
		"overlapping": {
			overlapping, recorded, "latency    p50 310 ms (310 ms before), p99 650 ms (650 ms before)\n", 1500 * time.Millisecond,
		},
		"more concurrent": {
			sequential, Options{Concurrency: 8},
			"latency    not comparable: the mean concurrency was 4.5 (1.0 before)\n           p50 1.2 s (300 ms before)",
			2400 * time.Millisecond,
		},
		"less concurrent": {
			overlapping, Options{Concurrency: 1, KeepConcurrency: true},
			"latency    not comparable: the mean concurrency was 1.0 (1.4 before)\n", 1500 * time.Millisecond,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var exchanges []*table.Exchange
			for _, request := range test.recording {
				x := newExchange("/", "1", "1")
				x.Time = table.NewTimestamp(time.UnixMilli(1_800_000_000_000 + request[0]))
				x.DurationMS = &request[1]
				exchanges = append(exchanges, x)
			}
			slot := make(chan struct{}, 1)
			replayer := newInMemoryReplayer(t, test.options, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				slot <- struct{}{}
				time.Sleep(300 * time.Millisecond)
				<-slot
				_, _ = io.WriteString(w, "1")
			})

			start := time.Now()
			report, _ := runAll(t, replayer, exchanges...)
			if elapsed := time.Since(start); !strings.Contains(report.Text(), test.want) || elapsed != test.wantElapsed {
				t.Errorf("%s: got after %v:\n%s\nwant after %v:\n%s", name, elapsed, report.Text(), test.wantElapsed, test.want)
			}
		})
	}
}

func TestLatencyExcludesRecordedFailures(t *testing.T) {
	replayer := New(Options{Target: serve(t, respondWith("1"))})
	report, _ := runAll(t, replayer, newExchange("/", "1", ""), newExchange("/", "1", "1"))
	if got := report.LatencyMS.Before.Count; got != 1 {
		t.Errorf("got %d durations, want 1", got)
	}
}
