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
