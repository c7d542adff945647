/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// vocabulary has numbers, so that the changes between two answers are of several kinds.
var vocabulary = strings.Fields("your parcel order is was will be sent shipped soon today on its way in 2 3 5 days")

// sampleAnswer returns a chat whose answer is a refusal, or else has 10 to 30 random words.
func sampleAnswer(random *rand.Rand, refusalRate float64) *table.Exchange {
	words := make([]string, 10+random.IntN(21))
	for i := range words {
		words[i] = vocabulary[random.IntN(len(vocabulary))]
	}
	text := strings.Join(words, " ")
	if random.Float64() < refusalRate {
		text = "Sorry, I cannot help with that."
	}
	return &table.Exchange{Path: chatPath, Request: chatRequest, Response: chatResponse(text), Output: text}
}

// BenchmarkErrorRates prints the table of replays in docs/reference/benchmarks.md, and fails if the identical model
// misses its target. It runs all of a replay with a baseline but the HTTP requests.
func BenchmarkErrorRates(b *testing.B) {
	const runs, maxFalseAlarmPercent = 1000, 4
	replayer := New(Options{Comparer: DefaultComparer()})
	fmt.Println("\n| Replayed model | Requests | Fails |\n|---|---|---|")
	for seed, row := range []struct {
		name        string
		requests    int
		refusalRate float64
	}{
		{"Identical", MinSignTestOutputs, 0},
		{"Identical", 100, 0},
		{"Always refuses", MinSignTestOutputs, 1},
		{"Refuses a fifth", 100, 0.2},
	} {
		random := rand.New(rand.NewPCG(1, uint64(seed)))
		failures := 0
		for range runs {
			var builder ReportBuilder
			for range row.requests {
				result := Result{Recorded: sampleAnswer(random, 0), Replayed: sampleAnswer(random, row.refusalRate)}
				replayer.evaluate(&result, sampleAnswer(random, 0))
				builder.Add(result)
			}
			if report := builder.Summary(); report.ChangedShare()+report.UntestedShare() > 0 {
				failures++
			}
		}
		percent := 100 * float64(failures) / runs
		fmt.Printf("| %s | %d | %.1f %% |\n", row.name, row.requests, percent)
		if row.refusalRate == 0 && percent > maxFalseAlarmPercent {
			b.Errorf("%d requests: %.1f %% fail, want at most %d %%", row.requests, percent, maxFalseAlarmPercent)
		}
	}
}
