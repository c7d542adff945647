/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestEchoingSubscriberIsNamedOnce(t *testing.T) {
	// A Consumer of Spring Cloud Function 5.1.1 answers like this.
	subscriber := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			if r.URL.Path == "/echo" && strings.HasPrefix(name, "Ce-") {
				w.Header()[name] = values
			}
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	t.Cleanup(subscriber.Close)
	manifestPath := writeManifest(t, fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, annotations: {team: risk}}
spec: {predictor: {logger: {metadataAnnotations: [team]}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: consumer}
spec: {broker: default, filter: {attributes: {team: risk}}, subscriber: {uri: %[1]s/echo}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: audit}
spec: {broker: default, filter: {attributes: {team: risk}}, subscriber: {uri: %[1]s/audit}}
`, subscriber.URL))

	output, stop := startDev(t, dev.Options{Files: []string{manifestPath}})
	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances": [[7, 7]]}`)
	stop()

	printed := output.String()
	warnings := regexp.MustCompile(`Warning: .*`).FindAllString(printed, -1)
	if len(warnings) != 1 || !regexp.MustCompile(`Trigger consumer .* loop.*`+eventTypePrefix).MatchString(warnings[0]) {
		t.Errorf("got the warnings %q, want one with the Trigger consumer and the type of its reply", warnings)
	}
	exchanges := regexp.MustCompile(exchangePattern).FindAllString(printed, -1)
	if len(exchanges) != 1 || !strings.Contains(printed, "[[7,7]]") {
		t.Errorf("got %d requests, want one with its input, in:\n%s", len(exchanges), output.Tail(2<<10))
	}
}

func TestDirectSinkGetsTheContentModeOfACluster(t *testing.T) {
	tests := map[string]struct{ site, profile, sink, wantMode string }{
		"ASCII":           {site: "Bern", sink: "direct", wantMode: "binary"},
		"outside ASCII":   {site: "Zürich", sink: "direct", wantMode: "structured"},
		"KServe's format": {site: "Zürich", profile: "profile: kserve,", sink: "direct", wantMode: "binary"},
		"behind a Broker": {site: "Zürich", sink: "Broker", wantMode: "binary"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var received atomic.Int64
			subscriber := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				mode := cehttp.NewMessage(r.Header, io.NopCloser(nil)).ReadEncoding().String()
				event, err := cehttp.NewEventFromHTTPRequest(r)
				if err != nil {
					t.Error(err)
					return
				}
				if !strings.HasSuffix(event.Type(), ".request") {
					return
				}
				received.Add(1)
				if mode != test.wantMode || !strings.Contains(string(event.Data()), "instances") {
					t.Errorf("got %s mode with the data %q, want %s mode", mode, event.Data(), test.wantMode)
				}
				if _, hasArrived := event.Extensions()["knativearrivaltime"]; hasArrived != (test.sink == "Broker") {
					t.Errorf("got the extensions %v, want an arrival time only from a Broker", event.Extensions())
				}
			}))
			defer subscriber.Close()
			sinks := map[string]string{
				"direct": fmt.Sprintf("{uri: %q}", subscriber.URL),
				"Broker": "{ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}",
			}
			manifestPath := writeManifest(t, fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, annotations: {site: %s}}
spec: {predictor: {logger: {%s metadataAnnotations: [site], sink: %s}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: all}
spec: {broker: default, subscriber: {uri: %q}}
`, test.site, test.profile, sinks[test.sink], subscriber.URL))

			var output agenttest.SyncBuffer
			options := dev.Options{Files: []string{manifestPath}, Once: true, Stdout: &output, Stderr: &output}
			if err := dev.Run(t.Context(), options); err != nil || received.Load() != 1 {
				t.Errorf("got %d requests and the error %v, want one. Output:\n%s", received.Load(), err, output.String())
			}
		})
	}
}
