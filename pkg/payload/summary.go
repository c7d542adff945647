/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// maxChoices limits the choices that are tracked per response. OpenAI's API allows no more.
	maxChoices           = 128
	maxFinishReasonBytes = 64
	// maxUsageBytes and maxUsageDepth limit the usage object that is read.
	maxUsageBytes = 16 << 10
	maxUsageDepth = 4
	// maxTokens keeps sums of counts from overflowing.
	maxTokens = 1 << 50
)

// summary accumulates the metadata of the frames of a response.
type summary struct {
	model, responseID, errorType, backgroundID string
	// badStatus is a status of the Responses API that is neither running nor a good end, such as "cancelled". It fails
	// the request that creates the response, but not one that fetches or cancels it.
	badStatus string
	// hasLLMFrame is set once a non-LLM protocol's response contained a frame in the format of an LLM API.
	hasLLMFrame bool
	// isVertexAI selects the numbering of Gemini's enums.
	isVertexAI bool
	// finishReasons is indexed by choice. The entry of an unfinished choice is empty.
	finishReasons []string

	// counts are the latest counts as the server reported them, and usage is their normalized form.
	counts   tokenCounts
	usage    Usage
	hasUsage bool
	// perChoice adds up the output of a server that reports each choice separately.
	perChoice choiceOutput
	// answers has the latest usage of a batch's answers by their index, and batchUsage the sum of its other answers.
	// usage includes neither. See Stream.endAnswer.
	answers    []Usage
	batchUsage Usage

	hasFinalEvent bool
	// hasTextAfterFinish is set if text followed a finish reason, so finish reasons do not prove that the stream ended.
	// KServe's Hugging Face runtime sends one in every chunk.
	hasTextAfterFinish bool
	// needsFinishReason is set at the end of an Anthropic message, which must include a finish reason. If none has
	// arrived by then, the server abandoned the answer.
	needsFinishReason bool
	// expectsMore is true if the latest frame said that more frames follow, as Ollama's "done":false does.
	expectsMore bool
	// isSubscription reports whether the stream delivers notifications, and so has no defined end.
	isSubscription bool
}

type choiceOutput struct {
	reportedChoices             int
	earlierTokens, latestTokens int64
}

// tokenCounts holds token counts as the server reported them, with a field for each API's name for a count.
type tokenCounts struct {
	prompt, completion, input, output, total int64
	cached, cacheWrite                       int64
	cacheRead, cacheCreation                 int64
	reasoning, thinking                      int64
	// toolUse counts the results of server-side tools, which Google's Interactions API omits from the input.
	toolUse int64
	// inputAudio counts the audio in the prompt, which Mistral omits from the input.
	inputAudio int64
}

func (c *tokenCounts) lookup(name string) *int64 {
	switch name {
	case "prompt_tokens":
		return &c.prompt
	case "completion_tokens":
		return &c.completion
	case "input_tokens", "total_input_tokens":
		return &c.input
	case "output_tokens", "total_output_tokens":
		return &c.output
	case "total_tokens":
		return &c.total
	case "cached_tokens", "total_cached_tokens":
		return &c.cached
	case "cache_write_tokens", "cache_creation_tokens", "created_cache_tokens":
		return &c.cacheWrite
	case "cache_read_input_tokens":
		return &c.cacheRead
	case "cache_creation_input_tokens":
		return &c.cacheCreation
	case "reasoning_tokens", "total_thought_tokens":
		return &c.reasoning
	case "thinking_tokens":
		return &c.thinking
	case "total_tool_use_tokens":
		return &c.toolUse
	}
	return nil
}

// read reads a usage object and its details. Counts are running totals, so they replace earlier ones. An object's own
// counts beat those in its details, which may cover only a part, unless they are 0.
func (c *tokenCounts) read(usage gjson.Result, depth int) {
	var own tokenCounts
	for name, value := range jsonview.Fields(usage) {
		if count := c.lookup(name); count != nil && value.Type == gjson.Number {
			*count = tokenCount(value)
			*own.lookup(name) = *count
		} else if depth > 1 && value.IsObject() {
			c.read(value, depth-1)
			if strings.HasPrefix(name, "prompt_token") || strings.HasPrefix(name, "input_token") {
				c.inputAudio = tokenCount(value.Get("audio_tokens"))
			}
		}
	}
	if depth > 1 {
		c.override(&own)
	}
}

// override replaces each count that other has, under whichever of its names.
func (c *tokenCounts) override(other *tokenCounts) {
	if other.prompt+other.input > 0 {
		c.prompt, c.input = other.prompt, other.input
	}
	if other.completion+other.output > 0 {
		c.completion, c.output = other.completion, other.output
	}
	if other.reasoning+other.thinking > 0 {
		c.reasoning, c.thinking = other.reasoning, other.thinking
	}
	c.total, c.toolUse = cmp.Or(other.total, c.total), cmp.Or(other.toolUse, c.toolUse)
	c.cached, c.cacheWrite = cmp.Or(other.cached, c.cached), cmp.Or(other.cacheWrite, c.cacheWrite)
	c.cacheRead, c.cacheCreation = cmp.Or(other.cacheRead, c.cacheRead), cmp.Or(other.cacheCreation, c.cacheCreation)
}

// readIterations sums Anthropic's usage.iterations into c, because its totals omit steps such as compaction.
func (c *tokenCounts) readIterations(iterations gjson.Result) {
	var sums tokenCounts
	for _, iteration := range jsonview.Elements(iterations) {
		for name, value := range jsonview.Fields(iteration) {
			if sum := sums.lookup(name); sum != nil {
				*sum = min(*sum+tokenCount(value), maxTokens)
				*c.lookup(name) = *sum
			}
		}
	}
}

// keepCacheCounts restores the earlier cache counts that a report has replaced by 0. Zeros count only if tokens have
// moved into or out of the cache: the input count has then changed, or the counts still have the same sum.
func (c *tokenCounts) keepCacheCounts(earlier *tokenCounts) {
	input, earlierInput := max(c.prompt, c.input), max(earlier.prompt, earlier.input)
	separate, earlierSeparate := c.cacheRead+c.cacheCreation, earlier.cacheRead+earlier.cacheCreation
	if input != 0 && input != earlierInput {
		return
	}
	c.cached, c.cacheWrite = cmp.Or(c.cached, earlier.cached), cmp.Or(c.cacheWrite, earlier.cacheWrite)
	if input+separate != earlierInput+earlierSeparate {
		c.cacheRead, c.cacheCreation = cmp.Or(c.cacheRead, earlier.cacheRead), cmp.Or(c.cacheCreation, earlier.cacheCreation)
	}
	if c.cacheRead+c.cacheCreation == earlierSeparate {
		c.prompt, c.input = earlier.prompt, earlier.input
	}
}

// normalize converts the counts to a Usage whose input includes cached tokens and audio, and whose output includes
// reasoning. Some servers leave these out. That shows when the total exceeds input plus output, when the cached tokens
// or the audio exceed the input, or when the reasoning tokens exceed the output.
func (c *tokenCounts) normalize() Usage {
	usage := Usage{
		InputTokens:      max(c.prompt, c.input) + c.toolUse,
		CachedTokens:     max(c.cached, c.cacheRead),
		CacheWriteTokens: max(c.cacheWrite, c.cacheCreation),
		OutputTokens:     max(c.completion, c.output),
		ReasoningTokens:  max(c.reasoning, c.thinking),
	}
	separateInput := c.cacheRead + c.cacheCreation
	missing := c.total - usage.InputTokens - usage.OutputTokens
	lacksAudio := c.inputAudio > usage.InputTokens || (c.inputAudio == missing && missing != usage.ReasoningTokens)
	if lacksAudio {
		usage.InputTokens += c.inputAudio
		missing -= c.inputAudio
	}
	isAnthropic := c.total == 0 && c.prompt == 0
	switch {
	case isAnthropic:
		usage.InputTokens += separateInput
	case missing <= 0:
	case usage.InputTokens == 0, missing == separateInput:
		usage.InputTokens += missing
	default:
		usage.OutputTokens += missing // xAI, and Gemini's compatible and Interactions APIs.
	}
	// If a cache count exceeds the input count, the server left cached tokens out of the input, so add them. Compare
	// cache reads and writes separately, because they may overlap. Anthropic's do not, and separateInput is their sum.
	if max(usage.CachedTokens, usage.CacheWriteTokens, separateInput) > usage.InputTokens {
		usage.InputTokens += usage.CachedTokens + usage.CacheWriteTokens
	}
	usage.OutputTokens = max(usage.OutputTokens, usage.ReasoningTokens)
	return usage
}

func tokenCount(value gjson.Result) int64 {
	if value.Type != gjson.Number || !(value.Num > 0) {
		return 0
	}
	return int64(min(value.Num, maxTokens))
}

// observeCommon reads a field that has the same meaning in most LLM APIs.
func (s *summary) observeCommon(name string, value gjson.Result) {
	switch name {
	case "model":
		jsonview.SetLabel(&s.model, value)
	case "id":
		if s.responseID == "" {
			s.responseID = jsonview.Label(value)
		}
	case "usage":
		s.observeUsage(value)
	case "error":
		s.observeError(value)
	}
}

// observeUnknownAPI reads the known names of token counts and finish reasons from every top-level object of a frame,
// such as the meta_info of SGLang's /generate. The counts in "usage" take precedence.
func (s *summary) observeUnknownAPI(frame gjson.Result) {
	counts, reason := s.counts, ""
	hasUsage := false
	for name, value := range jsonview.Fields(frame) {
		if name == "usage" && !jsonview.IsEmpty(value) {
			hasUsage = true
		}
		counts.read(value, 1)
		reason = cmp.Or(reason, finishReason(value))
	}
	if counts != s.counts && !hasUsage {
		s.counts = counts
		s.setUsage(counts.normalize())
	}
	if reason != "" {
		s.observeChoice(0, reason)
	} else {
		s.observeTopLevelReason(frame)
	}
}

// observeTopLevelReason reads the finish reason of a frame without choices, as sie-server 0.10 sends it.
func (s *summary) observeTopLevelReason(frame gjson.Result) {
	if reason := frame.Get("finish_reason").Str; reason != "" && jsonview.IsEmpty(frame.Get("choices")) {
		s.observeChoice(0, reason)
	}
}

// finishReason returns the finish reason in an object, or "". SGLang's is itself an object, such as {"type":"stop"}.
func finishReason(object gjson.Result) string {
	if !object.IsObject() {
		return ""
	}
	reason := jsonview.FirstField(object, "finish_reason", "finishReason", "stop_reason", "done_reason")
	return cmp.Or(reason.Str, reason.Get("type").Str)
}

func (s *summary) totalUsage() Usage {
	total := s.usage.plus(s.batchUsage)
	for _, answer := range s.answers {
		total = total.plus(answer)
	}
	return total
}

func (u Usage) plus(other Usage) Usage {
	if other == (Usage{}) {
		return u
	}
	add := func(a, b int64) int64 { return min(a+b, maxTokens) }
	return Usage{
		InputTokens:      add(u.InputTokens, other.InputTokens),
		CachedTokens:     add(u.CachedTokens, other.CachedTokens),
		CacheWriteTokens: add(u.CacheWriteTokens, other.CacheWriteTokens),
		OutputTokens:     add(u.OutputTokens, other.OutputTokens),
		ReasoningTokens:  add(u.ReasoningTokens, other.ReasoningTokens),
	}
}

func (s *summary) observeUsage(usage gjson.Result) {
	if !usage.IsObject() || jsonview.IsEmpty(usage) || len(usage.Raw) > maxUsageBytes {
		return
	}
	s.hasUsage = true
	earlier := s.counts
	s.counts.read(usage, maxUsageDepth)
	s.counts.readIterations(usage.Get("iterations"))
	s.counts.keepCacheCounts(&earlier)
	s.setUsage(s.counts.normalize())
}

// setUsage updates the usage. Zeros, as in Anthropic's last event, mean that nothing has changed.
func (s *summary) setUsage(usage Usage) {
	if usage.InputTokens > 0 {
		s.usage.InputTokens = max(usage.InputTokens, usage.CachedTokens)
		s.usage.CachedTokens = usage.CachedTokens
		s.usage.CacheWriteTokens = usage.CacheWriteTokens
	}
	if usage.OutputTokens > 0 {
		s.usage.OutputTokens = usage.OutputTokens
		s.usage.ReasoningTokens = usage.ReasoningTokens
	}
}

// addChoiceOutput totals the output tokens of a server that reports them per choice. After reports of 5 and 7 for two
// choices, s.usage.OutputTokens is 12. If no further choice has finished, a report replaces the previous one.
func (s *summary) addChoiceOutput() {
	if s.finishedChoices() > s.perChoice.reportedChoices {
		s.perChoice.reportedChoices++
		s.perChoice.earlierTokens += s.perChoice.latestTokens
	}
	s.perChoice.latestTokens = s.usage.OutputTokens
	s.usage.OutputTokens += s.perChoice.earlierTokens
}

// observeError reads the value of an error field. The first error counts.
func (s *summary) observeError(value gjson.Result) {
	if !isErrorValue(value) {
		return
	}
	var errorType, code gjson.Result
	if value.IsObject() {
		errorType, code = value.Get("type"), value.Get("code")
	}
	s.setError(jsonview.Label(errorType), errorCode(code))
}

// setError sets the error type, unless it is already set. It uses the first name other than "", "None", "null" and
// "error", or else ErrorTypeOther.
func (s *summary) setError(names ...string) {
	if s.errorType != "" {
		return
	}
	s.errorType = ErrorTypeOther
	for _, name := range names {
		if name != "" && name != "None" && name != "null" && name != "error" {
			s.errorType = name
			return
		}
	}
}

// errorCode returns a code that is a string or a number.
func errorCode(code gjson.Result) string {
	if code.Type == gjson.Number && len(code.Raw) <= jsonview.MaxLabelBytes {
		return strings.Clone(code.Raw)
	}
	return jsonview.Label(code)
}

// observeChoice records that a choice exists, and its finish reason unless that is empty.
func (s *summary) observeChoice(index int64, reason string) {
	if index < 0 || index >= maxChoices {
		return
	}
	for int64(len(s.finishReasons)) <= index {
		s.finishReasons = append(s.finishReasons, "")
	}
	if reason == "" {
		return
	}
	reason = strings.Clone(strutil.Clip(reason, maxFinishReasonBytes))
	s.finishReasons[index] = reason
	// Some finish reasons are errors even if the stream ends normally: vLLM's "abort", Portkey's "overloaded_error".
	reason = strings.ToLower(reason)
	isError := reason == "abort" || reason == "error" || reason == "failed" || strings.HasSuffix(reason, "_error")
	if s.errorType == "" && isError {
		s.errorType = reason
	}
}

func (s *summary) finishedChoices() int {
	count := 0
	for _, reason := range s.finishReasons {
		if reason != "" {
			count++
		}
	}
	return count
}

func (s *summary) hasFinishReason(index int64) bool {
	return index < int64(len(s.finishReasons)) && s.finishReasons[index] != ""
}

func (s *summary) hasEnded() bool {
	if s.hasFinalEvent {
		return true
	}
	hasAllFinishReasons := len(s.finishReasons) > 0 && !slices.Contains(s.finishReasons, "")
	return hasAllFinishReasons && !s.hasTextAfterFinish
}

// isAbandoned reports whether the server gave up on an answer without an error. No choice has finished, and either the
// API requires a finish reason (vLLM's Messages API) or the usage is all zeros (Ollama).
func (s *summary) isAbandoned() bool {
	hasZeroUsage := len(s.finishReasons) > 0 && s.hasUsage && s.usage == Usage{}
	return s.finishedChoices() == 0 && (s.needsFinishReason || hasZeroUsage)
}

func (s *summary) listFinishReasons(completion Completion) []string {
	if s.finishedChoices() == 0 {
		return nil
	}
	var reasons []string
	for _, reason := range s.finishReasons {
		switch {
		case reason != "":
			reasons = append(reasons, reason)
		case completion == Incomplete:
			reasons = append(reasons, "error")
		}
	}
	return reasons
}

func (s *summary) memoryBytes() int64 {
	const stringHeaderBytes, usageBytes = 16, 40
	return int64(cap(s.finishReasons)*(stringHeaderBytes+maxFinishReasonBytes) + cap(s.answers)*usageBytes)
}
