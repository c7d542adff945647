/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import "github.com/tidwall/gjson"

// isFilterResults reports whether a field has the results of Azure's content filter. Each frame of a stream rates only
// its own range of the text.
func isFilterResults(name string) bool {
	return name == "content_filter_results" || name == "content_filter_result"
}

// severityRanks orders the severities. An unknown one has the rank 0, so that it counts as a finding.
var severityRanks = map[string]int{"safe": -1, "low": 1, "medium": 2, "high": 3}

// hidesFinding reports whether a value within a content filter's results is milder than the one that it would replace.
func hidesFinding(name string, previous *node, value gjson.Result) bool {
	if name == "severity" && previous.stringValue() != "" {
		return severityRanks[value.Str] < severityRanks[previous.text()]
	}
	return previous.is(nodeRaw) && previous.text() == "true"
}
