/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

const (
	chatRequest  = `{"messages":[{"role":"system","content":"Be fast"},{"role":"user","content":"Hi"}],"password":"a"}`
	chatResponse = `{"id":"chat-1","choices":[{"message":{"content":"Hello","reasoning_content":"Greet."}}]}`
)

// chatEvents returns the events that backfill scripts can send, by step name. All belong to one exchange, which spans
// midnight, so the response alone does not reveal the file of its row.
func chatEvents() map[string]*cloudevents.Event {
	requestTime := noon.Add(-12*time.Hour - time.Second)
	responseTime := requestTime.Add(2 * time.Second)
	events := map[string]*cloudevents.Event{
		"request":          event("request", 1, requestTime, chatRequest, "inferenceheaderlen", "7"),
		"response":         event("response", 1, responseTime, chatResponse, "inferenceheaderlen", "8"),
		"request-omitted":  event("request", 1, requestTime, "", "omitted", "size"),
		"response-omitted": event("response", 1, responseTime, "", "omitted", "size"),
		"request-binary":   event("request", 1, requestTime, "\xff\x00"),
		"response-binary":  event("response", 1, responseTime, "\xfe\x00"),

		"request-empty":      event("request", 1, requestTime, ""),
		"request-by-policy":  event("request", 1, requestTime, "", "omitted", "policy"),
		"request-mislabeled": event("request", 1, requestTime, "{}", "omitted", "size"),
		"request-other-body": event("request", 1, requestTime, `{"other":1}`),
		"request-other-team": event("request", 1, requestTime, chatRequest, "inferenceheaderlen", "7", "team", "other"),
		"request-other-id":   event("request", 1, requestTime, `{"other":1}`),
	}
	events["request-other-id"].SetID("other")
	for _, e := range events {
		e.SetSubject("/v1/chat/completions")
	}
	return events
}

// hookedDirectory calls afterWrite each time that it has written a file.
type hookedDirectory struct {
	table.Directory
	afterWrite func()
}

func (d *hookedDirectory) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	err := d.Directory.Write(ctx, file, write)
	d.afterWrite()
	return err
}

// backfillResult is what an operator can observe after a script.
type backfillResult struct {
	// Rows are read from the Parquet files.
	Rows       []*table.Exchange
	Missing    uint64
	Conflicts  uint64
	LateBodies string
}

// runBackfillScript runs space-separated steps against a new table. A step is the name of an event in chatEvents, or:
//
//	flush          write the file without finishing it
//	finish         write and finish the file
//	finish+EVENT   the same, but EVENT arrives after the file is written and before it is finished
//	erase          erase everything
//	restart        reopen the table
//	wait-8-days    let eight days pass, and the daily cleanup run
func runBackfillScript(t *testing.T, script string, redact ...string) backfillResult {
	t.Helper()
	dir := t.TempDir()
	files := &hookedDirectory{Directory: table.Directory(dir), afterWrite: func() {}}
	configure := func(o *table.Options) {
		o.Dir = dir
		o.Files = files
		o.Redact = redact
		o.NoSync = true
		o.JoinWithin = 24 * time.Hour // A file is finished this long after the end of its day.
	}
	server, clock := open(t, configure)
	events := chatEvents()

	for _, step := range strings.Fields(script) {
		switch action, concurrentEvent, _ := strings.Cut(step, "+"); action {
		case "flush":
			write(t, server)
		case "finish":
			if concurrentEvent != "" {
				files.afterWrite = func() { add(t, server, events[concurrentEvent]) }
			}
			clock.Time = clock.AddDate(0, 0, 2)
			write(t, server)
		case "erase":
			if _, err := server.Erase(t.Context(), table.Filter{Where: map[string]string{"team": "risk"}}); err != nil {
				t.Fatalf("erase: %v", err)
			}
		case "restart":
			if err := server.Close(); err != nil {
				t.Fatalf("close table: %v", err)
			}
			server, clock = open(t, configure)
		case "wait-8-days":
			clock.Time = clock.AddDate(0, 0, 8)
			for range 61 {
				write(t, server)
			}
		default:
			add(t, server, events[step])
		}
	}
	write(t, server)

	var result backfillResult
	fileReader, _ := open(t, func(o *table.Options) { o.Files = table.Directory(dir) })
	for row, err := range fileReader.Find(t.Context(), table.Filter{}) {
		if err != nil {
			t.Fatalf("read files: %v", err)
		}
		result.Rows = append(result.Rows, row)
	}

	verdicts, err := server.Completeness(time.Time{})
	if err != nil {
		t.Fatalf("check completeness: %v", err)
	}
	for _, verdict := range verdicts {
		result.Missing += verdict.Missing
		result.Conflicts += verdict.Conflicts
	}

	metrics := httptest.NewRecorder()
	server.Metrics(metrics, nil)
	_, sample, _ := strings.Cut(metrics.Body.String(), "\nsidenote_table_late_bodies_discarded_total ")
	result.LateBodies, _, _ = strings.Cut(sample, "\n")
	return result
}

// permutations returns every order of steps.
func permutations(steps []string) [][]string {
	if len(steps) <= 1 {
		return [][]string{steps}
	}
	var orders [][]string
	for i, first := range steps {
		for _, rest := range permutations(slices.Concat(steps[:i], steps[i+1:])) {
			orders = append(orders, append([]string{first}, rest...))
		}
	}
	return orders
}

// TestCopyWithBodyWinsInEveryOrder verifies that the copies without a body leave no trace in any column.
func TestCopyWithBodyWinsInEveryOrder(t *testing.T) {
	want := runBackfillScript(t, "request response")
	if len(want.Rows) != 1 || want.Rows[0].Request != chatRequest || want.Rows[0].Response != chatResponse {
		t.Fatalf("got rows %+v, want one with both bodies", want.Rows)
	}

	for _, order := range permutations([]string{"request", "request-omitted", "response", "response-omitted"}) {
		for _, separator := range []string{" ", " restart "} {
			script := strings.Join(order, separator)
			if diff := cmp.Diff(want, runBackfillScript(t, script)); diff != "" {
				t.Errorf("%s (-want, +got): %s", script, diff)
			}
		}
	}
}

func TestBackfill(t *testing.T) {
	tests := map[string]struct {
		script string
		redact []string
		// sameAs is a script without duplicates that must have the same result.
		sameAs         string
		wantRows       int
		wantLateBodies int
	}{
		"after a flush": {
			script:   "request-omitted response-omitted flush request flush response",
			sameAs:   "request response",
			wantRows: 1,
		},
		"after a flush and a restart": {
			script:   "request-omitted response-omitted flush restart response request",
			sameAs:   "request response",
			wantRows: 1,
		},
		"while the file is being finished": {
			script:   "request-omitted response finish+request",
			sameAs:   "request response",
			wantRows: 1,
		},
		"row without a response": {
			script:   "request-omitted flush request",
			sameAs:   "request",
			wantRows: 1,
		},
		"binary bodies": {
			script:   "request-omitted response-omitted request-binary response-binary",
			sameAs:   "request-binary response-binary",
			wantRows: 1,
		},
		"finished file, counted once per event": {
			script:         "request-omitted response-omitted finish request request response",
			sameAs:         "request-omitted response-omitted",
			wantRows:       1,
			wantLateBodies: 2,
		},
		"ordinary duplicates in a finished file are not counted": {
			script:   "request response-omitted finish request response-omitted",
			sameAs:   "request response-omitted",
			wantRows: 1,
		},
		"the index expires": {
			script:   "request-omitted response wait-8-days request",
			sameAs:   "request-omitted response",
			wantRows: 1,
		},
		"a stored body is not replaced": {
			script:   "request response request-omitted request-other-body",
			sameAs:   "request response",
			wantRows: 1,
		},
		"a backfilled body is not replaced": {
			script:   "request-omitted request request-omitted request-other-body response",
			sameAs:   "request response",
			wantRows: 1,
		},
		"a stored body that claims to be omitted is not replaced": {
			script:   "request-mislabeled request",
			sameAs:   "request-mislabeled",
			wantRows: 1,
		},
		"an empty body is not replaced": {
			script:   "request-empty request",
			sameAs:   "request-empty",
			wantRows: 1,
		},
		"a body omitted by policy stays omitted": {
			script:   "request-by-policy request",
			sameAs:   "request-by-policy",
			wantRows: 1,
		},
		"attributes are not replaced": {
			script:   "request-omitted request-other-team",
			sameAs:   "request",
			wantRows: 1,
		},
		"another event with the same sequence number supplies no body": {
			script:   "request-omitted response request-other-id request-other-id",
			sameAs:   "request-omitted response request-other-id",
			wantRows: 2,
		},
		"the body is redacted": {
			script:   "request-omitted response request",
			redact:   []string{"password"},
			sameAs:   "request response",
			wantRows: 1,
		},
		"a body that redaction omits stays omitted": {
			script:   "request-omitted request-binary request",
			redact:   []string{"password"},
			sameAs:   "request-binary",
			wantRows: 1,
		},
		"erased pending event": {
			script:         "request-omitted erase response request",
			sameAs:         "request erase response",
			wantRows:       1,
			wantLateBodies: 1,
		},
		"erased row": {
			script:         "request-omitted response-omitted flush erase restart request response",
			sameAs:         "request response erase",
			wantLateBodies: 2,
		},
		"erased row that had its body": {
			script: "request response erase request-omitted request",
			sameAs: "request response erase",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			want := runBackfillScript(t, tc.sameAs, tc.redact...)
			want.LateBodies = fmt.Sprint(tc.wantLateBodies)

			got := runBackfillScript(t, tc.script, tc.redact...)
			if len(got.Rows) != tc.wantRows {
				t.Fatalf("got %d rows, want %d", len(got.Rows), tc.wantRows)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("result (-want, +got): %s", diff)
			}
		})
	}
}
