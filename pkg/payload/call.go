/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// statusClientClosedRequest is what nginx and LiteLLM record for a client that has left.
const statusClientClosedRequest = 499

// ChooseModel returns the model of an exchange: the one that its request's body names, or else its path, or else the
// one that answered.
func ChooseModel(requested, path, answered string) string {
	return cmp.Or(requested, ForPath(path).RequestMetadata(Body{}).RequestModel, answered)
}

// Call is an exchange as a bill sees it. The sidecar fills it for a usage event and the table for a row, so the two
// cannot disagree about the rules. A field is zero if it is unknown.
type Call struct {
	Method, Path string
	// RequestDecoder detects the protocol from the request alone. It is called only if needed, because that parses a body.
	RequestDecoder func() Decoder
	// IsForm is true for a multipart request, and LacksRequest if RequestDecoder cannot see the whole body.
	IsForm, LacksRequest bool
	// Model is the result of [ChooseModel].
	Model string

	Status                                              int64
	ResponseModel, ResponseID, FinishReasons, ErrorType string
	InputTokens, OutputTokens                           int64
	// HasFailed includes a cancellation. HasOutput is true if the model is known to have begun its answer.
	HasFailed, HasOutput bool
	// IsUnsplit is true for a connection whose messages were not logged one by one.
	IsUnsplit bool

	// hasLLMAnswer is true if only the body of the response shows that the model is an LLM.
	hasLLMAnswer bool
}

// ReadResponse adds what only the body shows of a response without token counts. Set the response's fields first.
func (c *Call) ReadResponse(body Body) {
	if c.hasCounts() || len(body.Data) == 0 {
		return
	}
	if c.ErrorType != "" && !c.HasOutput {
		if detector := c.RequestDecoder().NewTokenDetector(); detector != nil {
			detector.Write(body.Data)
			detector.stream.Close()
			c.HasOutput = detector.HasToken()
		}
	}
	switch {
	case ForPath(c.Path).Operation() != OperationNone:
	case hasNestedTokenCounts(body):
		c.hasLLMAnswer = true
		c.ResponseID = cmp.Or(c.ResponseID, jsonview.Label(jsonview.Parse(body.Data).Get("id")))
	case c.FinishReasons != "":
		c.hasLLMAnswer = c.RequestDecoder().ForResponse(body).Operation() != OperationNone
	}
}

// IsAuxiliary reports whether a call is no request for a bill: it only tokenizes, renders or counts a prompt, loads or
// unloads Ollama's model, or is redirected and then repeated.
func (c *Call) IsAuxiliary() bool {
	isRedirect := c.Status == http.StatusTemporaryRedirect || c.Status == http.StatusPermanentRedirect
	isModelLoad := c.FinishReasons == "load" || c.FinishReasons == "unload"
	// Clients choose the path, so it must not exclude generated tokens from a bill.
	return isRedirect || (c.OutputTokens == 0 && (isModelLoad || isAuxiliaryPath(c.Path)))
}

// Tokens returns whether the counts of an ended call are final, as one of cloudevent's Tokens* values. It returns "" if
// the model is no LLM.
func (c *Call) Tokens() string {
	endsWithCounts := c.OutputTokens > 0 && c.FinishReasons != "" && c.ErrorType != ErrorTypeIncomplete
	switch {
	case !c.isLLM():
		return ""
	case !c.HasFailed && c.hasCounts(), endsWithCounts, c.isRejected(), c.IsAuxiliary(), !c.IsGeneration():
		return cloudevent.TokensFinal
	case c.hasCounts():
		return cloudevent.TokensPartial
	default:
		return cloudevent.TokensUnknown
	}
}

// IsGeneration reports whether a call that is not auxiliary asks an LLM for work that is counted in tokens.
func (c *Call) IsGeneration() bool {
	// Methods other than POST only fetch or delete a stored response, or open a connection.
	mayGenerate := c.Method == http.MethodPost || c.Method == "" || c.IsUnsplit
	return mayGenerate && c.isLLM() && !c.returnsStoredObject()
}

// NamesLLM reports whether Model was taken from an LLM call or a multipart form, and not from a predictive protocol.
func (c *Call) NamesLLM() bool {
	if c.Model == "" || isModerationPath(c.Path) {
		return false
	}
	if c.ResponseModel != "" || ForPath(c.Path).Family() == FamilyLLM {
		return true
	}
	// If the request is in no known protocol, assume an LLM only if its URL path was logged or its body is a multipart
	// form. Without a path, as with KServe's logger, Model may have come from a predictive model's response.
	// A model and an input alone are not enough, because a predictive model has them too, and counts no tokens.
	decoder := c.RequestDecoder()
	if decoder.Family() == FamilyGeneric {
		return (c.Path != "" && !decoder.NamesModel) || c.IsForm
	}
	return decoder.Family() == FamilyLLM
}

func (c *Call) isLLM() bool {
	byPath := ForPath(c.Path)
	if byPath.Protocol() == ProtocolKServeForecast {
		return false // It names its model as a generation does, but need not count tokens.
	}
	hasModelAndReason := c.Model != "" && c.FinishReasons != "" // A predictive model has only one, and MCP the other.
	return byPath.Operation() != OperationNone || c.hasCounts() || c.hasLLMAnswer || hasModelAndReason || c.NamesLLM()
}

func (c *Call) hasCounts() bool {
	return c.InputTokens > 0 || c.OutputTokens > 0
}

func (c *Call) returnsStoredObject() bool {
	// The sidecar drops the counts of a stored object, so counts show that an omitted request had a prompt.
	hadPrompt := c.LacksRequest && c.hasCounts()
	return !hadPrompt && ForPath(c.Path).ReturnsStoredObject(c.ResponseID) &&
		c.RequestDecoder().ReturnsStoredObject(c.ResponseID)
}

// isRejected reports whether the call got an error before the model had generated anything.
func (c *Call) isRejected() bool {
	if c.Status >= http.StatusMultipleChoices {
		return c.Status != http.StatusGatewayTimeout && c.Status != statusClientClosedRequest
	}
	return c.ErrorType != "" && c.ErrorType != ErrorTypeIncomplete && !c.HasOutput && !c.hasCounts()
}

// hasNestedTokenCounts reports whether a response has a positive token count below its top level.
func hasNestedTokenCounts(b Body) bool {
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
