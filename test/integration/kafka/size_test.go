//go:build kafka

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kafka

import (
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const sizingGuidePath = "../../../docs/guides/sizing.md"

// defaultMemoryLimitMiB is the limit of an injected sidecar, which the sizing guide's recipe keeps.
const defaultMemoryLimitMiB = 512

// largePayloadRecipe holds the settings that the sizing guide recommends for large payloads.
type largePayloadRecipe struct {
	maxPayloadBytes int
	memoryLimitMiB  int
	kafka           kafkaSettings
}

func readLargePayloadRecipe(t *testing.T) largePayloadRecipe {
	t.Helper()
	page, err := os.ReadFile(sizingGuidePath)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "# Large payloads\n")

	// setting returns the first number that follows the name of a setting and its punctuation.
	setting := func(name string) int {
		match := regexp.MustCompile(regexp.QuoteMeta(name) + `\W+(\d+)`).FindStringSubmatch(section)
		if match == nil {
			t.Fatalf("%s has no value for %s under \"Large payloads\"", sizingGuidePath, name)
		}
		value, err := strconv.Atoi(match[1])
		if err != nil {
			t.Fatalf("%s has an invalid value for %s: %v", sizingGuidePath, name, err)
		}
		return value
	}
	return largePayloadRecipe{
		maxPayloadBytes: setting("maxPayloadBytes"),
		memoryLimitMiB:  defaultMemoryLimitMiB,
		kafka: kafkaSettings{
			Producer: map[string]string{"max.request.size": strconv.Itoa(setting("max.request.size"))},
			Topic:    map[string]string{"max.message.bytes": strconv.Itoa(setting("max.message.bytes"))},
		},
	}
}

// TestLargestPayload sends a body of exactly maxPayloadBytes in both content modes, with the size to which the agent
// shortens a refused body, and with the sizing guide's settings.
func TestLargestPayload(t *testing.T) {
	launch := conformance.NewLocal(t, routeThroughKafka).Launch
	recipes := map[string]largePayloadRecipe{
		"defaults":     {maxPayloadBytes: agentconfig.FallbackPayloadBytes, memoryLimitMiB: 128},
		"sizing guide": readLargePayloadRecipe(t),
	}
	// The value of an attribute decides the content mode in which the agent sends.
	teams := map[string]string{"binary mode": "ads", "structured mode": "東京"}

	for recipeName, recipe := range recipes {
		for mode, team := range teams {
			t.Run(recipeName+"/"+mode, func(t *testing.T) {
				brokerURL, subscriber := createBrokerWithSubscriber(t, recipe.kafka)
				// In a container, the agent uses a quarter of its memory limit for events.
				bufferBytes := recipe.memoryLimitMiB << 20 / 4
				harness := agenttest.NewHarness(t, launch,
					agenttest.WithArgs("--sink="+brokerURL, "--metadata=team="+team),
					agenttest.WithArgs("--buffer-bytes="+strconv.Itoa(bufferBytes)),
					agenttest.WithSettings("maxPayloadBytes: "+strconv.Itoa(recipe.maxPayloadBytes)))

				body := jsonString(recipe.maxPayloadBytes)
				predict(t, harness, body)

				if status := harness.WaitIdle(); lostEvents(status) != 0 {
					t.Fatalf("got lost events %v, want none", status.Events.Lost)
				}
				event := subscriber.WaitForKind("request")
				if string(event.Data()) != body {
					t.Errorf("got %d bytes of data and omitted=%q, want the body of %d bytes",
						len(event.Data()), event.Attribute("omitted"), len(body))
				}
			})
		}
	}
}

// jsonString returns a JSON string of exactly size bytes.
func jsonString(size int) string {
	return `"` + strings.Repeat("x", size-2) + `"`
}

func predict(t *testing.T, harness *agenttest.Harness, body string) {
	t.Helper()
	if status, _ := harness.Post("/v1/models/m:predict", body); status != http.StatusOK {
		t.Fatalf("prediction: got status %d, want 200", status)
	}
}
