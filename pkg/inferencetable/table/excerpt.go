/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// inputsAsOutputs gives a request's fields the names of response fields, so that rows.Prediction can summarize them.
var inputsAsOutputs = strings.NewReplacer(`"instances":`, `"predictions":`, `"inputs":`, `"outputs":`)

// Excerpts returns an [Excerpt] each of the whole input and output. For a predictive model, it extracts the first
// values, which the surrounding JSON would push out of sight. The results are copies, so the texts can be freed.
func (x *Exchange) Excerpts() (input, output string) {
	family := payload.ForPath(x.Path).Family()
	isLLM := family == payload.FamilyLLM || family == payload.FamilyAIAgent || x.FinishReason != ""
	if !isLLM {
		input = firstValues(inputsAsOutputs.Replace(x.Input))
	}
	if !isLLM && !x.LacksOutput() {
		output = firstValues(x.Output)
	}
	return strings.Clone(Excerpt(cmp.Or(input, x.Input))), strings.Clone(Excerpt(cmp.Or(output, x.Output)))
}

// firstValues ends a long prediction between two numbers, because Excerpt would show the tail of one.
func firstValues(text string) string {
	values := rows.Prediction(text)
	if len(values) <= maxExcerptRunes {
		return values
	}
	return strings.TrimRight(strutil.Clip(values, maxExcerptRunes-1), "0123456789.e+-") + "…"
}
