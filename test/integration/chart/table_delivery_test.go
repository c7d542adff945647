/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

const tableTriggerKey = "Trigger /sidenote-table"

// retryPauses returns the pause before each retry of a Trigger's delivery. Knative's Brokers share two formulas,
// delay * n and delay * 2^n, but start n at different values.
func retryPauses(t *testing.T, delivery any, firstN int) []time.Duration {
	t.Helper()
	// Without an explicit policy and delay, the in-memory channel does not pause at all.
	retries, _ := nestedField(delivery, "retry").(float64)
	policy, _ := nestedField(delivery, "backoffPolicy").(string)
	isoDelay, _ := nestedField(delivery, "backoffDelay").(string)
	delay, err := time.ParseDuration(strings.ToLower(strings.TrimPrefix(isoDelay, "PT")))
	if err != nil {
		t.Fatalf("parse backoffDelay of delivery %v: %v", delivery, err)
	}

	var pauses []time.Duration
	for n := firstN; n < firstN+int(retries); n++ {
		switch policy {
		case "linear":
			pauses = append(pauses, delay*time.Duration(n))
		case "exponential":
			pauses = append(pauses, delay<<n)
		default:
			t.Fatalf("got backoffPolicy %q, want linear or exponential", policy)
		}
	}
	return pauses
}

// TestTableTriggerOutlastsRestart verifies that the Trigger retries for long enough even if every attempt fails at
// once, and that an event arrives soon after the table server is back.
func TestTableTriggerOutlastsRestart(t *testing.T) {
	const (
		minTotal = 5 * time.Minute
		// maxTotal is the in-memory channel's timeout for all attempts of an event.
		maxTotal = 15 * time.Minute
		maxPause = 30 * time.Second
	)
	// As of Knative 1.23.
	firstNByBroker := map[string]int{
		// RetryConfigFromDeliverySpec in eventing gets the zero-based attempt from go-retryablehttp.
		"in-memory channel": 0,
		// WebClientCloudEventSender in eventing-kafka-broker passes retryCounter + 1 to computeRetryPolicy.
		"Kafka Broker": 1,
	}
	installations := map[string]objectSet{
		"manifest":                      parseManifests(t, releaseManifests(t, "sample-table-trigger")),
		"chart":                         renderTable(t, ""),
		"chart with a dead letter sink": renderTable(t, "delivery: {deadLetterSink: {uri: 'http://dead-letters'}}"),
	}

	for installation, objects := range installations {
		for broker, firstN := range firstNByBroker {
			t.Run(installation+" on the "+broker, func(t *testing.T) {
				delivery := nestedField(objects[tableTriggerKey], "spec", "delivery")
				var total time.Duration
				for _, pause := range retryPauses(t, delivery, firstN) {
					if pause > maxPause {
						t.Fatalf("got a pause of %s, want at most %s", pause, maxPause)
					}
					total += pause
				}
				if total < minTotal || total >= maxTotal {
					t.Errorf("got retries for %s, want at least %s and less than %s", total, minTotal, maxTotal)
				}
			})
		}
	}
}

// TestTableDeliveryValues verifies the delivery of every Trigger, for two shards in two namespaces.
func TestTableDeliveryValues(t *testing.T) {
	const (
		otherValues  = "namespaces: [team-b, team-c], tables: 2, bucket: 's3://journal', catalog: 'https://catalog.example.com'"
		wantTriggers = 4
		retries      = "retry: 30, backoffPolicy: linear, backoffDelay: PT1S"
		service      = "apiVersion: v1, kind: Service, name: dead-letters"
	)
	tests := map[string]struct {
		delivery string
		want     string
	}{
		"default": {
			delivery: "{}",
			want:     "{" + retries + "}",
		},
		"a day of retries": {
			delivery: "{retry: 400}",
			want:     "{retry: 400, backoffPolicy: linear, backoffDelay: PT1S}",
		},
		"inherited": {
			delivery: "{inheritFromBroker: true}",
			want:     "null",
		},
		"sink URI": {
			delivery: "{deadLetterSink: {uri: 'https://dead-letters.ops', audience: ops}}",
			want:     "{" + retries + ", deadLetterSink: {uri: 'https://dead-letters.ops', audience: ops}}",
		},
		"sink in the release namespace": {
			delivery: "{deadLetterSink: {ref: {" + service + "}, uri: /table}}",
			want:     "{" + retries + ", deadLetterSink: {ref: {" + service + ", namespace: team-a}, uri: /table}}",
		},
		"sink in another namespace": {
			delivery: "{deadLetterSink: {ref: {" + service + ", namespace: ops}}}",
			want:     "{" + retries + ", deadLetterSink: {ref: {" + service + ", namespace: ops}}}",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var want any
			if err := yaml.Unmarshal([]byte(tc.want), &want); err != nil {
				t.Fatal(err)
			}

			triggers := 0
			for key, object := range renderTable(t, fmt.Sprintf("{%s, delivery: %s}", otherValues, tc.delivery)) {
				if object["kind"] != "Trigger" {
					continue
				}
				triggers++
				if diff := cmp.Diff(want, nestedField(object, "spec", "delivery")); diff != "" {
					t.Errorf("%s: spec.delivery (-want, +got): %s", key, diff)
				}
			}
			if triggers != wantTriggers {
				t.Errorf("got %d Triggers, want %d", triggers, wantTriggers)
			}
		})
	}
}

func TestTableChartRejectsInvalidDelivery(t *testing.T) {
	wantErrorByDelivery := map[string]string{
		"{inheritFromBroker: true, deadLetterSink: {uri: 'http://a'}}": "mutually exclusive",
		"{inheritFromBroker: 'false'}":                                 "inheritFromBroker",
		"{deadLetterSink: 'http://a'}":                                 "deadLetterSink",
		"{deadLetterSink: {url: 'http://a'}}":                          "'url'",
		"{deadLetterSink: {uri: dead-letters}}":                        "has no address",
		"{deadLetterSink: {audience: ops}}":                            "has no address",
		"{deadLetterSink: {ref: {apiVersion: v1, name: a}}}":           "'kind'",
		"{inheritFromBroker: true, retry: 400}":                        "mutually exclusive",
		"{retry: 0}":                                                   "retry",
		"{retries: 3}":                                                 "'retries'",
	}
	for delivery, wantError := range wantErrorByDelivery {
		_, err := renderChart(t, "sidenote-table", "team-a", "delivery: "+delivery)
		if err == nil || !strings.Contains(err.Error(), wantError) {
			t.Errorf("delivery %s: got error %v, want one that contains %q", delivery, err, wantError)
		}
	}
}
