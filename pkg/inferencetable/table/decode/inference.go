/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package decode

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// HTTP statuses. This package must not import net/http.
const (
	statusMultipleChoices = 300
	// statusClientClosedRequest is what nginx and LiteLLM record for a client that has left.
	statusClientClosedRequest = 499
	statusGatewayTimeout      = 504
)

// InferenceStatus returns [table.Exchange.InferenceStatus] for a row or a request event whose bodies are decoded.
func InferenceStatus(x *table.Exchange) string {
	hasOutputTokens := x.OutputTokens != nil && *x.OutputTokens > 0
	// Clients choose the path, so an auxiliary path must not exclude generated tokens from usage reports.
	isAuxiliary := (contents.IsAuxiliary(x.Path) || llmtext.IsModelLoad(x.FinishReason)) && !hasOutputTokens
	if x.IsRedirect() || isAuxiliary {
		return table.InferenceAuxiliary
	}

	// Classify by the path first, and decode the bodies only if needed, because the caller holds the head's lock.
	byPath := payload.ForPath(x.Path)
	if byPath.Protocol() == payload.ProtocolKServeForecast {
		return "" // It names its model as a generation does, but need not count tokens.
	}
	operation := byPath.Operation()
	namesLLM := x.NamesLLM()
	switch {
	case operation != payload.OperationNone:
	case (x.Model != "" || hasOutputTokens) && x.FinishReason != "":
		// A predictive model has only a model, and MCP only a finish reason.
		operation = payload.OperationTextCompletion
	case namesLLM || x.FinishReason != "":
		operation = x.Decoder().Operation()
	}
	hasFinalCounts := hasOutputTokens && x.FinishReason != "" && x.ErrorType != payload.ErrorTypeIncomplete
	// Methods other than POST only fetch or delete a stored response.
	isPost := x.Method == "POST" || x.Method == ""
	usesTokens := namesLLM || operation != payload.OperationNone
	if !usesTokens && !x.HasTokenCounts() {
		usesTokens = hasNestedTokenCounts(x.ResponseBody())
	}
	isGeneration := usesTokens && isPost && !returnsStoredObject(x, byPath)
	switch {
	case !isGeneration:
		return ""
	case x.Failed == nil:
		return table.InferenceUnanswered
	case *x.Failed && (hasFinalCounts || isRejected(x)):
		return ""
	case *x.Failed:
		return table.InferenceInterrupted
	case !operation.GeneratesText(), isOneTokenAnswer(x):
		return table.InferenceFinished
	case isCutOff(x):
		return table.InferenceCutOff
	case isEmptyAnswer(x) && !llmrequest.ReadSettings(x.Decoder(), x.RequestBody()).IsScoring():
		return table.InferenceEmpty
	default:
		return table.InferenceFinished
	}
}

func returnsStoredObject(x *table.Exchange, byPath payload.Decoder) bool {
	// The sidecar drops the counts of a stored object, so counts show that an omitted request had a prompt.
	hadPrompt := !x.HasWholeRequest() && x.HasTokenCounts()
	return byPath.ReturnsStoredObject(x.ResponseID) && !hadPrompt && x.RequestDecoder().ReturnsStoredObject(x.ResponseID)
}

// isRejected reports whether a failed request got an error before the model had generated anything.
func isRejected(x *table.Exchange) bool {
	if x.Status >= statusMultipleChoices {
		return x.Status != statusGatewayTimeout && x.Status != statusClientClosedRequest
	}
	hasError := x.ErrorType != "" && x.ErrorType != payload.ErrorTypeIncomplete
	hasBegun := x.FirstTokenMS != nil || x.HasTokenCounts()
	return hasError && !hasBegun && len(contents.Response(x.Decoder(), x.ResponseBody()).Messages) == 0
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

// hasNestedTokenCounts reports whether a response has a positive token count below its top level.
func hasNestedTokenCounts(b payload.Body) bool {
	text := jsonview.View(b.Data)
	// Three searches spare most bodies one search for each key, and the parsing.
	mayMention := strings.Contains(text, `okens"`) || strings.Contains(text, "kenCount") ||
		strings.Contains(text, "val_count")
	if !mayMention || !mentionsTokenCount(text) {
		return false
	}
	for frame := range bodyparse.Frames(text) {
		for _, value := range jsonview.Fields(frame) {
			if mentionsTokenCount(value.Raw) {
				return true
			}
		}
	}
	return jsonview.Parse(b.Data).IsArray()
}

// tokenCountKeys include their quotes, so they cannot match inside a JSON string.
var tokenCountKeys = []string{
	`"prompt_tokens"`, `"completion_tokens"`, `"input_tokens"`, `"output_tokens"`, `"total_tokens"`,
	`"total_output_tokens"`, `"outputTokens"`, `"completionTokens"`, `"promptTokenCount"`, `"eval_count"`,
}

func mentionsTokenCount(text string) bool {
	for _, key := range tokenCountKeys {
		for _, rest, found := strings.Cut(text, key); found; _, rest, found = strings.Cut(rest, key) {
			if value := strings.TrimLeft(rest, ": \t\r\n"); value != "" && '1' <= value[0] && value[0] <= '9' {
				return true
			}
		}
	}
	return false
}
