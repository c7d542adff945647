/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Warnings returns a message for each reason why the report may be too low or too high.
func (r *Report) Warnings() []string {
	var warnings []string
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }

	noun := "request"
	if r.MixesHops() {
		noun = "hop"
	}
	if len(r.Unreadable) > 0 {
		warn("The report does not include the rows of %s.", strutil.Count(len(r.Unreadable), "unreadable file"))
	}
	if r.UnsearchedWarning != "" {
		warn("%s", r.UnsearchedWarning)
	}
	if r.MayLackUnflushed() {
		warn("Requests since %s may be missing, because Trino has answered, which sees only flushed rows.",
			format.Time(r.CompleteUntil.In(r.zone)))
	}
	// Always add this caveat to an estimate, because the rows do not show whether sampling.by was used.
	const keyCaveat = " With sampling.by, the figure of one user or session is no estimate: it is multiplied or missing."
	switch c := r.Completeness; {
	case c != nil && c.Shed > 0:
		warn("Totals are estimates: %s of about %s %ss were logged. Overloaded sidecars shed %s on these days, "+
			"of all teams, that the weights of logged requests already count, unless those requests were erased."+keyCaveat,
			format.Count(r.Total.Logged), format.Count(r.Total.Requests+r.Total.EmptyBodies), noun,
			strutil.Count(c.Shed, "event"))
	case r.Total.isWeighted():
		// Mention both sampling and load shedding. A row's weight does not show its cause, and recently shed events are not
		// yet counted in Completeness.Shed.
		warn("Totals are estimates: %s of about %s %ss were logged, because of sampling or shedding."+keyCaveat,
			format.Count(r.Total.Logged), format.Count(r.Total.Requests+r.Total.EmptyBodies), noun)
	}
	if count := r.Total.WithoutResponse; count > 0 {
		warn("Failures and tokens are unknown for %s whose response is pending, lost or not logged. "+
			"Only a price per request is charged for those.", strutil.Count(count, noun))
	}
	if count := r.Total.WithoutTokens - r.Total.unanswered; count > 0 {
		warn("Tokens and their cost are unknown, or known only in part, for %s without final counts, such as timeouts, "+
			"cancelled streams, and streams without stream_options.include_usage. Any tokens that the model reported for "+
			"them are included and billed. With --enable-force-include-usage, vLLM counts in every stream.",
			strutil.Count(count, noun))
	}
	if count := r.Total.WithoutPrice; count > 0 && r.Prices != nil {
		warn("The cost omits %s without a price, for the model %s.",
			strutil.Count(count, noun), listNames(r.unpricedModels))
	}
	if len(r.omittedScores) > 0 {
		warn("A report has at most %d scores, and omits %s. Add a filter.", maxScores, listNames(r.omittedScores))
	}
	if r.Total.EmptyBodies > 0 {
		warn("Empty requests, such as polls, are counted apart. Their tokens and a price per request are " +
			"still billed. If they are inferences, name their method or path in the filter, as in method=GET.")
	}
	if r.OmittedRows > 0 {
		warn("There are %s groups, and a report holds at most %s. This one keeps the %s largest by requests, tokens and "+
			"cost. To list or download all, add a filter or choose a shorter period.",
			format.Count(len(r.Rows)+r.OmittedRows), format.Count(table.MaxGroups), format.Count(KeptRows))
	}
	return slices.Concat(warnings, r.hopWarnings(), r.attributeWarnings(), r.completenessWarnings())
}

// MayLackUnflushed reports whether the report may lack recent rows. That is the case if Trino, which sees only flushed
// rows, computed it for a period that ends after CompleteUntil.
func (r *Report) MayLackUnflushed() bool {
	return r.Filter.Engine == table.EngineTrino && (r.Filter.Until.IsZero() || r.Filter.Until.After(r.CompleteUntil))
}

// EngineNote returns a sentence saying that Trino computed the report. It returns "" for another engine, and if
// [Report.Warnings] already mentions Trino.
func (r *Report) EngineNote() string {
	if r.Filter.Engine != table.EngineTrino || r.MayLackUnflushed() {
		return ""
	}
	return fmt.Sprintf("Trino has answered. Its rows are complete until %s.", format.Time(r.CompleteUntil.In(r.zone)))
}

func listNames(set map[string]bool) string {
	const maxNames = 5
	var names []string
	for _, name := range slices.Sorted(maps.Keys(set)) {
		names = append(names, cmp.Or(name, NullLabel))
	}
	return strutil.JoinFirst(names, maxNames)
}
