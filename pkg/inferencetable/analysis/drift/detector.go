/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Detector finds drift in an inference table. Each call draws a new sample, and nothing is cached, so an erasure
// takes effect at once. A Detector is safe for concurrent use.
type Detector struct {
	Querier table.Querier
	// TeamBy is the metadata attribute whose values are teams, or empty if each namespace is a team.
	TeamBy string
	// FeatureNames is a comma-separated list that overrides the attribute featurenames, unless the list is empty.
	FeatureNames string
}

// Query is the argument of [Detector.Compare].
type Query struct {
	// Service must come from [Detector.Services].
	Service Service
	// Current is the period to evaluate, such as [Today].
	Current Period
	// Baseline lists the periods to compare with, such as another window of the same day. Nil means Current.History().
	Baseline []Period
	// Reference is a fixed data set that takes the place of Baseline, or nil.
	Reference *Dataset
}

// Result is the result of [Detector.Compare]. It contains names and values from payloads.
type Result struct {
	Service Service `json:"service"`
	Period  Period  `json:"period"`
	// Report holds the findings. Its Notes also describe the Problems, and the columns that do not match a reference.
	Report
	// Exchanges counts the exchanges in the period, and SampledExchanges the exchanges in its sample. Neither has those
	// whose bodies the logger has not sampled.
	Exchanges        int `json:"exchanges"`
	SampledExchanges int `json:"sampled_exchanges"`
	// UnreadExchanges counts the SampledExchanges from which no row could be decoded.
	UnreadExchanges int `json:"unread_exchanges,omitempty"`
	// Problems counts, by cause, the sampled exchanges of all periods whose rows, outputs or feature names could not be
	// read in full.
	Problems map[rows.Problem]int `json:"problems,omitempty"`
	// UnmatchedColumns occur only in the reference data set, and UnmatchedFeatures only in the traffic.
	UnmatchedColumns  []string `json:"unmatched_columns,omitempty"`
	UnmatchedFeatures []string `json:"unmatched_features,omitempty"`
	// Unreadable lists the files that were skipped.
	Unreadable []*table.UnreadableError `json:"unreadable,omitempty"`
}

// minThinnedRows is the fewest rows that thinning may leave for a whole report. A change in a tenth of the rows shows
// from about 350 rows on, and later if there are many features.
const minThinnedRows = 500

// Compare samples up to MaxRows rows of each period, and evaluates the current period, each of its days and its latest
// hours. The result is deterministic. The error matches [table.ErrInvalid] if a period does not start before it ends,
// and is a [*MismatchError] if no column of the reference matches a feature.
func (d *Detector) Compare(ctx context.Context, query Query) (*Result, error) {
	usesHistory := query.Baseline == nil && query.Reference == nil
	if query.Baseline == nil {
		query.Baseline = query.Current.History()
	}
	s := d.newSampler(query.Service)
	s.memory = reservation{scope: membudget.NewScope(ctx), periods: 1 + len(query.Baseline)}
	if usesHistory {
		s.memory.periods *= 2 // Each day also has a summary of the latest hours.
	}
	defer s.memory.scope.Release()

	current := &reservoir{normalizesCategories: query.Reference != nil && query.Reference.IsSpreadsheet}
	total, sampled, err := s.visit(ctx, query.Current, s.fill(ctx, current))
	if err != nil {
		return nil, err
	}
	result := &Result{Service: query.Service, Period: query.Current, Exchanges: total, SampledExchanges: sampled}
	result.UnreadExchanges = s.withoutRows
	omitted, rowsWithoutOutput := maps.Clone(s.omitted), current.countWithoutOutput()
	rowCount, sizes, unsampled := len(current.rows), current.sizes, s.unsampled
	// A change can hide in the exchanges that a small sample has dropped, and in those that count too little.
	isSmall := sampled < spreadExchanges || rowCount < minThinnedRows
	isThinnedOut := (isSmall && s.thinnedTraffic > minChange*s.traffic) || s.bias > minChange

	parts := &partFinder{period: query.Current, usesHistory: usesHistory}
	var whole columnSides
	if query.Reference != nil {
		whole, err = parts.readDataset(ctx, s, query.Reference, current, result)
	} else {
		whole, err = parts.readBaseline(ctx, s, query.Baseline, current)
	}
	if err != nil {
		return nil, err
	}

	features, outputs := whole.features, whole.outputs
	result.Problems, result.Unreadable = s.problems, s.unreadable
	result.compareFeatures(features, outputs, rowCount)
	// With logger.mode request, no responses are logged, so there are no outputs to evaluate.
	if result.Rows > 0 && result.ReferenceRows > 0 && s.responses > 0 {
		result.addOutputs(outputs, rowsWithoutOutput)
	}
	if query.Reference == nil && result.Rows > 0 && result.ReferenceRows > 0 {
		// Another sampler reads the days, so that no problem of a request is counted twice.
		daySampler := d.newSampler(query.Service)
		daySampler.memory = s.memory
		if err := parts.readDays(ctx, daySampler, whole, current); err != nil {
			return nil, err
		}
	}
	parts.addTo(&result.Report)
	result.noteIgnoredContent()
	result.noteLargeRequests(sizes)
	if isThinnedOut {
		result.skip("The sampling weights differ so much that the sample cannot stand for all of the traffic. " +
			"Choose a longer period, or select one weight with a filter on sampled_rate.")
	}
	if unsampled > 0 {
		result.Notes = append(result.Notes, fmt.Sprintf("The sidecar samples bodies, so only %s requests can be compared.",
			format.Part(total, total+unsampled)))
	}
	result.addNotes(omitted)
	return result, nil
}

// sides holds the arguments of Compare. Features and outputs are summarized separately, because the outputs of a
// request whose response was not logged are unknown, and must not count as missing.
type sides struct {
	current   *Summary
	reference []*Summary
}

// columnSides holds the sides of all columns.
type columnSides struct {
	features, outputs sides
}

func (c columnSides) withCurrent(features, outputs *Summary) columnSides {
	c.features.current, c.outputs.current = features, outputs
	return c
}

func (c *columnSides) addReference(features, outputs *Summary) {
	c.features.reference = append(c.features.reference, features)
	c.outputs.reference = append(c.outputs.reference, outputs)
}

func (s sides) hasReference() bool {
	return slices.ContainsFunc(s.reference, func(summary *Summary) bool { return summary.Rows() > 0 })
}

// compareFeatures initializes the report from the features. rowCount is the number of rows sampled from the current
// period, including those with outputs but no readable features.
func (r *Result) compareFeatures(features, outputs sides, rowCount int) {
	withoutFeatures := rowCount - features.current.Rows()
	hasFeatures := withoutFeatures < rowCount
	hasOutputs := outputs.current.Rows() > 0
	onlyCurrentLacks := !hasFeatures && features.hasReference()
	onlyReferenceLacks := hasFeatures && !features.hasReference() && outputs.hasReference()
	canCompareFeatures := hasFeatures && !onlyReferenceLacks
	if canCompareFeatures || !hasOutputs {
		r.Report = *Compare(features.current, features.reference)
	} else {
		// The outputs alone decide the verdict. addOutputs adds their findings later.
		r.Report = *Compare(outputs.current, outputs.reference)
		r.Findings = r.Findings[:0]
	}
	r.Rows = rowCount

	switch {
	case rowCount == 0:
	case onlyCurrentLacks, onlyReferenceLacks:
		r.skip("Features were not compared, because one side has none.")
	case !hasFeatures:
		r.Notes = append(r.Notes, "Only outputs were compared, because the requests have no readable features.")
	case float64(withoutFeatures) > minChange*float64(rowCount):
		r.skip(fmt.Sprintf("No feature could be read for %s rows.", format.Part(withoutFeatures, rowCount)))
	}
}

// noteIgnoredContent adds a note that names the columns whose values were not compared. If those include all outputs,
// the report becomes partial, because any change of the model would go unnoticed.
func (r *Result) noteIgnoredContent() {
	var ignored, constant []string
	var hasIgnoredOutput, hasComparedOutput bool
	for i := range r.Findings {
		finding := &r.Findings[i]
		switch {
		case finding.Output && finding.isConstant && finding.Verdict == Usual:
			constant = append(constant, finding.Name)
			finding.Sentence = "never varies, so it tells nothing about the model"
		case finding.isContentIgnored:
			ignored = append(ignored, finding.Name)
		default:
			hasComparedOutput = hasComparedOutput || finding.Output
			continue
		}
		hasIgnoredOutput = hasIgnoredOutput || finding.Output
		if finding.Output && finding.Verdict == Usual {
			finding.Verdict = NotCompared
		}
	}

	var sentences []string
	if len(ignored) > 0 {
		sentences = append(sentences, "Not compared, because they look like text, IDs or counters: "+listNames(ignored)+".")
	}
	if len(constant) > 0 {
		sentences = append(sentences, "Not compared, because they have one value throughout: "+listNames(constant)+".")
	}
	if note := strings.Join(sentences, " "); hasIgnoredOutput && !hasComparedOutput {
		r.skip(note + " That leaves no output.")
	} else if note != "" {
		r.Notes = append(r.Notes, note)
	}
}

// noteLargeRequests makes the report partial if most requests together supply less than minChange of the rows, as
// beside an explainer or a bulk job. No change in those requests could count as drift. It sorts sizes.
func (r *Result) noteLargeRequests(sizes []requestSize) {
	slices.SortFunc(sizes, func(a, b requestSize) int {
		return cmp.Or(cmp.Compare(a.rows, b.rows), cmp.Compare(a.bytes, b.bytes))
	})
	rowsUpTo := make([]int, len(sizes))
	total := 0
	for i, size := range sizes {
		total += size.rows
		rowsUpTo[i] = total
	}
	median := len(sizes) / 2
	if total == 0 || float64(rowsUpTo[median]) >= minChange*float64(total) {
		return
	}

	// Separate the median request from the request with the median row. The geometric mean is far from both, so that the
	// filter does not divide the small requests by their content.
	large, _ := slices.BinarySearch(rowsUpTo, total/2)
	limit := math.Sqrt(float64(sizes[median].bytes) * float64(sizes[large].bytes))
	r.skip(fmt.Sprintf("Most requests supply too few rows for a change in them to show, because a few large requests "+
		"fill the sample. Compare the small requests alone, with the filter 'request_bytes<%.0f'.", limit))
}

// addOutputs compares the outputs, and merges the result into the report on the features.
func (r *Result) addOutputs(outputs sides, rowsWithoutOutput int) {
	if unknown := r.Rows - outputs.current.Rows(); float64(unknown) > minChange*float64(r.Rows) {
		r.skip(fmt.Sprintf(
			"The outputs of %s rows are unknown, because their responses are not stored, or only acknowledge a job.",
			format.Part(unknown, r.Rows)))
	}
	other := Compare(outputs.current, outputs.reference)
	isCompared := other.ReferenceRows > 0 && (len(other.Findings) > 0 || other.IsPartial)
	// Rows without an output need a note if no finding covers them: either the outputs could not be compared, or every
	// row lacks an output and that did not count as drift.
	isAbsenceUnreported := rowsWithoutOutput == other.Rows && other.Verdict != Drifted
	isUnexplained := !isCompared || isAbsenceUnreported
	if isUnexplained && float64(rowsWithoutOutput) > minChange*float64(r.Rows) {
		r.skip(fmt.Sprintf("No output could be read for %s rows.", format.Part(rowsWithoutOutput, r.Rows)))
	}
	if !isCompared {
		const note = "Outputs were not compared, because one side has none."
		if outputs.reference == nil { // A training set has no predictions.
			r.Notes = append(r.Notes, note)
		} else {
			r.skip(note)
		}
		return
	}

	r.Findings = append(r.Findings, other.Findings...)
	r.IsPartial = r.IsPartial || other.IsPartial
	if slices.Index(verdictsBySeverity, other.Verdict) > slices.Index(verdictsBySeverity, r.Verdict) {
		r.Verdict = other.Verdict
	}
	for _, note := range other.Notes {
		if !slices.Contains(r.Notes, note) {
			r.Notes = append(r.Notes, note)
		}
	}
}

// verdictsBySeverity is in ascending order. A report takes the more severe verdict of its features and its outputs.
var verdictsBySeverity = []Status{Usual, Partial, TooFewRows, Drifted}

// addNotes adds notes on the requests, columns and files that were not read or not matched. omitted is sampler.omitted
// for the current period.
func (r *Result) addNotes(omitted map[string]int) {
	for _, problem := range slices.Sorted(maps.Keys(r.Problems)) {
		exchanges := strutil.Count(r.Problems[problem], "request")
		r.Notes = append(r.Notes, fmt.Sprintf("%s could not be read in full: %s.", exchanges, problem))
	}
	areMany := func(exchanges int) bool { return float64(exchanges) > minChange*float64(r.SampledExchanges) }
	note := "Omitted, because they could not be read: " + listNames(slices.Sorted(maps.Keys(omitted))) + "."
	if slices.ContainsFunc(slices.Collect(maps.Values(omitted)), areMany) {
		r.skip(note)
	} else if len(omitted) > 0 {
		r.Notes = append(r.Notes, note)
	}
	if r.Rows > 0 && areMany(r.UnreadExchanges) {
		r.skip(fmt.Sprintf("%s requests could not be read as rows. If they are no predictions, filter them out.",
			format.Part(r.UnreadExchanges, r.SampledExchanges)))
	}
	if len(r.Unreadable) > 0 {
		r.skip("The rows of unreadable files were not compared.")
	}
	if len(r.UnmatchedColumns) > 0 {
		r.Notes = append(r.Notes, "Columns of the reference that match no feature: "+listNames(r.UnmatchedColumns)+".")
	}
	if len(r.UnmatchedFeatures) > 0 {
		r.skip("Not compared, because the reference does not include them: " + listNames(r.UnmatchedFeatures) + ".")
	}
}

func listNames(names []string) string {
	const maxListed = 10
	return strutil.JoinFirst(names, maxListed)
}

// MatchQuery is the argument of [Detector.Matches].
type MatchQuery struct {
	Service Service
	Period  Period
	// Column and Condition select the rows. Take them from a [Finding] or a [Bin].
	Column    Column
	Condition Condition
	// Limit is the maximum number of matches to return, and must be positive.
	Limit int
	// Before optionally skips the matches from this key on, which earlier pages have shown.
	Before *table.Key
}

// Matches is the result of [Detector.Matches].
type Matches struct {
	// Matches is sorted by time, newest first.
	Matches []Match
	// Total counts the matching exchanges in the sample. SampledExchanges is the size of the sample, and Exchanges the
	// number of exchanges in the period.
	Total, SampledExchanges, Exchanges int
	// Skipped is the part of Total that MatchQuery.Before has left out.
	Skipped    int
	Unreadable []*table.UnreadableError
}

// Match is an exchange with at least one row that satisfies a condition.
type Match struct {
	// Exchange is stripped of its bodies and its search text.
	Exchange *table.Exchange
	// Rows counts the rows of the exchange, and MatchingRows the rows that satisfy the condition.
	MatchingRows, Rows int
	// FirstRow is the index of the first matching row, from 0, and FirstValue its value.
	FirstRow   int
	FirstValue rows.Cell
	// Column is the index among the exchange's features or outputs, or -1 if it lacks the column.
	Column int
}

// Matches returns the exchanges behind a finding. It searches only the sample that [Detector.Compare] reads.
func (d *Detector) Matches(ctx context.Context, query MatchQuery) (*Matches, error) {
	if query.Limit < 1 {
		return nil, table.Invalidf("invalid limit %d: must be positive", query.Limit)
	}
	result := new(Matches)
	s := d.newSampler(query.Service)
	add := func(x *table.Exchange, batch *rows.Batch) error {
		match := query.match(x, batch)
		if match.MatchingRows == 0 {
			return nil
		}
		result.Total++
		if query.Before != nil && x.Key().Compare(*query.Before) >= 0 {
			result.Skipped++
			return nil
		}
		position, _ := slices.BinarySearchFunc(result.Matches, x, func(m Match, x *table.Exchange) int {
			return cmp.Or(cmp.Compare(x.Time, m.Exchange.Time), cmp.Compare(x.CorrelationID, m.Exchange.CorrelationID))
		})
		match.Exchange = table.WithoutBodies.Apply(x)
		result.Matches = slices.Insert(result.Matches, position, match)
		result.Matches = result.Matches[:min(len(result.Matches), query.Limit)]
		return nil
	}
	var err error
	if result.Exchanges, result.SampledExchanges, err = s.visit(ctx, query.Period, add); err != nil {
		return nil, err
	}
	result.Unreadable = s.unreadable
	return result, nil
}

func (q MatchQuery) match(x *table.Exchange, batch *rows.Batch) Match {
	match := Match{Rows: batch.Count}
	frame := &batch.Features
	isKnown := frame.Problem == rows.ProblemNone
	if q.Column.Output {
		frame = &batch.Outputs
		isKnown = isOutputKnown(x, batch)
	}
	if !isKnown {
		return match
	}

	match.Column = slices.Index(frame.Names, q.Column.Name)
	for i := range batch.Count {
		var cell rows.Cell
		if match.Column >= 0 {
			cell = frame.Row(i)[match.Column]
		}
		if !q.Condition.Matches(cellValue(cell)) {
			continue
		}
		if match.MatchingRows == 0 {
			cell.Category = strings.Clone(cell.Category)
			match.FirstRow, match.FirstValue = i, cell
		}
		match.MatchingRows++
	}
	return match
}

func cellValue(cell rows.Cell) Value {
	switch {
	case cell.IsRedacted:
		return Value{}
	case cell.Kind == rows.CellNumber:
		return Number(cell.Number)
	default:
		return Category(cell.Category)
	}
}
