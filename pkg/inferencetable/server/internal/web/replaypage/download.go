/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replaypage

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// These limits keep a replay's HTML download small enough for an email. They do not apply to the JSON download.
const (
	maxDownloadResults     = 200
	maxDownloadBytes       = 8 << 20
	maxDownloadResultBytes = 300 << 10
	downloadDiffTime       = 200 * time.Millisecond
)

func (s *Saved) fileName(extension string) string {
	return "replay-" + strutil.Truncate(s.From, 50) + "-to-" + strutil.Truncate(s.To, 50) + extension
}

type replayDownloadView struct {
	reportView
	// Results is sorted worst first. Omitted counts the results that did not fit.
	Results []downloadedResult
	Omitted int
}

type downloadedResult struct {
	Summary    resultSummary
	Comparison comparisonView
	IsOpen     bool
}

func (s *pages) handleReplayHTML(w http.ResponseWriter, r *site.Request) error {
	saved, err := s.openReplay(r)
	if err != nil {
		return err
	}
	entries := saved.cached.Entries("")

	view := replayDownloadView{reportView: reportView{Saved: saved, Metrics: newReplayMetrics(&saved.Report.Report)}}
	size := 0
	for _, entry := range entries[:min(len(entries), maxDownloadResults)] {
		pair, err := saved.read(r.Context(), entry, true)
		if err != nil {
			return err
		}
		d := markup.NewDiffer(maxDownloadResultBytes, downloadDiffTime)
		view.Results = append(view.Results, downloadedResult{
			Summary:    saved.summarize(pair),
			Comparison: newComparisonView(pair.recorded, pair.replayed, d),
			IsOpen:     len(view.Results) == 0 || pair.replayed.Outcome != replay.OutcomeSame,
		})
		if size += maxDownloadResultBytes - d.RemainingBytes; size > maxDownloadBytes {
			break
		}
	}
	view.Omitted = len(entries) - len(view.Results)
	s.RenderDownload(w, saved.fileName(".html"), "replay_download.html", view)
	return nil
}

// resultJSON is an element of "results" in the JSON of a replay.
type resultJSON struct {
	Time          table.Timestamp `json:"time"`
	CorrelationID string          `json:"correlation_id"`
	Path          string          `json:"path,omitempty"`
	Outcome       string          `json:"outcome"`
	ChangeKind    string          `json:"change_kind,omitempty"`
	ChangePPM     int64           `json:"change_ppm,omitempty"`
	Input         string          `json:"input"`
	// Edit is nil unless the user changed the request. Input is then the edited one.
	Edit *editJSON `json:"edit,omitempty"`
	// Recorded is nil if the table no longer has the exchange.
	Recorded *responseJSON `json:"recorded"`
	Replayed *responseJSON `json:"replayed"`
}

// editJSON holds a request before and after an edit. The recorded values are empty if the table no longer has them.
type editJSON struct {
	RecordedInput   string `json:"recorded_input"`
	RecordedRequest string `json:"recorded_request"`
	Request         string `json:"request"`
}

type responseJSON struct {
	Model        string `json:"model,omitempty"`
	Status       int64  `json:"status,omitempty"`
	DurationMS   *int64 `json:"duration_ms,omitempty"`
	InputTokens  *int64 `json:"input_tokens,omitempty"`
	OutputTokens *int64 `json:"output_tokens,omitempty"`
	Output       string `json:"output"`
}

func newResultJSON(pair resultPair) resultJSON {
	newResponse := func(x *table.Exchange) *responseJSON {
		if x == nil {
			return nil
		}
		return &responseJSON{
			Model: cmp.Or(x.ResponseModel, x.Model), Status: x.Status, DurationMS: x.DurationMS,
			InputTokens: x.InputTokens, OutputTokens: x.OutputTokens, Output: x.Output,
		}
	}
	x := pair.replayed
	return resultJSON{
		Time: x.Time, CorrelationID: x.CorrelationID, Path: x.Path,
		Outcome: x.Outcome, ChangeKind: x.ChangeKind, ChangePPM: x.ChangePPM,
		Input: x.Input, Recorded: newResponse(pair.recorded), Replayed: newResponse(x),
	}
}

// handleReplayJSON streams all results, in the order of their requests.
func (s *pages) handleReplayJSON(w http.ResponseWriter, r *site.Request) error {
	saved, err := s.openReplay(r)
	if err != nil {
		return err
	}
	site.SetAttachment(w, "application/json", saved.fileName(".json"))
	if err := writeReplayJSON(r.Context(), w, saved); err != nil {
		s.LogError(err)
		// Abort the connection, so that the browser does not save a partial file as complete.
		panic(http.ErrAbortHandler)
	}
	return nil
}

func writeReplayJSON(ctx context.Context, w io.Writer, saved *Saved) error {
	// Write errors can be ignored below, because a bufio.Writer returns its first error from Flush.
	output := bufio.NewWriter(w)
	write := func(prefix string, value any) error {
		encoded, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("encode replay %s: %w", saved.Name, err)
		}
		_, _ = output.WriteString(prefix)
		_, _ = output.Write(encoded)
		return nil
	}

	report := *saved.Report
	if report.Interrupted != "" {
		report.Interrupted = "interrupted" // The error can name the table's server and files.
	}
	if err := write(`{"title":`, saved.Title()); err != nil {
		return err
	}
	if err := write(",\n\"report\":", report); err != nil {
		return err
	}
	entries := saved.oldestFirst()
	if dropped := saved.Report.Requests - len(entries); dropped > 0 {
		if err := write(",\n\"dropped\":", dropped); err != nil {
			return err
		}
	}
	_, _ = output.WriteString(",\n\"results\":[")
	separator := "\n"
	for pair, err := range saved.readInOrder(ctx, entries) {
		if err != nil {
			return err
		}
		result := newResultJSON(pair)
		if saved.Setup().IsEdited {
			recorded, err := saved.original(ctx, pair.replayed.Key(), table.AllColumns)
			if err != nil {
				return err
			}
			recorded = cmp.Or(recorded, &table.Exchange{})
			result.Edit = &editJSON{recorded.Input, recorded.Request, pair.replayed.Request}
		}
		if err := write(separator, result); err != nil {
			return err
		}
		separator = ",\n"
	}
	_, _ = output.WriteString("\n]}\n")
	return output.Flush()
}

// readInOrder yields each replay result with its recorded exchange, without the recorded bodies. entries must be sorted
// by request time, so that a single query can read all recorded exchanges.
func (s *Saved) readInOrder(ctx context.Context, entries []replaycache.Entry) iter.Seq2[resultPair, error] {
	return func(yield func(resultPair, error) bool) {
		if len(entries) == 0 {
			return
		}
		since := table.Query{OldestFirst: true, Projection: table.WithoutBodies}
		since.Filter.Since = entries[0].Key.Time.Time()
		next, stop := iter.Pull2(s.recorded.Select(readlog.Skip(ctx), since))
		defer stop()

		var recorded *table.Exchange
		hasMore := true
		for _, entry := range entries {
			replayed, err := s.readResult(entry)
			for err == nil && hasMore && (recorded == nil || recorded.Key().Compare(replayed.Key()) < 0) {
				recorded, err, hasMore = next()
				if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
					err = nil
				}
			}
			if err != nil {
				yield(resultPair{}, err)
				return
			}

			readlog.Add(ctx, replayed)
			pair := resultPair{replayed: replayed}
			if recorded != nil && recorded.Key() == replayed.Key() {
				pair.recorded = recorded
			}
			if !yield(pair, nil) {
				return
			}
		}
	}
}
