/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// asked is an exchange that the table was given.
type asked struct {
	n                       int
	at                      time.Time
	service, team, question string
	status                  int
}

// TestFindGivesWhatTheFilterChooses, the newest first, wherever the exchanges are: waiting, in the store, or in
// finished files.
func TestFindGivesWhatTheFilterChooses(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	to, clock := open(t, func(o *table.Options) { o.FileBytes = 20_000 })
	random := rand.New(rand.NewPCG(1, 2))
	var all []asked
	var events []*cloudevents.Event
	for n := 1; n <= 600; n++ {
		clock.Time = clock.Add(time.Duration(random.IntN(600)) * time.Second)
		x := asked{
			n: n, at: clock.Time, service: []string{"fraud", "chat", "Odd/../name"}[random.IntN(3)], team: []string{"risk", "search"}[random.IntN(2)],
			question: []string{"What is the weather?", "Wie wird das Wetter in Zürich?"}[random.IntN(2)], status: []int{200, 200, 404, 503}[random.IntN(4)],
		}
		all = append(all, x)
		attributes := []string{"inferenceservicename", x.service, "team", x.team}
		events = append(events, event("request", n, x.at, fmt.Sprintf([]string{`{"q":%q}`, `{"q":%+q}`}[n%2], x.question), attributes...))
		if n%50 != 0 {
			kind := "response"
			if x.status != 200 {
				kind = "failure"
			}
			events = append(events, event(kind, n, x.at.Add(100*time.Millisecond), `{}`, append(attributes, "statuscode", fmt.Sprint(x.status))...))
		}
		if n%100 == 0 {
			var adding sync.WaitGroup
			for _, e := range events {
				adding.Go(func() {
					if err := to.Add(e); err != nil {
						t.Error(err)
					}
				})
			}
			adding.Wait()
			events = nil
			if err := pass(t, to); err != nil {
				t.Fatal(err)
			}
		}
	}
	requireFlushed(t, to.Dir)
	answered := func(x asked) bool { return x.n%50 != 0 }
	middle := all[300].at
	for query, chooses := range map[string]func(asked) bool{
		"":                                     func(asked) bool { return true },
		"service=fraud":                        func(x asked) bool { return x.service == "fraud" },
		"service=Odd/../name":                  func(x asked) bool { return x.service == "Odd/../name" },
		"team=risk&status=5xx":                 func(x asked) bool { return x.team == "risk" && x.status == 503 && answered(x) },
		"failed=true":                          func(x asked) bool { return x.status != 200 && answered(x) },
		"status=404":                           func(x asked) bool { return x.status == 404 && answered(x) },
		"text=ZÜRICH&service=chat":             func(x asked) bool { return x.question[0:3] == "Wie" && x.service == "chat" },
		"until=" + middle.Format(time.RFC3339): func(x asked) bool { return x.at.Before(middle) },
		"since=1d":                             func(x asked) bool { return !x.at.Before(clock.AddDate(0, 0, -1)) },
		"team=nobody":                          func(asked) bool { return false },
		"id=00000000-0000-4000-8000-000000000007": func(x asked) bool { return x.n == 7 },
	} {
		t.Run(query, func(t *testing.T) {
			values, err := url.ParseQuery(query)
			if err != nil {
				t.Fatal(err)
			}
			filter, err := table.ParseFilter(values, clock.Time)
			if err != nil {
				t.Fatal(err)
			}
			want := []string{}
			for _, x := range slices.Backward(all) {
				if chooses(x) {
					want = append(want, fmt.Sprintf("%d %s", x.n, x.question))
				}
			}
			got, last := []string{}, table.Micros(math.MaxInt64)
			for x, err := range to.Find(t.Context(), filter) {
				if err != nil {
					t.Fatal(err)
				}
				if x.Time > last && x.Failed != nil {
					t.Errorf("%s comes after %s", x.Time.Time(), last.Time())
				}
				last = x.Time
				var n int
				_, _ = fmt.Sscanf(x.CorrelationID, "00000000-0000-4000-8000-%d", &n)
				var asked struct{ Q string }
				_ = json.Unmarshal([]byte(x.Request), &asked)
				got = append(got, fmt.Sprintf("%d %s", n, asked.Q))
			}
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("%d exchanges, want %d", len(got), len(want))
			}
		})
	}
}
