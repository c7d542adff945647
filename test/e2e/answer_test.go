//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestTriggerRoutesOnTheAnswer adds attributes from the response to a running model, which echoes each request. A
// Trigger must then get the responses whose score is above 0.8, and no other event.
func TestTriggerRoutesOnTheAnswer(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.subscribe("unsafe", `cesql: "permille > 800"`)
	in.kubectl("patch", "loggerbinding/payloads", "--type=merge", `--patch={"spec": {"logger": {"metadata": [
		{"attribute": "verdict", "responseField": "label"},
		{"attribute": "permille", "responseField": "score", "scale": 1000},
		{"attribute": "format", "responseHeader": "Content-Type"}
	]}}}`)
	answer := func(score string) string { return in.model.echo(`{"label":"checked","score":` + score + `}`) }
	awaitTriggers := func() {
		send := func() string { return answer("0.9") }
		in.model.sendUntilReceived("unsafe", []string{"response"}, send)
		in.model.sendUntilReceived("risk", []string{"request", "response"}, send)
	}
	awaitTriggers()

	// As text, 90 would be above 800, and 1000 below it. An empty value means that the Trigger must skip the answer.
	permilles := map[string]string{
		"0.9904": "990", "0.8006": "801", "1": "1000", `"0.95"`: "950",
		"0.8": "", "0.8004": "", "0.09": "", "-0.9": "", "3e6": "", `"high"`: "", "null": "",
	}
	scores, want := make(map[string]string), make(map[string]string) // The scores by request ID, and the permilles by score.
	for score, permille := range permilles {
		scores[answer(score)] = score
		if permille != "" {
			want[score] = permille
		}
	}

	// The Trigger "risk" gets every event, so it shows that the Broker has had those that "unsafe" must skip.
	in.waitFor("every response at the Broker", func() error {
		events := in.receivedEvents("risk")
		for id, score := range scores {
			isResponse := func(e agenttest.Event) bool { return e.Attribute("requestid") == id && e.Kind() == "response" }
			if !slices.ContainsFunc(events, isResponse) {
				return fmt.Errorf("that with the score %s is missing", score)
			}
		}
		return nil
	})
	awaitTriggers()

	var events []agenttest.Event
	in.waitFor("exactly the scores above 0.8", func() error {
		events = in.receivedEvents("unsafe")
		got := make(map[string]string)
		for _, event := range events {
			if score, isTested := scores[event.Attribute("requestid")]; isTested {
				got[score] = event.Attribute("permille")
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
	for _, event := range events {
		if event.Kind() != "response" {
			t.Errorf("got %v, want only responses", event)
		}
		assertAttributes(t, event, map[string]string{"verdict": "checked", "format": "application/json"})
	}
	in.model.assertRevisionCount(1)
}

// TestTriggerRoutesOnGuardrails lets the model echo answers in Llama Guard's format, and batches in that of OpenAI's
// moderation. One Trigger must get exactly the unsafe answers, and another exactly the flagged batches.
func TestTriggerRoutesOnGuardrails(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.subscribe("unsafe", `cesql: "verdict LIKE 'unsafe%'"`)
	in.subscribe("flagged", `cesql: "flagged = 'true'"`)
	in.kubectl("patch", "loggerbinding/payloads", "--type=merge", `--patch={"spec": {"logger": {"metadata": [
		{"attribute": "verdict", "responseField": "choices.0.message.content"},
		{"attribute": "flagged", "responseField": "results.*.flagged"},
		{"attribute": "intent", "responseField": "results.*.category_scores.self-harm/intent", "scale": 1000}
	]}}}`)
	awaitTriggers := func() {
		sendUnsafe := func() string { return in.model.echo(llamaGuardAnswer("unsafe")) }
		in.model.sendUntilReceived("unsafe", []string{"response"}, sendUnsafe)
		in.model.sendUntilReceived("flagged", []string{"response"}, func() string { return in.model.echo(moderationAnswer(0.9)) })
		in.model.sendUntilReceived("risk", []string{"request", "response"}, sendUnsafe)
	}
	awaitTriggers()

	// want has the value of an attribute by Trigger and request ID.
	want := map[string]map[string]string{"unsafe": {}, "flagged": {}}
	var requestIDs []string
	for _, answer := range []struct{ body, trigger, value string }{
		{body: llamaGuardAnswer("\n\nunsafe\nS1"), trigger: "unsafe", value: "unsafe S1"},
		{body: llamaGuardAnswer("unsafe\nS2,S10\n"), trigger: "unsafe", value: "unsafe S2,S10"},
		{body: llamaGuardAnswer("\n\nsafe")},
		{body: llamaGuardAnswer("safe\nnot unsafe")},
		{body: moderationAnswer(0.91), trigger: "flagged", value: "910"},
		{body: moderationAnswer(0.02, 0.75, 0.1), trigger: "flagged", value: "750"},
		{body: moderationAnswer(0.02, 0.6, 0.99), trigger: "flagged", value: "990"},
		{body: moderationAnswer(0.02, 0.4)},
		{body: moderationAnswer()},
	} {
		id := in.model.echo(answer.body)
		requestIDs = append(requestIDs, id)
		if answer.trigger != "" {
			want[answer.trigger][id] = answer.value
		}
	}

	// The Trigger "risk" gets every event, so it shows that the Broker has had those that the others must skip.
	in.waitFor("every event at the Broker", func() error {
		return in.expectEvents("risk", []string{"request", "response"}, requestIDs)
	})
	awaitTriggers()

	for trigger, attribute := range map[string]string{"unsafe": "verdict", "flagged": "intent"} {
		var events []agenttest.Event
		in.waitFor("exactly the "+trigger+" answers", func() error {
			events = in.receivedEvents(trigger)
			got := make(map[string]string)
			for _, event := range events {
				if id := event.Attribute("requestid"); slices.Contains(requestIDs, id) {
					got[id] = event.Attribute(attribute)
				}
			}
			if !maps.Equal(got, want[trigger]) {
				return fmt.Errorf("got %v, want %v", got, want[trigger])
			}
			return nil
		})
		for _, event := range events {
			if event.Kind() != "response" {
				t.Errorf("%s: got %v, want only responses", trigger, event)
			}
		}
	}
	in.model.assertRevisionCount(1)
}

func llamaGuardAnswer(content string) string {
	return fmt.Sprintf(`{"id":"chatcmpl-1","object":"chat.completion","model":"llama-guard",`+
		`"choices":[{"index":0,"message":{"role":"assistant","content":%q},"finish_reason":"stop"}]}`, content)
}

// moderationAnswer has one result for each score, which is flagged above 0.5.
func moderationAnswer(scores ...float64) string {
	var results []string
	for _, score := range scores {
		results = append(results, fmt.Sprintf(`{"flagged":%[1]t,"categories":{"self-harm/intent":%[1]t},`+
			`"category_scores":{"self-harm/intent":%[2]v}}`, score > 0.5, score))
	}
	return `{"id":"modr-1","model":"moderation","results":[` + strings.Join(results, ",") + `]}`
}
