/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"os"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/tableprogress"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

const sameModelReason = "recorded from the same model (add --to-same-model to replay them)"

// replayRun is one run of "sidenote replay". It replays a table's exchanges, and writes the results to the report, and
// optionally to a file and the table server.
type replayRun struct {
	config   *replayConfig
	source   *tableclient.Table
	replayer *replay.Replayer
	stderr   io.Writer

	report replay.ReportBuilder
	// file and upload receive the results. file is nil without --save, and upload is nil unless the source is a server.
	file   *resultFile
	upload *resultUpload
}

// execute runs the replay, and saves its results. Even after an error, it returns a report of the requests so far.
func (r *replayRun) execute(ctx context.Context) (*replay.Report, error) {
	r.report.Setup = replay.NewSetup(r.config.options, time.Now())
	models, err := r.source.Models(ctx)
	if err != nil {
		return r.report.Report(), err
	}
	if r.config.saveDir != "" {
		if r.file, err = createResultFile(r.config.saveDir); err != nil {
			return r.report.Report(), err
		}
		defer r.file.Discard()
	}
	if r.source.Replays != nil {
		r.upload = startResultUpload(ctx, r.source.Replays)
		defer r.upload.discard()
	}

	replayErr := r.replayAll(ctx, models)
	if ctx.Err() != nil && errors.Is(replayErr, context.Canceled) {
		replayErr = fmt.Errorf("the replay was interrupted: %w", replayErr)
	}
	if replayErr != nil {
		r.report.Interrupt(replayErr)
	}
	report := r.report.Report()
	if report.Requests == 0 {
		return report, replayErr
	}
	if replayErr != nil {
		replayErr = fmt.Errorf("the report is incomplete: %w", replayErr)
	}
	return report, errors.Join(replayErr, r.keepResults(report))
}

func (r *replayRun) replayAll(ctx context.Context, models []table.Model) error {
	progress, stopProgress := tableprogress.Start(ctx, r.source, r.config.filter, r.config.limit)
	defer stopProgress()

	// Cancel on return, so that a replay that ends early also stops its pending read from the table.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for result, err := range r.replayer.Run(ctx, r.selectExchanges(ctx, models)) {
		if err != nil {
			return err
		}
		r.report.Add(result)
		_ = progress.Add(1) // It fails only if the table has grown since it was counted.
		if r.upload != nil {
			r.upload.add(result.Replayed)
		}
		if r.file == nil {
			continue
		}
		if err := r.file.add(result.Replayed); err != nil {
			cancel()
			r.file = nil
			return err
		}
	}
	return nil
}

// selectExchanges yields the exchanges to replay, and counts the others in the report. If files were unreadable, it
// ends with an error that names them.
func (r *replayRun) selectExchanges(ctx context.Context, models []table.Model) iter.Seq2[*table.Exchange, error] {
	query := table.Query{Filter: r.config.filter, OldestFirst: true, SkipPending: true, Projection: table.AllColumns}
	return func(yield func(*table.Exchange, error) bool) {
		var unreadableFiles table.UnreadableFiles
		selected := 0
		resolver := history.NewResolver(ctx, r.source)
		hits := r.source.Search(ctx, table.SearchQuery{Query: query, IncludeResent: r.config.includesResent})
		for x, err := range table.SkipUnreadable(table.Exchanges(hits), &unreadableFiles) {
			if err == nil {
				x, err = resolver.Resolve(ctx, x)
			}
			if err != nil {
				yield(nil, errors.Join(err, tableclient.UnreadableFilesError(unreadableFiles)))
				return
			}
			if reason := r.skipReason(models, x); reason != "" {
				r.report.Skip(x, reason)
				continue
			}
			if !yield(x, nil) {
				return
			}
			selected++
			if selected == r.config.limit {
				break
			}
		}
		if err := tableclient.UnreadableFilesError(unreadableFiles); err != nil {
			yield(nil, err)
		}
	}
}

func (r *replayRun) skipReason(models []table.Model, x *table.Exchange) string {
	if x.IsKeptByCondition() && r.config.filter.SkipsKept() {
		return table.KeptSummary
	}
	target := r.config.options.Target
	if !r.config.allowsSameModel && replay.IsSameModel(models, x, target.URL) && !replay.RenamesModel(x, target.Model) {
		return sameModelReason
	}
	return replay.SkipReason(x, r.config.allowedPaths...)
}

// keepResults completes the file and the upload, and sets the report's WebURL. A failed upload is only a warning,
// because it says nothing about the model.
func (r *replayRun) keepResults(report *replay.Report) error {
	summary, err := json.Marshal(r.report.Summary())
	if err != nil {
		return fmt.Errorf("encode the report: %w", err)
	}
	if r.file != nil {
		err = r.file.finish(summary)
	}
	if r.upload == nil {
		return err
	}

	name, uploadErr := r.upload.commit(summary)
	switch {
	case uploadErr != nil:
		fmt.Fprintln(r.stderr, "Failed to publish the results to the web UI:", uploadErr)
	case r.source.Cluster != nil:
		fmt.Fprintf(r.stderr, "To see the results, run sidenote ui -n %s --context %s, and open /replay/%s\n",
			r.source.Cluster.Namespace, r.source.Cluster.Context, name)
	default:
		// Include the access token only on a terminal, to keep it out of CI logs and artifacts.
		report.WebURL = replayPageURL(r.source.ServerURL, name, terminal.IsTerminal(os.Stdout))
	}
	return err
}

// replayPageURL returns the URL at which the web UI shows a replay. It never includes the password of a proxy.
func replayPageURL(serverURL *url.URL, name string, includeToken bool) string {
	page := serverURL.JoinPath("replay", name)
	page.User = nil
	if !includeToken {
		page.RawQuery = ""
	}
	return page.String()
}
