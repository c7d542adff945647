//go:build kafka

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kafka

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The tests in this file send hand-written events, without the agent. They show that the relay has the behaviors that
// were observed in Knative's Kafka Broker, so that the other tests do not pass merely because it is more forgiving.

const (
	// fragileJSON changes if it is parsed and written again.
	fragileJSON = `{"a": 1.10, "b": 0.1234567890123456789012345, "c": 1e400, "d": 1, "d": 2}`

	// maxBase64Bytes is the largest body that fits in data_base64, because Jackson limits a string to 20 million
	// characters.
	maxBase64Bytes = 15_000_000
)

// message is a CloudEvent as an HTTP request.
type message struct {
	header http.Header
	body   string
}

func binaryEvent(team, data string) message {
	header := http.Header{
		"Ce-Specversion": {"1.0"},
		"Ce-Id":          {"1"},
		"Ce-Source":      {"test"},
		"Ce-Type":        {"test"},
		"Ce-Team":        {team},
		"Content-Type":   {"application/json"},
	}
	return message{header: header, body: data}
}

// structuredEvent returns an event whose last JSON field is dataField, such as `"data":1`.
func structuredEvent(team, dataField string) message {
	const format = `{"specversion":"1.0","id":"1","source":"test","type":"test","team":%q,` +
		`"datacontenttype":"application/json",%s}`
	return message{
		header: http.Header{"Content-Type": {"application/cloudevents+json"}},
		body:   fmt.Sprintf(format, team, dataField),
	}
}

func base64Event(team, data string) message {
	return structuredEvent(team, `"data_base64":"`+base64.StdEncoding.EncodeToString([]byte(data))+`"`)
}

// send posts the event and checks the status code.
func (m message) send(t *testing.T, brokerURL string, wantStatus int) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, brokerURL, strings.NewReader(m.body))
	if err != nil {
		t.Fatal("failed to create request:", err)
	}
	req.Header = m.header

	resp, err := agenttest.HTTP1Client(t).Do(req)
	if err != nil {
		t.Fatal("request failed:", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != wantStatus {
		t.Fatalf("got status %d, want %d", resp.StatusCode, wantStatus)
	}
}

func TestRelayDelivers(t *testing.T) {
	tests := []struct {
		name     string
		event    message
		wantTeam string
		wantData string
	}{
		{
			name:     "binary mode is unchanged",
			event:    binaryEvent(`ai "platform" %20`, fragileJSON),
			wantTeam: `ai "platform" %20`,
			wantData: fragileJSON,
		},
		{name: "no data", event: binaryEvent("ads", ""), wantTeam: "ads"},
		{
			name:     "data_base64 is unchanged",
			event:    base64Event("ads", fragileJSON),
			wantTeam: "ads",
			wantData: fragileJSON,
		},
		{
			name:     "JSON data is rewritten",
			event:    structuredEvent("ads", `"data":`+fragileJSON),
			wantTeam: "ads",
			wantData: `{"a":1.1,"b":0.12345678901234568,"c":"Infinity","d":2}`,
		},
		{
			name:     "Latin-1 is not sent as UTF-8",
			event:    base64Event("Zürich", "1"),
			wantTeam: "Z\xfcrich",
			wantData: "1",
		},
		{name: "other characters are lost", event: base64Event("東京", "1"), wantTeam: "??", wantData: "1"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			brokerURL, subscriber := createBrokerWithSubscriber(t, kafkaSettings{})
			test.event.send(t, brokerURL, http.StatusAccepted)

			event := subscriber.WaitForEvents(1)[0]
			if event.Structured {
				t.Error("got structured mode, want binary mode")
			}
			if got := event.Attribute("team"); got != test.wantTeam {
				t.Errorf("team: got %q, want %q", got, test.wantTeam)
			}
			if got := string(event.Data()); got != test.wantData {
				t.Errorf("data: got %s, want %s", got, test.wantData)
			}
		})
	}
}

func TestRelayFiltersOnRealValue(t *testing.T) {
	tokyo := agenttest.NewSink(t)
	osaka := agenttest.NewSink(t)
	brokerURL := createBroker(t, kafkaSettings{},
		trigger{Filter: conformance.Filter{"team": "東京"}, Subscriber: tokyo.URL},
		trigger{Filter: conformance.Filter{"team": "大阪"}, Subscriber: osaka.URL})

	base64Event("東京", `"tokyo"`).send(t, brokerURL, http.StatusAccepted)
	base64Event("大阪", `"osaka"`).send(t, brokerURL, http.StatusAccepted)

	for want, subscriber := range map[string]*agenttest.Sink{`"osaka"`: osaka, `"tokyo"`: tokyo} {
		events := subscriber.WaitForEvents(1)
		if len(events) != 1 || string(events[0].Data()) != want {
			t.Errorf("got events %v, want one with the data %s", events, want)
		}
	}
}

func TestRelayRejects(t *testing.T) {
	recipe := readLargePayloadRecipe(t)
	twoMiB := strings.Repeat("1", 2<<20)

	tests := []struct {
		name       string
		settings   kafkaSettings
		event      message
		wantStatus int
	}{
		{name: "not an event", event: message{header: http.Header{}, body: "{}"}, wantStatus: http.StatusBadRequest},
		{
			name:       "valid JSON data with a long number",
			event:      structuredEvent("ads", `"data":`+strings.Repeat("1", 1001)),
			wantStatus: http.StatusBadRequest,
		},
		{
			name:       "above the default limits",
			event:      binaryEvent("ads", twoMiB),
			wantStatus: http.StatusServiceUnavailable,
		},
		{
			name:       "only the producer's limit is raised",
			settings:   kafkaSettings{Producer: recipe.kafka.Producer},
			event:      binaryEvent("ads", twoMiB),
			wantStatus: http.StatusServiceUnavailable,
		},
		{
			name:       "only the topic's limit is raised",
			settings:   kafkaSettings{Topic: recipe.kafka.Topic},
			event:      binaryEvent("ads", twoMiB),
			wantStatus: http.StatusServiceUnavailable,
		},
		{
			name:       "data_base64 above the JSON parser's limit",
			settings:   recipe.kafka,
			event:      base64Event("ads", strings.Repeat("1", maxBase64Bytes+1)),
			wantStatus: http.StatusBadRequest,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			brokerURL, _ := createBrokerWithSubscriber(t, test.settings)
			test.event.send(t, brokerURL, test.wantStatus)
		})
	}
}
