/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package triggerfilter_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"go.uber.org/zap"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/eventing/pkg/eventfilter"
	"knative.dev/eventing/pkg/eventfilter/subscriptionsapi"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
)

// newResponseEvent returns a response event as the agent sends it.
func newResponseEvent() *cloudevents.Event {
	event := cloudevents.New()
	event.SetType("io.kubeflow.serving.inference.response")
	event.SetSource("m-predictor-default")
	event.SetID("c-response")
	event.SetSubject("/v1/models/m:predict")
	event.SetTime(time.Date(2026, 11, 25, 10, 0, 0, 120_000_000, time.UTC))
	event.SetDataContentType("application/json; charset=utf-8")
	event.SetExtension("team", "risk")
	event.SetExtension("owner", `Zoë "Z"`)
	event.SetExtension("statuscode", 200)
	event.SetExtension("durationms", 12)
	return &event
}

// matchesInEventing evaluates a filter with Eventing's implementation. A panic counts as no match, because the event is
// not delivered then.
func matchesInEventing(t *testing.T, filterJSON string, event *cloudevents.Event) (matches bool) {
	t.Helper()

	// Encode and decode the event, as happens between the Broker's ingress and its filter.
	request, err := http.NewRequest(http.MethodPost, "http://broker", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := cehttp.WriteRequest(binding.WithForceBinary(t.Context()), binding.ToMessage(event), request); err != nil {
		t.Fatal(err)
	}
	decodedEvent, err := cehttp.NewEventFromHTTPRequest(request)
	if err != nil {
		t.Fatal(err)
	}

	var spec eventingv1.SubscriptionsAPIFilter
	if err := json.Unmarshal([]byte(filterJSON), &spec); err != nil {
		t.Fatal(err)
	}

	// Eventing's "all" and "any" reorder their operands in background goroutines, which Cleanup must not race with.
	// synctest.Wait waits for those goroutines.
	synctest.Test(t, func(t *testing.T) {
		specs := []eventingv1.SubscriptionsAPIFilter{spec}
		eventingFilter := subscriptionsapi.CreateSubscriptionsAPIFilters(zap.NewNop(), specs)
		defer func() {
			synctest.Wait()
			eventingFilter.Cleanup()
		}()
		defer func() {
			if recover() != nil {
				matches = false
			}
		}()
		matches = eventingFilter.Filter(t.Context(), *decodedEvent) != eventfilter.FailFilter
	})
	return matches
}

func TestMatchesAgreesWithEventing(t *testing.T) {
	tests := map[string]bool{
		`{"exact":{"team":"risk"}}`:                                           true,
		`{"exact":{"team":"Risk"}}`:                                           false,
		`{"exact":{"team":"risk","statuscode":"200"}}`:                        true,
		`{"exact":{"team":"risk","statuscode":"500"}}`:                        false,
		`{"exact":{"missing":"x"}}`:                                           false,
		`{"not":{"exact":{"missing":"x"}}}`:                                   true,
		`{"exact":{"owner":"Zoë \"Z\""}}`:                                     true,
		`{"exact":{"time":"2026-11-25T10:00:00.12Z"}}`:                        true,
		`{"exact":{"datamediatype":"application/json"}}`:                      true,
		`{"exact":{"datacontenttype":"application/json"}}`:                    false,
		`{"exact":{"specversion":"1.0","id":"c-response"}}`:                   true,
		`{"prefix":{"type":"io.kubeflow.serving."}}`:                          true,
		`{"prefix":{"type":"io.kubeflow.","team":"x"}}`:                       false,
		`{"prefix":{"missing":"x"}}`:                                          false,
		`{"prefix":{"statuscode":"2","source":"m-","subject":"/v1/"}}`:        true,
		`{"suffix":{"type":".response"}}`:                                     true,
		`{"suffix":{"type":".request"}}`:                                      false,
		`{"suffix":{"dataschema":"x"}}`:                                       false,
		`{"all":[{"exact":{"team":"risk"}},{"suffix":{"type":".response"}}]}`: true,
		`{"all":[{"exact":{"team":"risk"}},{"suffix":{"type":".request"}}]}`:  false,
		`{"any":[{"exact":{"team":"x"}},{"suffix":{"type":".response"}}]}`:    true,
		`{"any":[{"exact":{"team":"x"}},{"suffix":{"type":".request"}}]}`:     false,
		`{"not":{"any":[{"exact":{"team":"x"}},{"exact":{"team":"y"}}]}}`:     true,
		`{"cesql":"team = 'x' OR durationms > 10"}`:                           true,
		`{"cesql":"durationms < 9"}`:                                          false,
		`{"cesql":"statuscode IN (200, 201)"}`:                                true,
		`{"cesql":"EXISTS missing"}`:                                          false,
		`{"cesql":"missing != 'x'"}`:                                          false,
		`{"not":{"cesql":"missing = 'x'"}}`:                                   true,
		`{"cesql":"subject LIKE '/v_/%:predict'"}`:                            true,
		`{"cesql":"LEFT(time, 10) = '2026-11-25'"}`:                           true,
		// Neither a non-boolean result nor a panic matches, even under "not".
		`{"cesql":"team"}`: false,
		`{"not":{"cesql":"SUBSTRING(team, 1, -9) = 'x'"}}`: false,
	}
	for filterJSON, want := range tests {
		t.Run(filterJSON, func(t *testing.T) {
			compiled, err := triggerfilter.Compile([]byte(filterJSON))
			if err != nil {
				t.Fatalf("got error %v, want none", err)
			}
			if got := compiled.Matches(newResponseEvent()); got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			if got := matchesInEventing(t, filterJSON, newResponseEvent()); got != want {
				t.Errorf("got %v from Eventing's filter, want %v", got, want)
			}
		})
	}
}

// TestCompileRejectsInvalidFilters mostly lists filters that Eventing's webhook rejects too. One difference is the
// empty filter, which Eventing accepts and ignores.
func TestCompileRejectsInvalidFilters(t *testing.T) {
	for _, filterJSON := range []string{
		`null`,
		`[]`,
		`{}`,
		`{"exakt":{"a":"b"}}`,
		`{"exact":{"a":1}}`,
		`{"exact":{"a":"b"},"cesql":"TRUE"}`,
		`{"exact":{"Team":"b"}}`,
		`{"prefix":{"team":""}}`,
		`{"any":[]}`,
		`{"all":[{"exact":{"a":"b"}},{}]}`,
		`{"not":{}}`,
		`{"cesql":"team ="}`,
		`{"cesql":"team = 'risk"}`,
	} {
		if _, err := triggerfilter.Compile([]byte(filterJSON)); err == nil {
			t.Errorf("Compile(%s): got no error, want one", filterJSON)
		}
	}
}

func TestErrorForADecimalNamesScale(t *testing.T) {
	for expression, want := range map[string]bool{"risk > 0.8": true, "(risk<-1.5)": true, "version = 'v1.2' AND": false} {
		_, err := triggerfilter.Compile([]byte(`{"cesql": "` + expression + `"}`))
		if err == nil || strings.Contains(err.Error(), "scale: 1000") != want {
			t.Errorf("%s: got the error %v", expression, err)
		}
	}
}
