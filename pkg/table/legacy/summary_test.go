/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestFiguresAreThoseOfTheExchanges that the same filter finds, in finished files, in the store, and while they wait.
func TestFiguresAreThoseOfTheExchanges(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	to, clock := open(t, func(o *table.Options) { o.NoSync = true })
	random := rand.New(rand.NewPCG(1, 2))
	for n := 1; n <= 300; n++ {
		clock.Time = clock.Add(20 * time.Minute)
		attributes := []string{"inferenceservicename", []string{"fraud", "chat"}[random.IntN(2)], "userid", fmt.Sprint("user-", random.IntN(5))}
		if random.IntN(3) > 0 {
			attributes = append(attributes, "team", []string{"risk", "search"}[random.IntN(2)])
		} else {
			attributes = append(attributes, "team", "")
		}
		add(t, to, event("request", n, clock.Time, `{"messages":[{"role":"user","content":"Hello"}]}`, attributes...))
		if n%50 != 0 {
			kind, status := "response", "200"
			if random.IntN(4) == 0 {
				kind, status = "failure", "503"
			}
			attributes = append(attributes, "statuscode", status, "durationms", fmt.Sprint(random.IntN(5000)))
			if random.IntN(2) == 0 {
				attributes = append(attributes, "genaiinputtokens", fmt.Sprint(random.IntN(1000)), "genaioutputtokens", "7")
			}
			add(t, to, event(kind, n, clock.Time.Add(time.Second), `{}`, attributes...))
		}
		if n%100 == 0 {
			if err := pass(t, to); err != nil {
				t.Fatal(err)
			}
		}
	}
	requireFlushed(t, to.Dir)
	end := clock.Time
	for _, f := range []table.Filter{
		{},
		{Where: map[string]string{"service": "chat", "failed": "false"}},
		{Where: map[string]string{"team": "risk"}, From: end.Add(-50 * time.Hour), To: end.Add(-time.Hour)},
		{Text: "user-3", From: end.Add(-5 * time.Hour), To: end},
	} {
		if f.To.IsZero() {
			f.From, f.To = noon, end.Add(time.Hour)
		}
		for _, again := range []bool{false, true} { // Finished files remember their figures.
			steps, err := to.Summary(t.Context(), f, "team")
			if err != nil || len(steps) < 20 || len(steps) > 62 || steps[0].From.After(f.From) || steps[len(steps)-1].To.Before(f.To) {
				t.Fatalf("%+v: %v, %d steps from %s to %s", f, err, len(steps), steps[0].From, steps[len(steps)-1].To)
			}
			whole := f
			whole.From, whole.To = steps[0].From, steps[len(steps)-1].To
			for _, step := range steps {
				f := f
				f.From, f.To = step.From, step.To
				requests, failures, tokens := 0, 0, make(map[string]int64)
				var took []int64
				for x, err := range to.Find(t.Context(), f) {
					if err != nil {
						t.Fatal(err)
					}
					requests++
					if x.Failed != nil && *x.Failed {
						failures++
					}
					if x.DurationMS != nil {
						took = append(took, *x.DurationMS)
					}
					if x.InputTokens != nil {
						tokens[x.Metadata["team"]] += *x.InputTokens + *x.OutputTokens
					}
				}
				if step.Requests != requests || step.Failures != failures || !maps.Equal(step.Tokens, tokens) {
					t.Errorf("%+v, again: %t: %+v, want %d, %d, %v", f, again, step, requests, failures, tokens)
				}
				slices.Sort(took)
				if longest := table.Took(1, step); len(took) > 0 && (longest == nil || float64(*longest) < 0.97*float64(took[len(took)-1])-1 || float64(*longest) > 1.03*float64(took[len(took)-1])+1) {
					t.Errorf("%v took %v at most", took, longest)
				}
			}
			for _, name := range []string{"service", "team", "user_id", "status", "failed", "path"} {
				counted, err := to.Values(t.Context(), whole, name)
				if err != nil || len(counted) == 0 {
					t.Errorf("%s: %v, %v", name, counted, err)
				}
				for _, c := range counted {
					chosen := whole
					chosen.Where = maps.Clone(whole.Where)
					if chosen.Where == nil {
						chosen.Where = make(map[string]string)
					}
					chosen.Where[name] = c.Value
					if n, _, err := to.Count(t.Context(), chosen); err != nil || n != c.Exchanges {
						t.Errorf("%+v has %d, want %+v: %v", chosen, n, c, err)
					}
				}
			}
		}
	}
}
