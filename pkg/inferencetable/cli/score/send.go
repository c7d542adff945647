/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const maxListedIDs = 10

// outcome counts the scores that ended in one state, and lists the first IDs of their requests.
type outcome struct {
	count int
	ids   []string
}

func (o outcome) with(id string) outcome {
	o.count++
	switch {
	case len(o.ids) > maxListedIDs, slices.Contains(o.ids, id):
	case len(o.ids) == maxListedIDs:
		o.ids = append(o.ids, "and more")
	default:
		o.ids = append(o.ids, id)
	}
	return o
}

// send stores count scores, in batches that fit into one request. Any valid score fits.
func send(
	ctx context.Context, scorer table.Scorer, scores source, count int, where map[string]string,
) (map[table.ScoreState]outcome, error) {
	advance, stop := progress.StartCounter(count, "Storing scores")
	defer stop()

	outcomes := make(map[table.ScoreState]outcome)
	batches := make(map[hop][]table.Score)
	var held, heldBytes, sent int
	var sendErr error
	flush := func() error {
		for hop, batch := range batches {
			var states []table.ScoreState
			states, sendErr = scorer.AddScores(ctx, table.ScoreRequest{Scores: batch, Where: hop.narrow(where), Await: true})
			for i, state := range states {
				outcomes[state] = outcomes[state].with(batch[i].Exchange)
			}
			advance(len(states))
			if sent += len(states); sendErr != nil {
				return sendErr
			}
		}
		clear(batches)
		held, heldBytes = 0, 0
		return nil
	}
	err := scores(func(e entry) error {
		line, _ := json.Marshal(e.Score) // The client reports a score that cannot be encoded.
		bytes := len(line) + len("\n")
		if held == table.MaxScoresPerRequest || heldBytes+bytes > table.MaxScoreRequestBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		batches[e.hop], held, heldBytes = append(batches[e.hop], e.Score), held+1, heldBytes+bytes
		return nil
	})
	if err == nil {
		err = flush()
	}
	if sendErr != nil {
		err = sendErr // Without the line that was being read, which is not at fault.
	}
	if err != nil && sent > 0 {
		err = fmt.Errorf("stopped after %d of %d scores; it is safe to send all again: %w", sent, count, err)
	}
	return outcomes, err
}

// report prints the outcome, and returns an error with exit status 1 unless all scores are attached.
func report(out io.Writer, outcomes map[table.ScoreState]outcome, count int) error {
	fmt.Fprintf(out, "Attached %s of %s\n",
		format.Count(outcomes[table.ScoreAttached].count), strutil.Count(count, "score"))

	var findings []error
	for _, problem := range []struct {
		state       table.ScoreState
		explanation string
	}{
		{table.ScoreWaiting, "will wait for up to 14 days, but the server keeps only about 50,000 such scores. " +
			"Check these IDs, unless their requests are still to come"},
		{table.ScoreAmbiguous, "matched several requests. Add --where, or use correlation IDs instead of these"},
	} {
		if o := outcomes[problem.state]; o.count > 0 {
			findings = append(findings,
				fmt.Errorf("%s %s:\n  %s", strutil.Count(o.count, "score"), problem.explanation, strings.Join(o.ids, "\n  ")))
		}
	}
	return exitstatus.Found(errors.Join(findings...))
}
