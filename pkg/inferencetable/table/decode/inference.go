/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package decode

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// InferenceStatus returns [table.Exchange.InferenceStatus] for a row or a request event whose bodies are decoded.
func InferenceStatus(x *table.Exchange) string {
	call := x.Call()
	call.ReadResponse(x.ResponseBody())
	if x.IsKeptByCondition() {
		x = asUnsampled(x)
	}
	switch {
	case call.IsAuxiliary():
		return table.InferenceAuxiliary
	case !call.IsGeneration():
		return ""
	case x.Failed == nil:
		return table.InferenceUnanswered
	case *x.Failed && call.Tokens() == cloudevent.TokensFinal:
		return ""
	case *x.Failed:
		return table.InferenceInterrupted
	case !generatesText(x, &call), isOneTokenAnswer(x):
		return table.InferenceFinished
	case isCutOff(x):
		return table.InferenceCutOff
	case isEmptyAnswer(x) && !llmrequest.ReadSettings(x.Decoder(), x.RequestBody()).IsScoring():
		return table.InferenceEmpty
	default:
		return table.InferenceFinished
	}
}

// asUnsampled returns a copy of x without its bodies. A body can show that an answer is empty where the attributes do
// not, so a condition that selects such answers would otherwise raise the rate of cut-off answers.
func asUnsampled(x *table.Exchange) *table.Exchange {
	row := *x
	row.Request, row.RequestBinary, row.RequestOmitted = "", nil, table.OmittedSampling
	row.Response, row.ResponseBinary, row.ResponseOmitted = "", nil, table.OmittedSampling
	row.Output = ""
	return &row
}

// generatesText goes by the path first, and decodes the bodies only if needed, because the head's lock may be held.
func generatesText(x *table.Exchange, call *payload.Call) bool {
	switch operation := payload.ForPath(x.Path).Operation(); {
	case operation != payload.OperationNone:
		return operation.GeneratesText()
	case x.FinishReason != "" && (x.Model != "" || call.OutputTokens > 0):
		return true
	default:
		return (call.NamesLLM() || x.FinishReason != "") && x.Decoder().Operation().GeneratesText()
	}
}

// isOneTokenAnswer reports whether nothing but a limit of at most one token ended the answer. The client then got all
// that it asked for, even if that token is white space or reasoning.
func isOneTokenAnswer(x *table.Exchange) bool {
	cutOffs := slices.DeleteFunc(strings.Split(x.FinishReason, ","), func(s string) bool { return !contents.IsCutOff(s) })
	if len(cutOffs) == 0 || slices.ContainsFunc(cutOffs, func(s string) bool { return !llmtext.IsTokenLimit(s) }) {
		return false
	}
	request := x.RequestBody()
	if len(request.Data) == 0 {
		// Without the request body, the token limit must be inferred from the number of output tokens.
		return x.OutputTokens != nil && *x.OutputTokens <= 1
	}
	return llmrequest.ReadSettings(x.Decoder(), request).WantsOneToken()
}

// isCutOff reports whether the answer ended early, by the same rule by which exports skip unfinished answers.
func isCutOff(x *table.Exchange) bool {
	if x.FinishReason != "" {
		return slices.ContainsFunc(strings.Split(x.FinishReason, ","), contents.IsCutOff)
	}
	// Inspect a stream's answers instead of trusting [DONE], which a gateway sends even after a broken stream.
	isStream := x.FirstChunkMS != nil && x.Response != ""
	isUnfinished := func(answer contents.Answer) bool { return !answer.IsFinished }
	return isStream && slices.ContainsFunc(contents.Answers(x.Decoder(), x.ResponseBody()), isUnfinished)
}

func isEmptyAnswer(x *table.Exchange) bool {
	if x.Response == "" {
		return x.HasTokenCounts() && (x.OutputTokens == nil || *x.OutputTokens == 0)
	}
	if strings.TrimSpace(x.Output) != "" {
		return false
	}
	response := contents.Response(x.Decoder(), x.ResponseBody())
	// One token ID is only the end of the answer. Redaction removes the IDs, so their count must then stand in for them.
	mayHaveLostIDs := x.Redacted && len(response.Messages) == 0 && x.OutputTokens != nil && *x.OutputTokens > 1
	hasTokenIDs := response.TokenIDs > 1 || mayHaveLostIDs
	return !response.HasMedia && !hasTokenIDs && response.BackgroundID == ""
}
