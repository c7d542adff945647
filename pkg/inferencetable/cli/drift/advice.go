/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// explainNoService returns the error for a period without predictive traffic.
func (r *driftRun) explainNoService(ctx context.Context) error {
	problem := fmt.Sprintf("no request to a predictive model matches in %s %s",
		r.source.Name, formatPeriod(r.query.Current))
	earlier, err := r.detector.Services(ctx, drift.Period{Until: r.query.Current.Since}.Restrict(r.filter))
	if err != nil {
		return err
	}
	if len(earlier.Services) == 0 {
		return fmt.Errorf("%s. Drift needs rows of features: KServe V1, the Open Inference Protocol, MLflow, CSV "+
			"or plain JSON", problem)
	}

	latest, err := r.edgeTime(ctx, earlier.Services[0], drift.Period{Until: r.query.Current.Since}, false)
	if err != nil {
		return err
	}
	day := drift.Today(latest.Local()).Since
	return fmt.Errorf("%s. To evaluate the last day with requests to %s, run:\n\n  %s", problem, earlier.Services[0],
		r.commandWith("--since", day.Format(time.DateOnly), "--until", day.AddDate(0, 0, 1).Format(time.DateOnly)))
}

// explainUndecided returns the error for the verdict TooFewRows, with a remedy.
func (r *driftRun) explainUndecided(ctx context.Context, result *drift.Result) error {
	service := result.Service
	switch {
	case result.Rows == 0:
		return fmt.Errorf("%s was not compared: no request could be read as rows. Choose other models with --where", service)
	case result.ReferenceRows > 0:
		return fmt.Errorf("%s has too few rows to tell: send more requests, or choose longer periods", service)
	case r.query.Baseline != nil:
		return fmt.Errorf("%s was not compared: it has no rows %s. Choose another --reference-since",
			service, formatPeriod(r.query.Baseline[0]))
	}

	// Look one day further back, because the traffic may have begun yesterday, after the hours that were compared.
	recent := drift.Period{Since: result.Period.Since.AddDate(0, 0, -1), Until: result.Period.Until}
	first, err := r.edgeTime(ctx, service, recent, true)
	if err != nil {
		return err
	}
	last, err := r.edgeTime(ctx, service, recent, false)
	if err != nil {
		return err
	}
	problem := fmt.Sprintf("%s has no earlier days to compare with", service)
	withFile := r.commandWith("--reference", "train.parquet")
	if !first.Before(last) {
		return fmt.Errorf("%s. Send more requests, or compare with your training set:\n\n  %s", problem, withFile)
	}

	middle := first.Add((last.Sub(first) + time.Microsecond) / 2).Truncate(time.Microsecond)
	if rounded := middle.Truncate(time.Second); rounded.After(first) {
		middle = rounded
	}
	windows := []string{"--reference-since", formatFlagTime(first.Truncate(time.Second)), "--since", formatFlagTime(middle)}
	if !r.filter.Until.IsZero() {
		windows = append(windows, "--until", formatFlagTime(r.filter.Until))
	}
	return fmt.Errorf("%s. To compare the second half of its traffic with the first, run:\n\n  %s\n\n"+
		"Or compare with your training set:\n\n  %s", problem, r.commandWith(windows...), withFile)
}

func formatFlagTime(t time.Time) string {
	return t.Local().Format(time.RFC3339Nano)
}

// edgeTime returns the time of the first or the last exchange of a service in a period.
func (r *driftRun) edgeTime(
	ctx context.Context, service drift.Service, period drift.Period, isFirst bool,
) (time.Time, error) {
	query := table.Query{
		Filter: period.Restrict(service.Filter), OldestFirst: isFirst, Projection: table.ShortColumns, Limit: 1,
	}
	for x, err := range table.SkipUnreadable(r.source.Select(ctx, query), nil) {
		if err != nil {
			return time.Time{}, err
		}
		return x.Time.Time(), nil
	}
	return time.Time{}, fmt.Errorf("the requests of %s are gone: run the command again", service)
}

// commandWith returns the user's command line, with other periods or another reference.
func (r *driftRun) commandWith(args ...string) string {
	flags := r.options.from.Given(func(name string) bool {
		isReplaced := (name == "since" || name == "until") && slices.Contains(args, "--since")
		return !isReplaced && !strings.HasPrefix(name, "reference")
	})
	words := slices.Concat(r.args, flags, args)
	for i, word := range words {
		words[i] = strutil.ShellWord(word)
	}
	return "sidenote drift " + strings.Join(words, " ")
}
