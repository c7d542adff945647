/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package score implements "sidenote score", which attaches feedback and evaluation scores to exchanges.
package score

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/progress"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

type scoreOptions struct {
	from  tableclient.Flags
	file  string
	where []string
	// defaults holds the fields that the flags set.
	defaults table.Score
}

// NewCommand returns the command "score".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options scoreOptions
	command := &cobra.Command{
		Use:   "score {ID NAME=VALUE... | --file FILE}",
		Short: "Attach feedback or an evaluation score to a request",
		Long: `Attach a score to a logged request, such as user feedback or an evaluation result.

ID is the first word that find prints for a request, or the request's correlation,
response or request ID. VALUE is a number (helpful=0.5), true or false, which are
stored as 1 and 0, or a label (tone=rude). Scoring the same request and name again
replaces the earlier score, unless you give another --id.

--file reads CSV with a header, or JSON lines. Its fields are exchange, name, and
value or label. exchange is a correlation, response or request ID. The fields
explanation, source, id and time are optional, and take precedence over the flags.
Nothing is sent unless the whole file is valid.

The exit status is 1 if an ID matches no request, or several. The server keeps
such a score hidden for up to 14 days, in case its request still arrives.

If you run several table servers, identify the request by its correlation ID. With
a response or request ID, the score stays hidden until the request is older than
the servers' flush interval, which is one hour by default.`,
		Example: `  # Mark an answer as bad:
  sidenote score chatcmpl-17 helpful=0 --source human --explanation "Wrong address"

  # Add a second reviewer's opinion. score.helpful is then the mean of both:
  sidenote score chatcmpl-17 helpful=1 --id reviewer-2

  # Load a file with the columns exchange, name and value:
  sidenote score --file reviews.csv

  # Find the bad answers:
  sidenote find --where 'score.helpful<1'`,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithServerRemedy(options.run(command, args, backends))
		},
	}
	options.from.AddTo(command, backends.Cluster)
	flags := command.Flags()
	flags.Lookup("from").Usage = "`URL` of the table's web UI. If another user or machine runs the server, use the URL " +
		"with the access token that the server printed at startup"
	flags.StringVarP(&options.file, "file", "f", "", "CSV or JSON lines `file` with scores, or - for standard input")
	flags.StringArrayVar(&options.where, "where", nil,
		"score only a request with this `NAME=VALUE`, such as component=predictor, if several have the ID. "+
			"Can be repeated")
	flags.StringVar(&options.defaults.ID, "id", table.ScoreIDFromCLI,
		"`name` of the reviewer, such as reviewer-1. A request keeps one score for each score name and reviewer")
	flags.StringVar((*string)(&options.defaults.Source), "source", "",
		"`kind` of reviewer: human, code or llm")
	flags.StringVar(&options.defaults.Explanation, "explanation", "", "`text` that says why the score was given")
	return command
}

func (o *scoreOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	if !o.from.Location.IsServer() {
		return errors.New("invalid --from: score requires a running table server, so give the URL of its web UI")
	}
	where, err := parseWhere(o.where)
	if err != nil {
		return err
	}
	list := scoreList{defaults: o.defaults}
	switch {
	case o.file != "" && len(args) == 0:
		err = list.addFile(o.file, command.InOrStdin())
	case o.file == "" && len(args) >= 2:
		err = list.addArguments(strings.TrimSpace(args[0]), args[1:])
	default:
		err = errors.New("give either an ID and NAME=VALUE, such as chatcmpl-17 helpful=1, or --file")
	}
	if err != nil {
		return err
	}

	ctx := command.Context()
	target, err := o.from.OpenFor(ctx, backends, command.ErrOrStderr(), new(table.ScoreFilter(where)))
	if err != nil {
		return err
	}
	defer target.Close()
	if o.file == "" {
		if err := expandShortID(ctx, target, list.scores, where); err != nil {
			return err
		}
	}

	states, err := send(ctx, target, list.scores, where)
	if err != nil {
		return err
	}
	return report(command.OutOrStdout(), list.scores, states)
}

func parseWhere(conditions []string) (map[string]string, error) {
	parameters, err := filterflag.ParseWhere(conditions)
	if err != nil {
		return nil, err
	}
	filter, err := table.ParseFilter(parameters, time.Now())
	if err != nil {
		return nil, err
	}
	where, err := filter.ScoreWhere()
	if err != nil {
		return nil, fmt.Errorf("invalid --where: %w", err)
	}
	return where, nil
}

// expandShortID replaces a short ID, as the find command prints it, with the correlation ID that servers require. It
// adds the conditions that select this exchange to where.
func expandShortID(ctx context.Context, querier table.Querier, scores []table.Score, where map[string]string) error {
	id := scores[0].Exchange
	var unreadable table.UnreadableFiles
	matches, err := table.FindByShortID(ctx, querier, table.Query{Projection: table.WithoutBodies}, id, &unreadable)
	if err != nil {
		return err
	}
	if len(unreadable) > 0 {
		return fmt.Errorf("look up %s: %w", id, unreadable[0])
	}
	for _, x := range matches {
		if isTaken := scores[0].Exchange != id && scores[0].Exchange != x.CorrelationID; isTaken {
			return fmt.Errorf("several requests have the ID %q: use the correlation ID", id)
		}
		for i := range scores {
			scores[i].Exchange = x.CorrelationID
		}
		conditions := x.ScoreWhere()
		maps.Copy(conditions, where) // The user's conditions take precedence.
		maps.Copy(where, conditions)
	}
	return nil
}

func send(
	ctx context.Context, scorer table.Scorer, scores []table.Score, where map[string]string,
) ([]table.ScoreState, error) {
	advance, stop := progress.StartCounter(len(scores), "Storing scores")
	defer stop()

	var states []table.ScoreState
	for len(states) < len(scores) {
		batch := firstBatch(scores[len(states):])
		added, err := scorer.AddScores(ctx, table.ScoreRequest{Scores: batch, Where: where, Await: true})
		if err != nil && len(states) > 0 {
			err = fmt.Errorf("stopped after %d of %d scores; it is safe to send all again: %w",
				len(states), len(scores), err)
		}
		if err != nil {
			return nil, err
		}
		states = append(states, added...)
		advance(len(batch))
	}
	return states, nil
}

// firstBatch returns as many of the first scores as fit into one request. Any valid score fits.
func firstBatch(scores []table.Score) []table.Score {
	bytes := 0
	for i, score := range scores {
		line, _ := json.Marshal(score) // The client reports a score that cannot be encoded.
		bytes += len(line) + len("\n")
		if i == table.MaxScoresPerRequest || bytes > table.MaxScoreRequestBytes {
			return scores[:i]
		}
	}
	return scores
}

// report prints the outcome, and returns an error with exit status 1 unless all scores are attached.
func report(out io.Writer, scores []table.Score, states []table.ScoreState) error {
	const maxListed = 10

	exchanges := make(map[table.ScoreState][]string)
	for i, state := range states {
		exchanges[state] = append(exchanges[state], scores[i].Exchange)
	}
	fmt.Fprintf(out, "Attached %s of %s\n",
		format.Count(len(exchanges[table.ScoreAttached])), strutil.Count(len(scores), "score"))

	var findings []error
	for _, problem := range []struct {
		state       table.ScoreState
		explanation string
	}{
		{table.ScoreWaiting, "will wait for up to 14 days, but the server keeps only about 50,000 such scores. " +
			"Check these IDs, unless their requests are still to come"},
		{table.ScoreAmbiguous, "matched several requests. Add --where, or use correlation IDs instead of these"},
	} {
		ids := exchanges[problem.state]
		if len(ids) == 0 {
			continue
		}
		count := strutil.Count(len(ids), "score")
		if ids = slices.Compact(ids); len(ids) > maxListed {
			ids = append(ids[:maxListed], "and more")
		}
		findings = append(findings, fmt.Errorf("%s %s:\n  %s", count, problem.explanation, strings.Join(ids, "\n  ")))
	}
	return exitstatus.Found(errors.Join(findings...))
}
