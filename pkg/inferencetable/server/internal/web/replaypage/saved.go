/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replaypage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// StoredReport is the report in the replay cache, and in the JSON download.
type StoredReport struct {
	replay.Report
	// Selection is nil unless the replay came from the form "Compare with another model".
	Selection *Selection `json:"selection,omitempty"`
}

// Selection says which requests a replay was to send.
type Selection struct {
	// Filter is the text of the search box. Since and Until enclose the selected requests.
	Filter string    `json:"filter,omitempty"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	// Requests counts the selected requests. HasMore is true if older ones matched too, and exceeded the limit.
	Requests int  `json:"requests"`
	HasMore  bool `json:"has_more,omitempty"`
}

// Saved reads one replay: its results from memory, and the recorded exchanges from the table.
type Saved struct {
	Name   string
	Report *StoredReport
	// From and To name the recorded and the new model.
	From, To string

	// newModel is the name of the new model, or empty if To names only its service.
	newModel string
	cached   *replaycache.Replay
	recorded table.Querier
}

// openReplay opens the replay that the path names.
func (s *pages) openReplay(r *site.Request) (*Saved, error) {
	cached, err := s.replays.Get(r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return OpenSaved(r, cached)
}

// OpenSaved decodes the report of a cached replay.
func OpenSaved(r *site.Request, cached *replaycache.Replay) (*Saved, error) {
	saved := &Saved{Name: cached.Name, Report: new(StoredReport), cached: cached, recorded: r.Querier}
	if err := json.Unmarshal(cached.Report(), saved.Report); err != nil {
		return nil, fmt.Errorf("decode the report of replay %s: %w", cached.Name, err)
	}
	return saved, saved.nameModels(r.Context())
}

// Setup returns how the replay was run. It is never nil.
func (s *Saved) Setup() *replay.Setup {
	return cmp.Or(s.Report.Setup, &replay.Setup{})
}

// readResult returns a result. One whose response names no model, as an error does, gets the name of the new model,
// because it has that of the recorded request.
func (s *Saved) readResult(entry replaycache.Entry) (*table.Exchange, error) {
	x, err := s.cached.Read(entry)
	if err == nil && x.ResponseModel == "" && (s.newModel != "" || x.HasFailed()) {
		x.Model = s.newModel
	}
	return x, err
}

// nameModels sets From and To to the recorded and the new model's names, or to their services if those do not differ.
func (s *Saved) nameModels(ctx context.Context) error {
	const sampledResults = 200

	setup := s.Setup()
	var sample *table.Exchange
	isMixed := false
	entries := s.oldestFirst()
	for _, entry := range entries[:min(len(entries), sampledResults)] {
		x, err := s.cached.Read(entry)
		if errors.Is(err, replaycache.ErrDropped) {
			continue
		}
		if err != nil {
			return err
		}
		sample = cmp.Or(sample, x)
		isMixed = isMixed || x.Service != sample.Service || x.Model != sample.Model
		if sample.ResponseModel == "" && !isMixed {
			sample = x // A failed result names no model.
		}
	}
	if sample == nil {
		s.From, s.To = "No results", cmp.Or(setup.Model, setup.Host)
		return nil
	}

	recorded, err := s.original(ctx, sample.Key(), table.ShortColumns)
	if err != nil {
		return err
	}
	recorded = cmp.Or(recorded, sample)
	switch {
	case setup.Model != "":
		s.From, s.To = cmp.Or(recorded.Model, recorded.Service), setup.Model
	case recorded.ResponseModel != "" && sample.ResponseModel != "" && recorded.ResponseModel != sample.ResponseModel:
		s.From, s.To = recorded.ResponseModel, sample.ResponseModel
	default:
		s.From, s.To = recorded.Service, serviceName(sample.Source)
	}
	s.newModel = cmp.Or(setup.Model, sample.ResponseModel)
	if isMixed {
		s.newModel = setup.Model
		s.From += " and others"
	}
	return nil
}

// serviceName shortens the host of a Kubernetes Service to its name.
func serviceName(host string) string {
	labels := strings.Split((&url.URL{Host: host}).Hostname(), ".")
	if len(labels) > 2 && labels[2] == "svc" {
		return labels[0]
	}
	return host
}

// Title summarizes the replay, such as "shop-a → shop-b: 7 of 13 changed".
func (s *Saved) Title() string {
	report := s.Report
	var counts []string
	switch {
	case report.Interrupted == "":
	case report.Selection != nil:
		counts = append(counts, "interrupted after "+format.Part(report.Requests, report.Selection.Requests)+" requests")
	default:
		counts = append(counts, "interrupted after "+strutil.Count(report.Requests, "request"))
	}
	if s.Setup().IsEdited {
		counts = append(counts, "edited request")
	}
	if report.Compared() > 0 {
		counts = append(counts, format.Part(report.Changed(), report.Compared())+" changed")
	}
	for _, outcome := range []string{replay.OutcomeFailed, replay.OutcomeFailedBefore} {
		if count := report.Outcomes[outcome]; count > 0 {
			counts = append(counts, format.Count(count)+" "+outcomeLabel(outcome))
		}
	}
	if count := report.Outcomes[replay.OutcomeNew] - report.Recovered; count == report.Requests {
		counts = append(counts, "nothing to compare")
	} else if count > 0 {
		counts = append(counts, format.Count(count)+" "+outcomeLabel(replay.OutcomeNew))
	}
	if report.Recovered > 0 {
		counts = append(counts, format.Count(report.Recovered)+" recovered")
	}
	if skipped := SumCounts(report.Skipped); skipped > 0 {
		counts = append(counts, format.Count(skipped)+" skipped")
	}
	return fmt.Sprintf("%s → %s: %s", s.From, s.To, strings.Join(counts, ", "))
}

// SumCounts adds up the counts of a report, such as the skipped requests by reason.
func SumCounts(counts map[string]int) (sum int) {
	for _, count := range counts {
		sum += count
	}
	return sum
}

// DescribeFailure adds the name of the status to a kind of failure that is only a number.
func (*Saved) DescribeFailure(kind string) string {
	status, _ := strconv.Atoi(kind) // Other kinds have no status text.
	return strings.TrimSpace(kind + " " + http.StatusText(status))
}

// Started returns when the replay began, or 0 if its report does not record that.
func (s *Saved) Started() table.Timestamp {
	if s.Report.Setup == nil {
		return 0
	}
	return table.NewTimestamp(s.Report.Setup.Started)
}

// URL returns the path of the replay's page.
func (s *Saved) URL() string {
	return Path(s.Name)
}

// Dropped returns how many of the replay's results were discarded for lack of memory. The report still counts them.
func (s *Saved) Dropped() int {
	return max(s.Report.Requests-len(s.cached.Entries("")), 0)
}

// oldestFirst returns all results in the order of their requests.
func (s *Saved) oldestFirst() []replaycache.Entry {
	entries := s.cached.Entries("")
	slices.SortFunc(entries, func(a, b replaycache.Entry) int { return a.Key.Compare(b.Key) })
	return entries
}

// resultPair is a result with its recorded exchange, which is nil if the table no longer has it.
type resultPair struct {
	recorded, replayed *table.Exchange
}

var errNoResult = fmt.Errorf("replay result %w", table.ErrNotFound)

// find returns the index of a result among entries.
func (s *Saved) find(entries []replaycache.Entry, key table.Key) (int, error) {
	index := slices.IndexFunc(entries, func(entry replaycache.Entry) bool { return entry.Key == key })
	switch {
	case index >= 0:
		return index, nil
	case s.Dropped() > 0:
		return 0, fmt.Errorf("%w: it did not fit in the table server's memory. Use sidenote replay --save", errNoResult)
	default:
		return 0, errNoResult
	}
}

// read returns a result with its recorded exchange. Bodies are loaded if needsBodies is set or the output changed.
func (s *Saved) read(ctx context.Context, entry replaycache.Entry, needsBodies bool) (resultPair, error) {
	replayed, err := s.readResult(entry)
	if err != nil {
		return resultPair{}, err
	}
	readlog.Add(ctx, replayed) // It has the input even if the recorded row is gone.
	memory := membudget.NewScope(ctx)
	defer memory.Release()
	if err := memory.Reserve(ctx, replay.ResponseCopies*int64(len(replayed.ResponseBody().Data))); err != nil {
		return resultPair{}, err
	}
	projection := table.WithoutBodies
	if needsBodies || replayed.ChangePPM > 0 {
		projection = table.AllColumns
	}
	recorded, err := s.original(ctx, entry.Key, projection)
	return resultPair{recorded: recorded, replayed: replayed}, err
}

// original returns the recorded exchange with a key, or nil if there is none. It skips unreadable files.
func (s *Saved) original(ctx context.Context, key table.Key, columns table.Projection) (*table.Exchange, error) {
	query := table.Query{Filter: key.Filter(), Projection: columns, Limit: 1}
	for x, err := range table.SkipUnreadable(s.recorded.Select(ctx, query), nil) {
		return x, err
	}
	return nil, nil
}

// resultSummary briefly describes the outcome of replaying one request.
type resultSummary struct {
	// Label and its CSS Class make up a badge.
	Label, Class string
	Verdict      string
	Input        string
	// Before and Now are excerpts around the worst change. Before is empty if there is nothing to compare.
	Before, Now []markup.DiffSpan
}

func (s *Saved) summarize(pair resultPair) resultSummary {
	replayed := pair.replayed
	summary := resultSummary{
		Label:   outcomeLabel(replayed.Outcome),
		Verdict: verdicts[replayed.Outcome],
		Input:   table.Excerpt(cmp.Or(replayed.Input, replayed.Path)),
	}
	before, now := "", table.Excerpt(replayed.Output)

	switch replayed.Outcome {
	case replay.OutcomeFailed, replay.OutcomeFailedBefore:
		summary.Class = "error"
		now = site.NewStatusBadge(replayed).Title
		if replayed.Status != 0 {
			now = fmt.Sprint(replayed.Status, " ", table.Excerpt(replayed.Output))
		}
	case replay.OutcomeSame:
		summary.Class = "success"
	case replay.OutcomeNew:
		if replayed.ChangeKind == replay.KindRecovered {
			summary.Label, summary.Class = replay.KindRecovered, "success"
			summary.Verdict = "The request failed before, and succeeds now."
		}
	default:
		severity := replay.StoredRank(replayed).Severity
		summary.Verdict = changeVerdicts[severity]
		summary.Label = cmp.Or(replayed.ChangeKind, replayed.Outcome)
		if severity > replay.SeverityWording {
			summary.Class = "warning"
		}
		if pair.recorded != nil {
			before, now = s.excerptChange(pair)
		}
	}

	summary.Now = []markup.DiffSpan{{Equal: now}}
	if before != "" {
		summary.Before, summary.Now = markup.SplitSpans(markup.DiffWords(before, now, excerptDiffTime))
	}
	return summary
}

func (s *Saved) excerptChange(pair resultPair) (before, now string) {
	if difference := s.Report.Setup.Comparer().Compare(pair.recorded, pair.replayed); difference.Share > 0 {
		return difference.Before, difference.Now
	}
	return replay.ExcerptDifference(pair.recorded.Output, pair.replayed.Output)
}

var verdicts = map[string]string{
	replay.OutcomeSame:         "The output is the same.",
	replay.OutcomeFailed:       "The request succeeded before, and fails now.",
	replay.OutcomeFailedBefore: "The request failed both times.",
	replay.OutcomeNew:          "The recorded output is missing, redacted or uninformative, so nothing was compared.",
}

var changeVerdicts = map[replay.Severity]string{
	replay.SeverityNone:     "The output changed.",
	replay.SeverityBinary:   "The bytes changed.",
	replay.SeverityWording:  "The wording changed.",
	replay.SeverityNumber:   "A number changed.",
	replay.SeverityLabel:    "A label or a field changed.",
	replay.SeverityToolCall: "A tool call changed.",
	replay.SeverityEmpty:    "The new answer is empty.",
}
