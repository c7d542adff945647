/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	maxFindings = 10
	// maxCounterKeys bounds the reasons and fields in a report, which could otherwise grow with every response.
	maxCounterKeys = 100
	overflowKey    = "other"
)

// ReportBuilder accumulates a [Report]. It keeps no exchanges, and a few numbers per result. The zero value is
// ready to use, and is safe for concurrent use.
type ReportBuilder struct {
	// Setup is copied to the report. Set it before the first call.
	Setup *Setup

	mu sync.Mutex

	requests      int
	retries       int
	recovered     int
	outcomes      counter
	skipped       counter
	unknownPaths  counter
	problems      counter
	changedFields counter
	changeKinds   counter
	failureKinds  counter
	// failureExamples keeps one message for each kind of failure. Messages often differ only by an ID.
	failureExamples map[string]failureExample
	// signTests keeps a separate test for each API of each service, so that 5 outliers of the baseline among a service's
	// chats do not offset 3 changed embeddings.
	signTests map[string]*SignTest
	// routes tracks, by RouteID, whether the outputs of a path vary at all. It is used only if fields are ignored.
	routes map[string]*routeOutputs

	relativeErrors  []float64
	cosineDistances []float64
	latency         latencyBuilder
	tokens          TokenChange
	hasTokens       bool
	findings        []Finding
	interrupted     string
}

// failureExample is the first message of one kind of failure.
type failureExample struct {
	message string
	// hasOthers is true if a failure of that kind had another message, or none.
	hasOthers bool
}

func (e failureExample) describe(kind string) string {
	if e.hasOthers {
		return kind + ", for example: " + e.message
	}
	return (&Failure{Kind: kind, Message: e.message}).Error()
}

// Skip counts a request that was not sent.
func (b *ReportBuilder) Skip(x *table.Exchange, reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.skipped.add(reason)
	if reason == ReasonUnknownPath {
		b.unknownPaths.add(x.Path)
	}
}

// Interrupt marks the report as incomplete.
func (b *ReportBuilder) Interrupt(cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.interrupted = cause.Error()
}

// Add counts a result.
func (b *ReportBuilder) Add(result Result) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.requests++
	b.retries += result.Retries
	b.outcomes.add(result.Replayed.Outcome)
	if result.Replayed.ChangeKind == KindRecovered {
		b.recovered++
	}
	b.addTokens(result)
	if result.Failure != nil {
		b.addFailure(result.Failure)
	}
	b.latency.add(result)
	if result.EvaluationError != nil {
		b.problems.add(result.EvaluationError.Error())
	}
	for _, field := range result.Difference.Fields {
		b.changedFields.add(field)
	}
	if result.Difference.MaxRelativeError > 0 {
		b.relativeErrors = append(b.relativeErrors, result.Difference.MaxRelativeError)
	}
	if result.Difference.MaxCosineDistance > 0 {
		b.cosineDistances = append(b.cosineDistances, result.Difference.MaxCosineDistance)
	}

	isCompared := result.Replayed.Outcome == OutcomeSame || result.Replayed.Outcome == OutcomeChanged
	if isCompared && len(b.Setup.Comparer().IgnoredFields) > 0 {
		b.addToRoute(result)
	}
	if isCompared || result.HasNoise {
		b.addToSignTest(result)
	}

	isChanged := result.Difference.Share > 0
	if isChanged {
		b.changeKinds.add(result.Difference.Severity.String())
	}
	if isChanged || result.Replayed.Outcome == OutcomeFailed {
		b.addFinding(result)
	}
}

func (b *ReportBuilder) addTokens(result Result) {
	before, now := result.Recorded, result.Replayed
	b.hasTokens = b.hasTokens || before.HasTokenCounts() || now.HasTokenCounts()
	areAnswered := result.Failure == nil && !before.LacksOutput() && !before.IsCancelled()
	if areAnswered && before.HasTokenCounts() && now.HasTokenCounts() {
		b.tokens.Requests++
		b.tokens.Before.add(before)
		b.tokens.Now.add(now)
	}
}

func (b *ReportBuilder) addToRoute(result Result) {
	if b.routes == nil {
		b.routes = make(map[string]*routeOutputs)
	}
	id := RouteID(result.Recorded)
	if b.routes[id] == nil {
		b.routes[id] = new(routeOutputs)
	}
	b.routes[id].add(result)
}

func (b *ReportBuilder) addFailure(failure *Failure) {
	if b.failureExamples == nil {
		b.failureExamples = make(map[string]failureExample)
	}
	kind := b.failureKinds.add(failure.Kind)
	if kind == overflowKey {
		return
	}
	example, isKnown := b.failureExamples[kind]
	isOtherMessage := isKnown && example.message != failure.Message
	b.failureExamples[kind] = failureExample{
		message:   cmp.Or(example.message, failure.Message),
		hasOthers: example.hasOthers || isOtherMessage,
	}
}

func (b *ReportBuilder) addToSignTest(result Result) {
	if b.signTests == nil {
		b.signTests = make(map[string]*SignTest)
	}
	recorded := result.Recorded
	api := fmt.Sprintf("%s %s", path.Join(recorded.Namespace, recorded.Service), recorded.Decoder().Operation())
	if b.signTests[api] == nil {
		b.signTests[api] = &SignTest{API: api}
	}
	b.signTests[api].add(result)
}

func (b *ReportBuilder) addFinding(result Result) {
	finding := Finding{
		CorrelationID: result.Recorded.CorrelationID,
		Outcome:       result.Replayed.Outcome,
		Severity:      result.Difference.Severity,
		ChangedShare:  result.Difference.Share,
	}
	// Equal findings stay in the order of their requests.
	index := len(b.findings)
	for index > 0 && CompareRanks(finding.Rank(), b.findings[index-1].Rank()) < 0 {
		index--
	}
	if index >= maxFindings {
		return
	}

	finding.Input = table.Excerpt(result.Recorded.Input)
	finding.Before = result.Difference.Before
	finding.Now = result.Difference.Now
	if result.Failure != nil {
		finding.Before = table.Excerpt(result.Recorded.Output)
		finding.Now = result.Failure.Error()
	}
	b.findings = slices.Insert(b.findings, index, finding)
	b.findings = b.findings[:min(len(b.findings), maxFindings)]
}

// Report returns the report of the results so far. It quotes requests and responses.
func (b *ReportBuilder) Report() *Report {
	b.mu.Lock()
	defer b.mu.Unlock()

	report := b.summary()
	report.UnknownPaths = maps.Clone(b.unknownPaths)
	report.Problems = maps.Clone(b.problems)
	report.ChangedFields = maps.Clone(b.changedFields)
	report.TopFindings = slices.Clone(b.findings)
	clear(report.Failures)
	for kind, count := range b.failureKinds {
		report.Failures[b.failureExamples[kind].describe(kind)] += count
	}
	return report
}

// Summary is like Report, but contains nothing from any request or response. So it needs no redaction.
func (b *ReportBuilder) Summary() *Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.summary()
}

func (b *ReportBuilder) summary() *Report {
	report := &Report{
		Setup:           b.Setup,
		Requests:        b.requests,
		Retries:         b.retries,
		Recovered:       b.recovered,
		Outcomes:        maps.Clone(b.outcomes),
		Failures:        maps.Clone(b.failureKinds),
		Skipped:         maps.Clone(b.skipped),
		RelativeErrors:  newQuantiles(b.relativeErrors),
		CosineDistances: newQuantiles(b.cosineDistances),
		ChangeKinds:     maps.Clone(b.changeKinds),
		LatencyMS:       b.latency.change(),
		Tokens:          b.tokens,
		Interrupted:     b.interrupted,
	}
	if b.hasTokens {
		report.Tokens.Omitted = b.requests - b.tokens.Requests
	}
	for _, id := range slices.Sorted(maps.Keys(b.routes)) {
		if route := b.routes[id]; route.isConstant() {
			report.ConstantRoutes = append(report.ConstantRoutes, id)
			report.Constant += route.count
			report.Outcomes[OutcomeSame] -= route.count
			report.Outcomes[OutcomeNew] += route.count
		}
	}
	maps.DeleteFunc(report.Outcomes, func(_ string, count int) bool { return count == 0 })

	for _, api := range slices.Sorted(maps.Keys(b.signTests)) {
		if test := b.signTests[api]; test.hasNoise {
			report.SignTests = append(report.SignTests, *test)
		}
	}
	for i := range report.SignTests {
		test := &report.SignTests[i]
		test.setMargin(len(report.SignTests))
		report.BaselineNoise += test.TargetOutliers - test.changes()
	}
	return report
}

// counter counts occurrences of a bounded number of keys.
type counter map[string]int

// add counts key, or overflowKey if key is new and the counter is full. It returns the key that it counted.
func (c *counter) add(key string) string {
	if *c == nil {
		*c = make(counter)
	}
	if _, isKnown := (*c)[key]; !isKnown && len(*c) >= maxCounterKeys {
		key = overflowKey
	}
	(*c)[key]++
	return key
}

func (t *Tokens) add(x *table.Exchange) {
	if x.InputTokens != nil {
		t.Input += float64(*x.InputTokens)
	}
	if x.OutputTokens != nil {
		t.Output += float64(*x.OutputTokens)
	}
}

// newQuantiles returns the median, p99 and maximum of values, or nil if there are none. It sorts values in place.
func newQuantiles(values []float64) *Quantiles {
	if len(values) == 0 {
		return nil
	}
	slices.Sort(values)
	percentile := func(percent int) float64 {
		rank := (percent*len(values) + 99) / 100
		return values[rank-1]
	}
	return &Quantiles{Count: len(values), P50: percentile(50), P99: percentile(99), Max: percentile(100)}
}
