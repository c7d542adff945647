/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Report summarizes a replay. Its JSON is the output of "sidenote replay -o json".
type Report struct {
	// Setup says when and with which options the replay ran. It may be nil.
	Setup *Setup `json:"setup,omitempty"`
	// Requests is the number of results, and Outcomes counts them by outcome.
	Requests int            `json:"requests"`
	Outcomes map[string]int `json:"outcomes"`
	// Constant counts the responses that prove nothing, because all responses on their path are equal once the ignored
	// fields are removed. ConstantRoutes lists the sorted [RouteID] of each such path. The report counts these responses
	// as [OutcomeNew], although their individual results say [OutcomeSame].
	Constant       int      `json:"constant,omitempty"`
	ConstantRoutes []string `json:"constant_routes,omitempty"`
	// Recovered counts the requests that failed when they were recorded, and succeed now. Their outcome is [OutcomeNew].
	Recovered int `json:"recovered,omitempty"`
	// BaselineNoise is how many of the changed responses the original model's own variation explains.
	BaselineNoise int `json:"baseline_noise,omitempty"`
	// SignTests tell real changes from chance, for each API in which the baseline's responses vary. They are sorted.
	SignTests []SignTest `json:"sign_tests,omitempty"`
	// Failures and Skipped count the requests that failed, and those that were not sent, by reason.
	Failures map[string]int `json:"failures,omitempty"`
	Skipped  map[string]int `json:"skipped,omitempty"`
	// UnknownPaths counts the requests that were skipped with [ReasonUnknownPath] by their path. After 100 paths, the
	// rest is counted as "other".
	UnknownPaths map[string]int `json:"unknown_paths,omitempty"`
	// Retries counts the attempts that the target refused with status 429 or 503, and that were repeated.
	Retries int `json:"retries,omitempty"`
	// Problems counts the failures of the baseline by reason.
	Problems map[string]int `json:"problems,omitempty"`
	// ChangedFields counts the responses in which each JSON field changed.
	ChangedFields map[string]int `json:"changed_fields,omitempty"`
	// ChangeKinds counts the changed responses by the name of their [Severity].
	ChangeKinds map[string]int `json:"change_kinds,omitempty"`
	// RelativeErrors describes Difference.MaxRelativeError over the responses where it is not 0.
	RelativeErrors *Quantiles `json:"relative_errors,omitempty"`
	// CosineDistances describes Difference.MaxCosineDistance over the responses where it is not 0.
	CosineDistances *Quantiles `json:"cosine_distances,omitempty"`
	// LatencyMS compares the recorded and the new durations of the requests that succeeded both times.
	LatencyMS LatencyChange `json:"latency_ms"`
	Tokens    TokenChange   `json:"tokens"`
	// WebURL is where the web UI shows the results. It is empty if they were not uploaded.
	WebURL string `json:"web_url,omitempty"`
	// TopFindings has at most 10 results that failed or changed, in the order of [CompareRanks].
	TopFindings []Finding `json:"top_findings,omitempty"`
	// Interrupted is the error that ended the replay early. It is empty for a complete replay.
	Interrupted string `json:"interrupted,omitempty"`
}

// TokenChange holds the recorded and the new token usage of the same requests: those that both models answered, and
// for which both report counts. Otherwise a model that fails would look cheaper.
type TokenChange struct {
	Before Tokens `json:"before"`
	Now    Tokens `json:"now"`
	// Requests counts the requests in the sums, and Omitted the others. Both are 0 if no response has token counts.
	Requests int `json:"requests,omitempty"`
	Omitted  int `json:"omitted,omitempty"`
}

// Caveat returns a phrase that says which requests the sums leave out. It is empty if there are none.
func (c TokenChange) Caveat() string {
	if c.Omitted == 0 {
		return ""
	}
	return fmt.Sprintf("compared for %s requests, without %s that failed or lacked counts on either side",
		format.Part(c.Requests, c.Requests+c.Omitted), format.Count(c.Omitted))
}

// Quantiles describes a set of values by the nearest-rank method.
type Quantiles struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50"`
	P99   float64 `json:"p99"`
	Max   float64 `json:"max"`
}

// Tokens holds sums of token counts. They are floats, because the counts are untrusted and could overflow an integer.
type Tokens struct {
	Input  float64 `json:"input"`
	Output float64 `json:"output"`
}

// Finding is a result that needs attention.
type Finding struct {
	CorrelationID string `json:"correlation_id"`
	Outcome       string `json:"outcome"`
	// Severity and ChangedShare are copies of Difference.Severity and Difference.Share.
	Severity     Severity `json:"severity,omitempty"`
	ChangedShare float64  `json:"changed_share,omitempty"`
	// Input, Before and Now are excerpts of the request, the recorded response, and the new response or the failure.
	Input  string `json:"input"`
	Before string `json:"before"`
	Now    string `json:"now"`
}

// Rank returns the rank of the finding's result.
func (f Finding) Rank() Rank {
	return Rank{Outcome: f.Outcome, Severity: f.Severity, Share: f.ChangedShare}
}

// Compared returns the number of responses that could be compared with a recorded one.
func (r *Report) Compared() int {
	return r.Outcomes[OutcomeSame] + r.Changed()
}

// Changed returns the number of compared responses that differ.
func (r *Report) Changed() int {
	return r.Outcomes[OutcomeChanged]
}

// ChangedShare returns the share of the compared responses that changed other than by chance, from 0 to 1.
func (r *Report) ChangedShare() float64 {
	return float64(r.Changed()-r.BaselineNoise) / float64(max(r.Compared(), 1))
}

// UntestedShare returns the share of the compared responses whose [SignTest] is inconclusive: it found no change, but
// covered fewer than [MinSignTestOutputs] responses.
func (r *Report) UntestedShare() float64 {
	untested := 0
	for _, test := range r.SignTests {
		if test.isTooSmall() {
			untested += test.Outputs
		}
	}
	return min(float64(untested)/float64(max(r.Compared(), 1)), 1)
}

// FailedShare returns the share of the requests that are new failures, from 0 to 1.
func (r *Report) FailedShare() float64 {
	return float64(r.Outcomes[OutcomeFailed]) / float64(max(r.Requests, 1))
}

// DescribeIncomplete returns a phrase such as "18 of 20 requests were skipped, because they are redacted or incomplete"
// if that is true of most requests that would otherwise have been sent. The others then cannot show that a model
// passes. Otherwise the phrase is empty.
func (r *Report) DescribeIncomplete() string {
	incomplete := 0
	for _, reason := range incompleteReasons {
		incomplete += r.Skipped[reason]
	}
	if incomplete <= r.Requests {
		return ""
	}
	return fmt.Sprintf("%s requests were skipped, because they are redacted or incomplete",
		format.Part(incomplete, incomplete+r.Requests))
}

// PathHint returns a sentence that ends with the flags that would include the UnknownPaths, the most frequent first and
// quoted for a POSIX shell. It is empty if there are none.
func (r *Report) PathHint() string {
	var flags []string
	for _, path := range keysByCount(r.UnknownPaths) {
		if path != overflowKey {
			flags = append(flags, "--path "+strutil.ShellWord(path))
		}
	}
	if len(flags) == 0 {
		return ""
	}
	return "To include paths, add only those that have no side effects: " + strings.Join(flags, " ")
}

// DescribeKinds returns a list such as "4 labels, 96 numbers", the most severe kind first. It is empty without changes.
func (r *Report) DescribeKinds() string {
	var kinds []string
	for _, name := range slices.Backward(severityNames) {
		if count := r.ChangeKinds[name]; count > 0 {
			kinds = append(kinds, strutil.Count(count, name))
		}
	}
	return strings.Join(kinds, ", ")
}

// DescribeEmbeddings returns a phrase on CosineDistances. It is empty if no embedding differs.
func (r *Report) DescribeEmbeddings() string {
	distances := r.CosineDistances
	if distances == nil {
		return ""
	}
	return fmt.Sprintf("median cosine distance %.2g, maximum %.2g, in %s",
		distances.P50, distances.Max, strutil.Count(distances.Count, "output"))
}

// Text formats the report for a terminal.
func (r *Report) Text() string {
	var text reportText
	if r.Interrupted != "" {
		fmt.Fprintf(&text, "The replay was interrupted after %s, so this report is incomplete.\n\n",
			strutil.Count(r.Requests, "request"))
	}
	text.line("requests", "%s, %s (%s also failed before)", format.Count(r.Requests),
		strutil.Count(r.Outcomes[OutcomeFailed], "new failure"), format.Count(r.Outcomes[OutcomeFailedBefore]))
	text.reasons("failures", r.Failures)
	if r.Retries > 0 {
		text.line("retries", "%s after status 429 or 503", format.Count(r.Retries))
	}
	text.reasons("skipped", r.Skipped)
	if hint := r.PathHint(); hint != "" {
		text.line("", "%s", hint)
	}

	noise := ""
	if r.BaselineNoise > 0 {
		noise = fmt.Sprintf(", excluding %s attributed to baseline noise", format.Count(r.BaselineNoise))
	}
	text.line("outputs", "%s unchanged, %s changed (%s%s)",
		format.Count(r.Outcomes[OutcomeSame]), format.Count(r.Changed()), format.Percent(r.ChangedShare()), noise)
	if r.Recovered > 0 {
		text.line("", "%s failed before, and succeeded now", format.Count(r.Recovered))
	}
	if count := r.Outcomes[OutcomeNew] - r.Constant - r.Recovered; count > 0 {
		text.line("", "%s without a recorded output to compare with, or with a redacted one", format.Count(count))
	}
	if r.Constant > 0 {
		text.line("", "%s not compared, because --ignore leaves the same output for every request", format.Count(r.Constant))
	}
	if kinds := r.DescribeKinds(); kinds != "" {
		text.line("by kind", "%s", kinds)
	}
	for _, test := range r.SignTests {
		text.line("sign test", "%s", test)
	}
	text.reasons("problems", r.Problems)

	if len(r.ChangedFields) > 0 {
		text.line("changed", "%s. Use --ignore to exclude IDs and timestamps", formatFields(r.ChangedFields))
	}
	if numbers := r.RelativeErrors; numbers != nil {
		text.line("numbers", "median difference %s, maximum %s, in %s",
			format.Percent(numbers.P50), format.Percent(numbers.Max), strutil.Count(numbers.Count, "output"))
	}
	if embeddings := r.DescribeEmbeddings(); embeddings != "" {
		text.line("embeddings", "%s", embeddings)
	}
	if before, now := r.LatencyMS.Before, r.LatencyMS.Now; before != nil && now != nil {
		label := "latency"
		if caveat := r.LatencyMS.Caveat(); caveat != "" {
			text.line(label, "%s", caveat)
			label = ""
		}
		text.line(label, "p50 %s (%s before), p99 %s (%s before)",
			format.Milliseconds(now.P50), format.Milliseconds(before.P50),
			format.Milliseconds(now.P99), format.Milliseconds(before.P99))
	}
	tokensLabel := "tokens"
	if caveat := r.Tokens.Caveat(); caveat != "" {
		text.line(tokensLabel, "%s", caveat)
		tokensLabel = ""
	}
	if before, now := r.Tokens.Before, r.Tokens.Now; before != now || (tokensLabel == "" && r.Tokens.Requests > 0) {
		text.line(tokensLabel, "%s in (%s before), %s out (%s before)",
			format.Count(now.Input), format.Count(before.Input), format.Count(now.Output), format.Count(before.Output))
	}
	text.findings(r.TopFindings)
	if r.WebURL != "" {
		fmt.Fprintf(&text, "\nSee all results, and download them: %s\n", r.WebURL)
	}
	return text.String()
}

// reportText builds lines that have a label in their first column.
type reportText struct {
	strings.Builder
}

func (t *reportText) line(label, template string, args ...any) {
	fmt.Fprintf(t, "%-10s %s\n", label, fmt.Sprintf(template, args...))
}

func (t *reportText) reasons(label string, counts map[string]int) {
	for _, reason := range keysByCount(counts) {
		t.line(label, "%s × %s", format.Count(counts[reason]), reason)
		label = ""
	}
}

func (t *reportText) findings(findings []Finding) {
	if len(findings) > 0 {
		fmt.Fprint(t, "\nTop differences:\n")
	}
	for _, finding := range findings {
		label := finding.Outcome
		if label == OutcomeChanged {
			label = finding.Severity.String()
		}
		fmt.Fprintln(t)
		t.line(label, "%s", finding.Input)
		t.line("", "before  %s", finding.Before)
		t.line("", "now     %s", finding.Now)
	}
}

func formatFields(counts map[string]int) string {
	const maxFields = 5

	var formatted []string
	for _, field := range keysByCount(counts)[:min(len(counts), maxFields)] {
		formatted = append(formatted, fmt.Sprintf("%s (%s)", field, format.Count(counts[field])))
	}
	return strings.Join(formatted, ", ")
}

// keysByCount returns all keys, sorted by descending count.
func keysByCount(counts map[string]int) []string {
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
}
