/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	requestsPerSecond = 20
	// jobSince is the --since of samples/gate/job.yaml, in seconds.
	jobSince = 900
)

// jobLooks are the seconds at which Kubernetes starts the pods of a Job with a backoffLimit of 6.
var jobLooks = []float64{0, 10, 30, 70, 150, 310, 630}

var revisionNames = []string{"shop-1", "shop-2"}

// rollout describes one step of a rollout, which begins at the second 0. By default the canary gets a tenth of the
// requests, 1 % of all requests fail, and the latency is log-normal with a median of 400 ms and a sigma of 0.6.
type rollout struct {
	// pause is the second at which the Job starts.
	pause float64
	// earlierShare is the canary's share in the five minutes before the step.
	share, earlierShare float64
	medianSeconds       float64
	// sharedSlowdown is a factor on the latency of both sides during the step.
	sharedSlowdown float64
	// outage is the start of 30 seconds in which all requests fail, unless it is 0.
	outage float64
	// These describe the canary.
	failureRate, slowdown, hangRate float64
}

// BenchmarkErrorRates prints the gate's table in docs/reference/benchmarks.md, and fails if a row misses its target.
func BenchmarkErrorRates(b *testing.B) {
	const runs = 1000
	fmt.Println("\n| Canary | Job starts after | Passes | Worse | Undecided | Target |\n|---|---|---|---|---|---|")
	for seed, row := range []struct {
		name       string
		rollout    rollout
		shouldPass bool
		maxPercent int
	}{
		{"Equal", rollout{pause: 10}, true, 5},
		{
			"Equal, answers of 20 s, step from 10 to 50 %",
			rollout{pause: 60, medianSeconds: 20, earlierShare: 0.1, share: 0.5}, true, 5,
		},
		{"Equal, both sides 25 % slower than before", rollout{pause: 250, sharedSlowdown: 1.25}, true, 5},
		{"Equal, shared outage of 30 s", rollout{pause: 250, outage: 100}, true, 5},
		{"5 % fail, after an earlier outage", rollout{pause: 250, outage: -300, failureRate: 0.05}, false, 2},
		{"3 % fail", rollout{pause: 10, failureRate: 0.03}, false, 17},
		{"30 % slower", rollout{pause: 10, slowdown: 1.3}, false, 7},
		{"5 % hang, answers of 10 s", rollout{pause: 120, medianSeconds: 10, hangRate: 0.05}, false, 7},
		{"5 % fail, shared outage of 30 s", rollout{pause: 250, outage: 100, failureRate: 0.05}, false, 2},
	} {
		simulated := &simulatedTable{rollout: row.rollout, random: rand.New(rand.NewPCG(1, uint64(seed)))}
		var percents [3]float64
		for range runs {
			percents[simulated.runJob(b)] += 100.0 / runs
		}
		wrong, mistake := percents[0], "pass"
		if row.shouldPass {
			wrong, mistake = percents[1]+percents[2], "fail"
		}
		fmt.Printf("| %s | %.0f s | %.1f %% | %.1f %% | %.1f %% | ≤ %d %% %s |\n",
			row.name, row.rollout.pause, percents[0], percents[1], percents[2], row.maxPercent, mistake)
		if wrong > float64(row.maxPercent) {
			b.Errorf("%s: %.1f %% %s, want at most %d %%", row.name, wrong, mistake, row.maxPercent)
		}
	}
}

// simulatedRequest has times in seconds.
type simulatedRequest struct {
	at, duration float64
	// revision is an index of revisionNames.
	revision int
	isFailed bool
}

func (r rollout) draw(random *rand.Rand, at float64) simulatedRequest {
	request := simulatedRequest{at: at, duration: cmp.Or(r.medianSeconds, 0.4) * math.Exp(0.6*random.NormFloat64())}
	share, failureRate := 0.0, 0.01
	if at >= 0 {
		share = cmp.Or(r.share, 0.1)
		request.duration *= cmp.Or(r.sharedSlowdown, 1)
	} else if at >= -300 {
		share = r.earlierShare
	}
	if random.Float64() < share {
		request.revision = 1
		request.duration *= cmp.Or(r.slowdown, 1)
		failureRate = cmp.Or(r.failureRate, failureRate)
		if random.Float64() < r.hangRate {
			request.duration = math.Inf(1)
		}
	}
	isOutage := r.outage != 0 && r.outage <= at && at < r.outage+30
	request.isFailed = isOutage || random.Float64() < failureRate
	return request
}

// simulatedTable answers the queries of [New] about a rollout. A real table would take hours to store the requests of
// all runs. Of a filter, it applies only the period and the Revisions.
type simulatedTable struct {
	table.Querier
	rollout  rollout
	random   *rand.Rand
	now      float64
	requests []simulatedRequest
}

func atSecond(second float64) time.Time {
	return start.Add(time.Duration(second*1e6) * time.Microsecond)
}

// runJob simulates a new rollout, and returns the exit status of the Job's last pod.
func (s *simulatedTable) runJob(b *testing.B) int {
	s.requests = s.requests[:0]
	next := s.rollout.pause - jobSince
	for _, look := range jobLooks {
		s.now = s.rollout.pause + look
		for next < s.now {
			s.requests = append(s.requests, s.rollout.draw(s.random, next))
			next += s.random.ExpFloat64() / requestsPerSecond
		}
		filter := table.Filter{Since: atSecond(s.now - jobSince)}
		query := usage.Query{By: []string{revisionField}, Filter: filter, IgnoresHops: true}
		c, err := New(b.Context(), s, query, revisionNames[0], revisionNames[1], atSecond(s.now))
		if err != nil {
			b.Fatal(err)
		}
		if isWorse, err := c.Gate(); isWorse {
			return 1
		} else if err == nil {
			return 0
		}
	}
	return 2
}

func (s *simulatedTable) during(filter table.Filter) []simulatedRequest {
	index := func(bound time.Time) int {
		return sort.Search(len(s.requests), func(i int) bool { return !atSecond(s.requests[i].at).Before(bound) })
	}
	return s.requests[index(filter.Since):index(cmp.Or(filter.Until, atSecond(s.now)))]
}

func (s *simulatedTable) Select(_ context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	requests := slices.Backward(s.during(query.Filter))
	if query.OldestFirst {
		requests = slices.All(s.during(query.Filter))
	}
	revision := slices.Index(revisionNames, query.Filter.Only(revisionField))
	hasBoth := revision < 0
	return func(yield func(*table.Exchange, error) bool) {
		var x table.Exchange
		rows := 0
		for _, request := range requests {
			if !hasBoth && request.revision != revision {
				continue
			}
			x.Time, x.Revision = table.NewTimestamp(atSecond(request.at)), revisionNames[request.revision]
			if rows++; !yield(&x, nil) || rows == query.Limit {
				return
			}
		}
	}
}

// Aggregate always groups by the Revision and the outcome, and by the step if the query has one.
func (s *simulatedTable) Aggregate(_ context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	var result table.Aggregation
	if slices.ContainsFunc(query.GroupBy, table.IsScore) || len(query.Filter.Where["unsplit"]) > 0 {
		return result, nil // No request has a score, and none is a WebSocket.
	}
	outcomes := [...]string{"", "true", "false"}
	var values [2][len(outcomes)][]string
	for revision, name := range revisionNames {
		for outcome, failed := range outcomes {
			for _, field := range query.GroupBy {
				value := map[string]string{revisionField: name, "failed": failed}[field]
				values[revision][outcome] = append(values[revision][outcome], value)
			}
		}
	}
	length, _ := time.ParseDuration(string(query.Step))
	stepOf := func(request simulatedRequest) time.Time {
		if query.Step == "" {
			return start
		}
		return atSecond(request.at).Truncate(length)
	}

	var durations [2]table.HistogramBuilder
	sums := make([]table.Sum, len(query.Sums))
	for requests := s.during(query.Filter); len(requests) > 0; {
		var counts [2][len(outcomes)]int
		step, last := stepOf(requests[0]), 0.0
		for ; len(requests) > 0 && stepOf(requests[0]).Equal(step); requests = requests[1:] {
			request, outcome := requests[0], 0
			if last = request.at; request.at+request.duration <= s.now {
				if outcome = 1; !request.isFailed {
					outcome = 2
					durations[request.revision].Add(int64(1000*request.duration), 1)
				}
			}
			counts[request.revision][outcome]++
		}
		for revision, name := range revisionNames {
			histograms := []table.Histogram{durations[revision].Take(), nil} // Only the successes use them.
			for outcome, count := range counts[revision] {
				if count > 0 && query.Filter.Admits(revisionField, name) {
					result.Groups = append(result.Groups, table.Group{
						Values: values[revision][outcome], Exchanges: count, Weight: int64(count), Sums: sums, Histograms: histograms,
						Start: table.NewTimestamp(step), Last: table.NewTimestamp(atSecond(last).Truncate(time.Second)),
					})
				}
			}
		}
	}
	return result, nil
}
