/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package filter_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"go.uber.org/zap"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/eventing/pkg/eventfilter"
	"knative.dev/eventing/pkg/eventfilter/subscriptionsapi"

	"github.com/sidenote-dev/sidenote/pkg/dev/filter"
)

// prediction is an event as the agent makes it.
func prediction() *event.Event {
	e := event.New()
	e.SetType("io.kubeflow.serving.inference.response")
	e.SetSource("m-predictor-default")
	e.SetID("c-response")
	e.SetSubject("/v1/models/m:predict")
	e.SetTime(time.Date(2026, 11, 25, 10, 0, 0, 120_000_000, time.UTC))
	e.SetDataContentType("application/json; charset=utf-8")
	for name, value := range map[string]any{"team": "risk", "owner": `Zoë "Z"`, "statuscode": 200, "durationms": 12} {
		e.SetExtension(name, value)
	}
	return &e
}

// triggerPasses is what a Trigger behind a Broker does with an event. A panic of
// Eventing's filter passes nothing on.
func triggerPasses(t *testing.T, text string, e *event.Event) (passes bool) {
	t.Helper()
	request, err := http.NewRequest(http.MethodPost, "http://broker", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := cehttp.WriteRequest(binding.WithForceBinary(t.Context()), binding.ToMessage(e), request); err != nil {
		t.Fatal(err)
	}
	received, err := cehttp.NewEventFromHTTPRequest(request)
	if err != nil {
		t.Fatal(err)
	}
	var written eventingv1.SubscriptionsAPIFilter
	if err := json.Unmarshal([]byte(text), &written); err != nil {
		t.Fatal(err)
	}
	// Cleanup must not come while Eventing's all and any change the order of their
	// filters, which they do in goroutines.
	synctest.Test(t, func(t *testing.T) {
		compiled := subscriptionsapi.CreateSubscriptionsAPIFilters(zap.NewNop(), []eventingv1.SubscriptionsAPIFilter{written})
		defer func() {
			synctest.Wait()
			compiled.Cleanup()
		}()
		defer func() {
			if recover() != nil {
				passes = false
			}
		}()
		passes = compiled.Filter(t.Context(), *received) != eventfilter.FailFilter
	})
	return passes
}

// TestAFilterIsATriggers compares the results with Eventing's own filters, and with
// what is written here.
func TestAFilterIsATriggers(t *testing.T) {
	for text, want := range map[string]bool{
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
		// A result that is no Boolean, and a panic: they pass nothing, also under not.
		`{"cesql":"team"}`: false,
		`{"not":{"cesql":"SUBSTRING(team, 1, -9) = 'x'"}}`: false,
	} {
		compiled, err := filter.Compile(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := compiled.Matches(prediction()); got != want {
			t.Errorf("%s passes: %v", text, got)
		}
		if got := triggerPasses(t, text, prediction()); got != want {
			t.Errorf("%s passes for a Trigger: %v", text, got)
		}
	}
}

// TestWhatIsNoFilter is mostly what Eventing's webhook refuses. It takes an empty
// filter, and ignores it.
func TestWhatIsNoFilter(t *testing.T) {
	for _, text := range []string{
		`null`, `[]`, `{}`, `{"exakt":{"a":"b"}}`, `{"exact":{"a":1}}`, `{"exact":{"a":"b"},"cesql":"TRUE"}`, `{"exact":{"Team":"b"}}`,
		`{"prefix":{"team":""}}`, `{"any":[]}`, `{"all":[{"exact":{"a":"b"}},{}]}`, `{"not":{}}`, `{"cesql":"team ="}`, `{"cesql":"team = 'risk"}`,
	} {
		if _, err := filter.Compile(text); err == nil {
			t.Errorf("%s is a filter", text)
		}
	}
}
