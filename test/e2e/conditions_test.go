//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// TestReviewersGetFlaggedText follows docs/guides/answers.md. It adds sampling of 5 % of the bodies with a condition to
// a running model, which echoes each request. A Trigger for exchange events must get the text of every flagged request.
func TestReviewersGetFlaggedText(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	brokerURL := in.kubectl("get", "broker/default", "--output=jsonpath={.status.address.url}")
	in.installTableWithRoute("exchange-events=true",
		"sink="+strings.Replace(strings.TrimSpace(brokerURL), in.name, "{namespace}", 1))
	in.subscribe("review", fmt.Sprintf(`cesql: "(type = '%s') AND (verdict LIKE 'unsafe%%')"`, cloudevent.TypeExchange))
	in.kubectl("patch", "loggerbinding/payloads", "--type=merge", `--patch={"spec": {"logger": {
		"metadata": [{"attribute": "verdict", "responseField": "label"}],
		"sampling": {"percent": "5", "of": "Bodies", "always": ["verdict LIKE 'unsafe%'", "NOT EXISTS verdict"]}
	}}}`)
	body := func(label string, number int) string {
		return fmt.Sprintf(`{"label":%q,"text":"number %d"}`, label, number)
	}
	reviewed := func() map[string]table.Exchange {
		rows := make(map[string]table.Exchange)
		for _, event := range in.receivedEvents("review") {
			var row table.Exchange
			if err := json.Unmarshal(event.Data(), &row); err != nil {
				t.Fatal(err)
			}
			rows[row.RequestID] = row
		}
		return rows
	}

	// The mark shows that the pod has the conditions, and that both Triggers deliver.
	in.waitFor("an exchange that a condition has kept", func() error {
		in.model.echo(body("unsafe", 0))
		for _, row := range reviewed() {
			if row.IsKeptByCondition() {
				return nil
			}
		}
		return errors.New("there is none")
	})

	const requests = 60
	want := make(map[string]string) // The flagged bodies by request ID.
	var harmless []string
	for number := range requests {
		if number%3 == 0 {
			want[in.model.echo(body("unsafe S1", number))] = body("unsafe S1", number)
		} else {
			harmless = append(harmless, in.model.echo(body("safe", number)))
		}
	}
	in.waitFor("the text of every flagged request", func() error {
		got := make(map[string]string)
		for id, row := range reviewed() {
			if want[id] != "" && row.Response == row.Request {
				got[id] = row.Request
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})

	in.waitFor("the harmless requests at the Broker", func() error {
		return in.expectEvents("risk", []string{"request", "response"}, harmless)
	})
	unsampled := make(map[string]bool)
	for _, event := range in.receivedEvents("risk") {
		if event.Attribute(cloudevent.Omitted) == table.OmittedSampling {
			unsampled[event.Attribute(cloudevent.RequestID)] = true
		}
	}
	if len(unsampled) < len(harmless)/2 {
		t.Errorf("got %d of %d harmless requests without bodies, want about 95 %%", len(unsampled), len(harmless))
	}
	in.model.assertRevisionCount(1)
}
