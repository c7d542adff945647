/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"regexp"
	"slices"
)

// The values of [Exchange.InferenceStatus]. Package decode assigns them at ingest, so they outlive the bodies.
const (
	InferenceAuxiliary   = "auxiliary"
	InferenceFinished    = "finished"
	InferenceCutOff      = "cut_off"
	InferenceEmpty       = "empty"
	InferenceInterrupted = "interrupted"
	InferenceUnanswered  = "unanswered"
)

// OnlyInferences returns the filter without redirects, and the calls that only tokenize, render or count.
func (f Filter) OnlyInferences() Filter {
	isInference := Comparison{Field: InferenceStatusColumn.Name, Operator: NotEqual, Value: InferenceAuxiliary}
	if !slices.Contains(f.Comparisons, isInference) {
		f.Comparisons = append(slices.Clip(f.Comparisons), isInference)
	}
	return f
}

// IsMissingTokens reports whether a generation lacks final token counts. hasCounts means that some count is above 0.
func IsMissingTokens(inferenceStatus string, hasCounts bool) bool {
	if inferenceStatus == InferenceInterrupted {
		return true
	}
	isGeneration := inferenceStatus != "" && inferenceStatus != InferenceAuxiliary
	return isGeneration && !hasCounts
}

// AudioPath matches the paths of OpenAI's transcription, translation and speech. Most of their servers count seconds or
// characters, so a finished request needs token counts only if its price depends on them.
var AudioPath = regexp.MustCompile(`/audio/(transcriptions|translations|speech)$`)

// HasTokenCounts reports whether a token count is above 0. Some servers report 0 instead of omitting a count.
func (x *Exchange) HasTokenCounts() bool {
	hasInput := x.InputTokens != nil && *x.InputTokens > 0
	hasOutput := x.OutputTokens != nil && *x.OutputTokens > 0
	return hasInput || hasOutput
}
