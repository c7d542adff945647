/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// endedMonth is the time of the rows that get flushed. The fixtures have it too.
var endedMonth = time.Date(2026, time.October, 10, 12, 0, 0, 0, time.UTC)

// recently is the same for all tables of a test program.
var recently = time.Now().UTC().Truncate(time.Second).Add(-20 * time.Minute)

// garayWord has letters of Unicode 16, which an index of Unicode 15 does not take for letters.
const garayWord = "\U00010D70\U00010D71\U00010D72\U00010D73\U00010D74"

// exchange is a chat completion, unless its fields say otherwise. Sidecar 3 logs the numbers 301 to 399.
type exchange struct {
	number int
	start  time.Time
	// kinds are the events to send. The default is the request and the response.
	kinds             []string
	request, response string
	// attributes are names and values.
	attributes []string
}

func message(role, content string) string {
	return fmt.Sprintf(`{"role": %q, "content": %q}`, role, content)
}

func chat(messages ...string) string {
	return `{"model": "m", "messages": [` + strings.Join(messages, ", ") + `]}`
}

func question(number int) string {
	return message("user", fmt.Sprintf("Where is parcel %d?", number))
}

func answer(number int) string {
	return message("assistant", fmt.Sprintf("Parcel %d is on its way.", number))
}

func eventHeader(kind, id string, at time.Time, attributes ...string) http.Header {
	header := http.Header{"Content-Type": {"application/json"}}
	context := []string{
		"specversion", "1.0", "id", id, "source", "shop", "type", "io.kubeflow.serving.inference." + kind,
		"time", at.Format(time.RFC3339),
	}
	for pair := range slices.Chunk(append(context, attributes...), 2) {
		header.Set("Ce-"+pair[0], pair[1])
	}
	return header
}

func (x exchange) event(kind string) (http.Header, []byte) {
	id, team, sequence := fmt.Sprint("order-", x.number), "shop", 2*(x.number%100)
	if x.number%5 == 0 {
		team = "risk"
	}
	var body string
	attributes := []string{"statuscode", "200", "durationms", "40"}
	switch {
	case kind == "request":
		sequence--
		body, attributes = x.request, []string{"httpmethod", "POST", "genairequestmodel", "m"}
		if body == "" {
			body = chat(question(x.number))
		}
	case kind == "failure":
		body = `{"error": {"type": "overloaded", "message": "Try later"}}`
		attributes = append(attributes, "statuscode", "503")
	case x.response != "":
		body = x.response
	default:
		body = fmt.Sprintf(`{"id": "chatcmpl-0000000000%d", "object": "chat.completion", "model": "m",
			"choices": [{"index": 0, "message": %s, "finish_reason": "stop"}]}`, x.number, answer(x.number))
		attributes = append(attributes,
			"genaiinputtokens", "100", "genaioutputtokens", "10", "genairesponsemodel", "m", "genaifinishreasons", "stop")
	}
	if slices.Contains(x.attributes, "omitted") {
		body = ""
	}
	attributes = append(attributes,
		"subject", "/v1/chat/completions", "correlationid", id, "namespace", "team-a", "inferenceservicename", "shop",
		"agentinstance", fmt.Sprint("sidecar-", x.number/100), "agentsequence", fmt.Sprintf("%012d", sequence),
		"team", team, "userid", fmt.Sprint("user-", x.number%100), "feature", "chat")
	at := x.start.Add(time.Duration(x.number) * time.Second)
	return eventHeader(kind, id+"-"+kind, at, append(attributes, x.attributes...)...), []byte(body)
}

func (s *server) send(exchanges ...exchange) {
	s.t.Helper()
	for _, x := range exchanges {
		if x.kinds == nil {
			x.kinds = []string{"request", "response"}
		}
		for _, kind := range x.kinds {
			s.post(x.event(kind))
		}
	}
}

// score sends a score. value holds JSON members.
func (s *server) score(number int, at time.Time, name, value string) {
	s.t.Helper()
	body := fmt.Appendf(nil, `{"exchange": "order-%d", "name": %q, "id": "reviewer", "time": %q, %s}`,
		number, name, at.Format(time.RFC3339), value)
	s.post(eventHeader("score", fmt.Sprint("score-", number, "-", name), at), body)
}

var erasedRequest = chat(message("user", "Erase me, said Wilhelmina."))

// sidecarTraffic returns the exchanges of one sidecar. It lacks the numbers 11, and 13 to 15. The fixtures hold this
// traffic and that of sendSettled, so new cases belong in sendUnsettled.
func sidecarTraffic(sidecar int, start time.Time) []exchange {
	base := 100 * sidecar
	exchanges := []exchange{
		{number: 4, kinds: []string{"request", "failure"}},
		{number: 5, attributes: []string{"sampledrate", "10"}},
		{number: 6, request: chat(message("user", "Write to ann@example.com about the kettle."))},
		{number: 7, attributes: []string{"omitted", "size", "bodybytes", "5000000"}},
		{
			number: 8, request: `{"instances": [[1, 2], [3, 4]]}`, response: `{"predictions": [0.8, 0.2]}`,
			attributes: []string{"subject", "/v1/models/fraud:predict", "inferenceservicename", "fraud", "source", "fraud"},
		},
		{number: 9, attributes: []string{"urlquery", "api-version=1", "urlquerypartial", "true"}},
		{number: 10, request: erasedRequest},
		{number: 12},
		{number: 16, kinds: []string{"response"}, attributes: []string{"unpaired", "true"}},
		{
			number: 17, request: `{"model": " ", "messages": []}`, response: "{}",
			attributes: []string{"encodedattributes", "genairequestmodel=%20&feature=%20"},
		},
		{number: 18, request: chat(message("user", "What does "+garayWord+" mean?"))},
	}
	// The first three are the turns of one conversation.
	var history []string
	for turn := 1; turn <= 3; turn++ {
		history = append(history, question(base+turn))
		x := exchange{number: turn, request: chat(history...), attributes: []string{"userid", "user-1"}}
		exchanges = slices.Insert(exchanges, turn-1, x)
		history = append(history, answer(base+turn))
	}
	for i := range exchanges {
		exchanges[i].number += base
		exchanges[i].start = start
	}
	return exchanges
}

// sendSettled leaves rows and scores in the head, and erases a row of a file. Nothing of that changes with age.
func (s *server) sendSettled(at time.Time) {
	s.t.Helper()
	s.score(101, at, "helpful", `"value": 0.25, "explanation": "It gives no date."`)
	s.score(205, at, "tone", `"label": "rude"`)
	s.awaitWaitingScores(0)
	s.cli("erase", "--yes", "id=order-110")

	s.send(sidecarTraffic(4, at)...)
	s.score(402, at, "helpful", `"value": 1`)
	s.score(409, at, "helpful", `"value": 0.5`) // It outlasts the erasures of takeOver.
	s.awaitScore("402")
	s.awaitScore("409")
	s.awaitWaitingScores(0)
}

// sendUnsettled leaves halves of exchanges, and a score without its exchange. They expire, so no fixture has them.
func (s *server) sendUnsettled() {
	s.t.Helper()
	s.send(
		exchange{number: 413, start: recently, kinds: []string{"request"}},
		exchange{number: 414, start: recently, kinds: []string{"response"}, attributes: []string{"sampledrate", "4"}},
	)
	s.score(415, recently, "helpful", `"value": 0`)
	s.awaitWaitingScores(1)
}

// resume sends what sendUnsettled has left open, and repeats a recent row, a flushed row and the erased row.
func (s *server) resume() {
	s.t.Helper()
	s.send(
		exchange{number: 413, start: recently, kinds: []string{"response"}},
		exchange{number: 414, start: recently, kinds: []string{"request"}},
		exchange{number: 415, start: recently},
		exchange{number: 412, start: recently},
		exchange{number: 212, start: endedMonth},
		exchange{number: 110, start: endedMonth, request: erasedRequest},
	)
	s.awaitScore("415")
}

func (s *server) awaitScore(number string) {
	s.t.Helper()
	s.await("exchange "+number+" had its score", func() bool {
		return slices.Contains(strings.Fields(s.find("score.helpful>=0")), number)
	})
}
