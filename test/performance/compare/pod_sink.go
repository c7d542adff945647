/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// verdict says whether a prompt or an answer was logged. Any other value is an event's attribute omitted.
type verdict string

const (
	verdictLogged  verdict = "logged"
	verdictWrong   verdict = "wrong"
	verdictNoEvent verdict = "no event"
)

// checkingSink is a sink that compares each event of Sidenote's or KServe's agent with its exchange.
type checkingSink struct {
	traffic *traffic
	isDown  atomic.Bool
	events  atomic.Int64
	buffers sync.Pool
	// isRecording makes the sink keep the events instead of checking them.
	isRecording bool

	mu sync.Mutex
	// prompts and answers are keyed by the exchange's ID.
	prompts, answers map[string]verdict
	recorded         []recordedEvent
	measuredBytes    atomic.Int64
}

func newCheckingSink(t *traffic) *checkingSink {
	return &checkingSink{
		traffic: t,
		buffers: sync.Pool{New: func() any { return new(bytes.Buffer) }},
		prompts: make(map[string]verdict),
		answers: make(map[string]verdict),
	}
}

func (s *checkingSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := s.buffers.Get().(*bytes.Buffer)
	defer s.buffers.Put(body)
	body.Reset()
	if _, err := body.ReadFrom(r.Body); err != nil || s.isDown.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	x := s.traffic.find(cmp.Or(r.Header.Get("Ce-Requestid"), r.Header.Get("Ce-Id")))
	if x == nil {
		return
	}
	s.events.Add(1)
	if s.isRecording {
		s.record(recordedEvent{header: r.Header.Clone(), data: bytes.Clone(body.Bytes())})
		return
	}

	verdicts, isLogged := s.answers, x.hasAnswer
	if strings.HasSuffix(r.Header.Get("Ce-Type"), ".request") {
		verdicts, isLogged = s.prompts, x.hasPrompt
	}
	result := verdictLogged
	if !isLogged(body.Bytes()) {
		result = verdictWrong
		if body.Len() == 0 {
			result = cmp.Or(verdict(r.Header.Get("Ce-Omitted")), verdictWrong)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	verdicts[x.id] = result
}

func (s *checkingSink) record(event recordedEvent) {
	s.traffic.count(&s.measuredBytes, int64(len(event.data)))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recorded = append(s.recorded, event)
}

// recording returns all recorded events, and the size of the bodies that arrived during the measurement.
func (s *checkingSink) recording() (events []recordedEvent, measuredBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.recorded), s.measuredBytes.Load()
}

// hasPrompt reports whether data is valid JSON with the newest message. Older messages may be missing.
func (x *exchange) hasPrompt(data []byte) bool {
	return bytes.Contains(data, x.newestMessage) && json.Valid(data)
}

// hasAnswer reports whether data has the whole answer. Of a cancelled answer, any beginning suffices.
func (x *exchange) hasAnswer(data []byte) bool {
	if !x.isStream {
		return bytes.Equal(data, x.body)
	}
	text := answerText(data)
	if x.cancelAfter > 0 {
		return text != "" && strings.HasPrefix(x.answer, text)
	}
	return text == x.answer
}

// answerText returns the text of a chat completion, whether it is merged or in frames.
func answerText(data []byte) string {
	var text strings.Builder
	for frame := range bytes.SplitSeq(data, []byte("\n\n")) {
		var completion struct {
			Choices []struct{ Message, Delta struct{ Content string } }
		}
		// The last frame is [DONE], or may be truncated.
		_ = json.Unmarshal(bytes.TrimPrefix(frame, []byte("data: ")), &completion)
		for _, choice := range completion.Choices {
			text.WriteString(choice.Message.Content + choice.Delta.Content)
		}
	}
	return text.String()
}

// tally counts verdicts.
type tally map[verdict]int

// String returns the logged share with the reasons for the rest, such as "90.0% of 50 (memory 1, size 4)".
func (t tally) String() string {
	var (
		total   int
		reasons []string
	)
	for _, v := range slices.Sorted(maps.Keys(t)) {
		total += t[v]
		if v != verdictLogged && t[v] > 0 {
			reasons = append(reasons, fmt.Sprintf("%s %d", v, t[v]))
		}
	}
	if total == 0 {
		return "-"
	}
	share := fmt.Sprintf("%.1f%% of %d", 100*float64(t[verdictLogged])/float64(total), total)
	if len(reasons) == 0 {
		return share
	}
	return fmt.Sprintf("%s (%s)", share, strings.Join(reasons, ", "))
}

// tallies returns the verdicts on the measured exchanges. With sampling, an exchange counts only if it has an event.
func (s *checkingSink) tallies(isSampled bool) (prompts, answers, cancelledAnswers tally) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prompts, answers, cancelledAnswers = tally{}, tally{}, tally{}
	for _, x := range s.traffic.started() {
		prompt, hasPromptEvent := s.prompts[x.id]
		answer, hasAnswerEvent := s.answers[x.id]
		if isSampled && !hasPromptEvent && !hasAnswerEvent {
			continue
		}
		if x.isPromptMeasured.Load() {
			prompts[cmp.Or(prompt, verdictNoEvent)]++
		}
		switch {
		case !x.isAnswerMeasured.Load():
		case x.cancelAfter > 0:
			cancelledAnswers[cmp.Or(answer, verdictNoEvent)]++
		default:
			answers[cmp.Or(answer, verdictNoEvent)]++
		}
	}
	return prompts, answers, cancelledAnswers
}
