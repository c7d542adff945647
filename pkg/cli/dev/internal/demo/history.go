/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	// canaryAge is how long ago the canary rollout began. driftAge is how long ago the fraud model's distance feature
	// became 0. It exceeds a day, so that the drift covers all of today in any time zone.
	canaryAge = 3 * day
	driftAge  = 26 * time.Hour

	canaryRevision    = "finder-00002"
	canaryShare       = 0.4
	canaryFailureRate = 0.15
	canarySlowdown    = 2

	// gatewayAge is the age of the request that both the gateway and its model log. It exceeds a week, so that
	// reports of the last 24 hours and the last 7 days have a total.
	gatewayAge  = week + time.Hour
	gatewayTime = 40 * time.Millisecond

	toolTime  = 400 * time.Millisecond
	pauseTime = 75 * time.Second

	// chatAge is the age of the chat with follow-up questions. It is recent, so that the web UI's first page shows it.
	chatAge = 9 * time.Minute
	// stopAge is the age of the answer that a user cancelled, which has no token counts. It exceeds a day, so that the
	// token totals of the last 24 hours are complete.
	stopAge = 2*day - time.Minute
)

var errOverloaded = errors.New("the model is overloaded")

// History is what sidecars and users would have sent in a week.
type History struct {
	Events []*cloudevents.Event
	Scores []table.Score
}

// recorder stands in for the sidecars, which cannot log a request in the past.
type recorder struct {
	History
	models     http.Handler
	random     *rand.Rand
	clock, end time.Time
	// These fields identify the exchange that was recorded last.
	service       Service
	revision      string
	correlationID string
}

// NewHistory returns the week before now. Its questions and answers are the same on each call.
func NewHistory(ctx context.Context, now time.Time) (History, error) {
	const (
		// refundAge is the age of the chat with the wrong refund. It is low, so that the web UI's first page shows it.
		refundAge       = time.Minute
		helpfulShare    = 0.9
		nightlyBatches  = 4
		nightlyPayments = 100
	)

	r := &recorder{models: newModelServer(shopmodel.Server{}), random: rand.New(rand.NewPCG(1, 0)), end: now}
	clients := shop{post: r.post, random: r.random}
	for number, age := 0, refundAge; age < week; number++ {
		age += time.Duration(r.random.ExpFloat64() * float64(visitInterval))
		r.clock = now.Add(-age)
		clients.lacksDistance = age < driftAge
		if err := clients.visit(ctx, number); err != nil && !errors.Is(err, errOverloaded) {
			return History{}, err
		}
		switch {
		case r.service != assistant:
		case r.random.Float64() < helpfulShare:
			r.score(1, "")
		default:
			r.score(0, "I wanted to talk to a person.")
		}
	}

	r.clock = now.Add(-gatewayAge)
	if err := clients.chat(ctx, copywriter, "Advertise: kettle of the week", nil); err != nil {
		return History{}, err
	}
	r.addGatewayHop()

	r.clock = now.Add(-refundAge)
	clients.user = "42"
	if err := clients.refund(ctx, kettle, 1042); err != nil {
		return History{}, err
	}
	r.score(0, "I paid 49.90, and got a hundred times as much. Did you take cents for euros?")

	// Add a batch job at each midnight, so that the drift check finds enough rows at any time of day.
	for daysAgo := range int(week/day) + 1 {
		r.clock = latestMidnight(now).AddDate(0, 0, -daysAgo)
		clients.lacksDistance = now.Sub(r.clock) < driftAge
		for range nightlyBatches {
			if err := clients.checkPayments(ctx, nightlyPayments); err != nil {
				return History{}, err
			}
		}
	}

	r.clock = now.Add(-chatAge)
	clients.user = "7"
	clients.pause = func() { r.clock = r.clock.Add(pauseTime) }
	if err := clients.refund(ctx, products[0], 1007, "When will I get the money?", "Is there no faster way?"); err != nil {
		return History{}, err
	}
	r.clock = now.Add(-stopAge)
	r.addStoppedAnswer()

	r.numberEvents()
	return r.History, nil
}

// latestMidnight returns the later of local and UTC midnight, which is "today" for both the CLI and the table server.
func latestMidnight(now time.Time) time.Time {
	local := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location())
	return slices.MaxFunc([]time.Time{local, now.UTC().Truncate(day)}, time.Time.Compare)
}

// responseBuffer is an [http.ResponseWriter] that discards the header.
type responseBuffer struct {
	bytes.Buffer
	status int
}

func (*responseBuffer) Header() http.Header {
	return http.Header{}
}

func (b *responseBuffer) WriteHeader(status int) {
	b.status = status
}

// post calls a model, records the two events, and advances the clock.
func (r *recorder) post(ctx context.Context, service Service, path string, body []byte) ([]byte, error) {
	r.beginExchange(service)
	slowdown := 0.8 + 0.25*r.random.ExpFloat64()
	var failureRate float64
	switch age := r.end.Sub(r.clock); {
	case service == finder && age < canaryAge && r.random.Float64() < canaryShare:
		r.revision = canaryRevision
		slowdown *= canarySlowdown
		failureRate = canaryFailureRate
	case service == copywriter && age < outageAge:
		failureRate = outageFailureRate
	}

	request := r.addEvent("request", path, body)
	request.SetExtension(cloudevent.HTTPMethod, http.MethodPost)
	if service != fraud {
		request.SetExtension(cloudevent.GenAIRequestModel, service.model)
	}
	if r.random.Float64() < failureRate {
		r.addOutcome("failure", path, []byte(overloadedBody), http.StatusServiceUnavailable, wordTime)
		return nil, errOverloaded
	}

	call, err := http.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create a request to %s: %w", service.Name, err)
	}
	served := &responseBuffer{status: http.StatusOK}
	r.models.ServeHTTP(served, call)
	answer := served.Bytes()
	if service == fraud {
		r.addOutcome("response", path, answer, served.status, time.Millisecond)
		return answer, nil
	}

	var completion struct {
		Usage   map[string]int
		Choices [1]struct {
			FinishReason string `json:"finish_reason"`
		}
	}
	if err := json.Unmarshal(answer, &completion); err != nil {
		return nil, fmt.Errorf("decode the response of %s: %w", service.Name, err)
	}
	outputTokens := completion.Usage["completion_tokens"]
	latency := time.Duration(slowdown * float64(shopmodel.PromptWords+outputTokens) * float64(wordTime))
	response := r.addOutcome("response", path, answer, served.status, latency)
	response.SetExtension(cloudevent.GenAIResponseModel, service.model)
	response.SetExtension(cloudevent.GenAIInputTokens, strconv.Itoa(completion.Usage["prompt_tokens"]))
	response.SetExtension(cloudevent.GenAIOutputTokens, strconv.Itoa(outputTokens))
	response.SetExtension(cloudevent.GenAIFinishReasons, completion.Choices[0].FinishReason)
	r.clock = r.clock.Add(toolTime)
	return answer, nil
}

func (r *recorder) beginExchange(service Service) {
	r.service = service
	r.revision = service.Revision()
	r.correlationID = fmt.Sprintf("demo-%04x", len(r.Events)/2)
}

// addGatewayHop records the latest exchange a second time, as logged by a gateway in front of the model. Both copies
// have the same ID in their response body, which lets the table link them.
func (r *recorder) addGatewayHop() {
	request, response := r.Events[len(r.Events)-2], r.Events[len(r.Events)-1]
	r.beginExchange(gateway)
	r.clock = request.Time().Add(-gatewayTime)
	r.addEvent("request", request.Subject(), request.Data()).SetExtension(cloudevent.HTTPMethod, http.MethodPost)
	outer := r.addOutcome("response", request.Subject(), response.Data(), http.StatusOK, response.Time().Sub(r.clock))
	for _, name := range []string{
		cloudevent.GenAIResponseModel, cloudevent.GenAIInputTokens, cloudevent.GenAIOutputTokens,
	} {
		outer.SetExtension(name, response.Extensions()[name])
	}
}

// addStoppedAnswer records a streamed answer that the user cancelled midway. Its body is a single JSON message, because
// a sidecar merges the chunks of a stream.
func (r *recorder) addStoppedAnswer() {
	const (
		question = `{"model":%q,"user":"23","stream":true,"messages":[{"role":"user","content":"Advertise: pink vase"}]}`
		answer   = `{"choices":[{"index":0,"message":{"role":"assistant","content":"Meet the pink vase: made to"}}]}`
		latency  = (shopmodel.PromptWords + 6) * wordTime
	)

	r.beginExchange(copywriter)
	request := r.addEvent("request", chatPath, fmt.Appendf(nil, question, copywriter.model))
	request.SetExtension(cloudevent.HTTPMethod, http.MethodPost)
	request.SetExtension(cloudevent.GenAIRequestModel, copywriter.model)
	failure := r.addOutcome("failure", chatPath, []byte(answer), http.StatusOK, latency)
	failure.SetExtension(cloudevent.EndedBy, cloudevent.EndedByClient)
	failure.SetExtension(cloudevent.Cancelled, cloudevent.DuringOutput)
}

func (r *recorder) addOutcome(kind, path string, body []byte, status int, latency time.Duration) *cloudevents.Event {
	r.clock = r.clock.Add(latency)
	event := r.addEvent(kind, path, body)
	event.SetExtension(cloudevent.StatusCode, strconv.Itoa(status))
	event.SetExtension(cloudevent.DurationMS, strconv.FormatInt(latency.Milliseconds(), 10))
	return event
}

func (r *recorder) addEvent(kind, path string, body []byte) *cloudevents.Event {
	event := new(cloudevents.New())
	event.SetID(r.correlationID + "-" + kind)
	event.SetType(cloudevent.TypePrefix + kind)
	event.SetSource(r.service.Name)
	event.SetSubject(path)
	event.SetTime(r.clock)
	event.SetDataContentType(cloudevents.ApplicationJSON)
	event.DataEncoded = body
	event.SetExtension(cloudevent.CorrelationID, r.correlationID)
	event.SetExtension(cloudevent.Namespace, Namespace)
	event.SetExtension(cloudevent.InferenceServiceName, r.service.Name)
	event.SetExtension(cloudevent.Component, Component)
	event.SetExtension(cloudevent.Revision, r.revision)
	event.SetExtension(cloudevent.AgentInstance, r.revision)
	if r.service != fraud {
		event.SetExtension(cloudevent.GenAIOperation, "chat")
	}
	for name, value := range r.service.Metadata() {
		event.SetExtension(name, value)
	}
	r.Events = append(r.Events, event)
	return event
}

// score records a customer's vote on the latest exchange.
func (r *recorder) score(value float64, explanation string) {
	r.Scores = append(r.Scores, table.Score{
		Exchange:    r.correlationID,
		ID:          "customer",
		Name:        "helpful",
		Value:       &value,
		Explanation: explanation,
		Source:      table.ScoreSourceHuman,
		Time:        r.clock,
	})
}

// numberEvents sorts the events, and ends each sidecar's sequence with a final report. Without that report, the table
// would warn that the sidecar has gone silent.
func (r *recorder) numberEvents() {
	slices.SortStableFunc(r.Events, func(a, b *cloudevents.Event) int { return a.Time().Compare(b.Time()) })
	bySidecar := make(map[any][]*cloudevents.Event)
	for _, event := range r.Events {
		sidecar := event.Extensions()[cloudevent.AgentInstance]
		bySidecar[sidecar] = append(bySidecar[sidecar], event)
	}
	for _, events := range bySidecar {
		report := new(events[0].Clone())
		report.SetType(cloudevent.TypePrefix + "report")
		report.SetTime(r.end)
		report.DataEncoded = []byte(`{"final":true}`)
		r.Events = append(r.Events, report)
		for i, event := range append(events, report) {
			event.SetExtension(cloudevent.AgentSequence, strconv.Itoa(i+1))
		}
	}
}
