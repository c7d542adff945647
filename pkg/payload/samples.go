/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"math"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxRunningAnswers limits the answers of a batch whose counts are kept while they run. Later ones count once finished.
const maxRunningAnswers = 1024

// countSamples returns how many consecutive answers to a request of SGLang's /generate share a prompt. The response
// cannot tell, because two samples of one prompt look like the answers to two prompts of the same length.
func countSamples(request gjson.Result) int64 {
	settings := jsonview.Lookup(request, "sampling_params")
	if n := max(jsonview.Lookup(settings, "n").Int(), jsonview.Lookup(settings, "0.n").Int()); n > 0 {
		return n
	}
	// The settings may be in the missing part of a truncated request.
	isWhole := strings.HasSuffix(strings.TrimSpace(request.Raw), "}")
	if isWhole || jsonview.Lookup(request, "text").IsArray() || jsonview.Lookup(request, "input_ids.0").IsArray() {
		return 1
	}
	return math.MaxInt64
}

// endAnswer files the counts of an unknown API's frame under its answer, if the response has several: the elements of a
// list, or the interleaved frames of SGLang. Other streams may use "index" to number their tokens.
func (s *Stream) endAnswer(frame gjson.Result) {
	index, samples, details := int64(s.frameCount-1), max(s.decoder.samplesPerPrompt, 1), frame.Get("meta_info")
	if !s.splitter.IsArray {
		field := frame.Get("index")
		if !details.IsObject() || field.Type != gjson.Number || field.Num < 0 {
			return
		}
		if index = field.Int(); s.decoder.samplesPerPrompt == 0 {
			samples = math.MaxInt64 // Without the request, assume one prompt.
		}
	}

	usage := s.summary.usage
	s.summary.counts, s.summary.usage = tokenCounts{}, Usage{}
	if details.IsObject() && index%samples != 0 {
		usage = Usage{OutputTokens: usage.OutputTokens, ReasoningTokens: usage.ReasoningTokens}
	}
	switch answers := &s.summary.answers; {
	case usage == Usage{}:
	case !s.splitter.IsArray && uint64(index) < maxRunningAnswers:
		*answers = append(*answers, make([]Usage, max(int(index)+1-len(*answers), 0))...)
		(*answers)[index] = usage
	case s.splitter.IsArray, finishReason(details) != "":
		s.summary.batchUsage = s.summary.batchUsage.plus(usage)
	}
}
