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
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
)

// triggerYAML returns a Trigger for a team's responses. Its subscriber is the path /NAME below SUBSCRIBER.
func triggerYAML(name, namespace, broker, team string) string {
	return fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: %[1]s, namespace: %[2]q}
spec:
  broker: %[3]s
  filter: {attributes: {team: %[4]s, type: io.kubeflow.serving.inference.response}}
  subscriber: {uri: "SUBSCRIBER/%[1]s"}
`, name, namespace, broker, team)
}

func TestTriggersWithoutAModel(t *testing.T) {
	const (
		clusterBinding = `{apiVersion: bindings.sidenote.dev/v1beta1, kind: ClusterLoggerBinding, metadata: {name: b},
  spec: {effect: Amend, logger: {redact: {values: [email]}}}}`
		teamBinding = `{apiVersion: bindings.sidenote.dev/v1beta1, kind: LoggerBinding, metadata: {name: b, namespace: blue},
  spec: {subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: m}, logger: {}}}`
		loggedModel = `{apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, metadata: {name: m, namespace: blue},
  spec: {predictor: {logger: {}, containers: [{image: x}]}}}`
		broker = `{apiVersion: eventing.knative.dev/v1, kind: Broker, metadata: {name: default, namespace: blue}}`

		unreachedRed = "Warning for Trigger two: no model sends events to its Broker red/default"
	)
	blue, red := triggerYAML("one", "blue", "default", "a"), triggerYAML("two", "red", "default", "a")

	tests := map[string]struct {
		documents []string
		// want has the Trigger and the attribute "namespace" of each delivered event.
		want        []string
		wantWarning string
	}{
		"no namespace":     {documents: []string{triggerYAML("one", "", "default", "a")}, want: []string{"/one default"}},
		"a namespace":      {documents: []string{broker, blue}, want: []string{"/one blue"}},
		"another Broker":   {documents: []string{triggerYAML("one", "blue", "durable", "a")}, want: []string{"/one blue"}},
		"filters apply":    {documents: []string{triggerYAML("two", "blue", "default", "b"), blue}, want: []string{"/one blue"}},
		"a cluster policy": {documents: []string{clusterBinding, blue}, want: []string{"/one blue"}},
		"several namespaces": {
			documents:   []string{blue, red},
			want:        []string{"/one blue", "/two blue"},
			wantWarning: "Warning for Trigger two: the files have no model, so it gets the events of Broker blue/default",
		},
		"several Brokers": {
			documents:   []string{blue, triggerYAML("two", "blue", "durable", "a")},
			want:        []string{"/one blue", "/two blue"},
			wantWarning: "only the events of its own Broker blue/durable",
		},
		"a cluster policy prefers the namespace default": {
			documents:   []string{clusterBinding, red, triggerYAML("one", "", "default", "a")},
			want:        []string{"/one default"},
			wantWarning: unreachedRed,
		},
		"a LoggerBinding selects the Broker": {
			documents: []string{red, blue, teamBinding}, want: []string{"/one blue"}, wantWarning: unreachedRed,
		},
		"a model selects the Broker": {
			documents: []string{red, blue, loggedModel}, want: []string{"/one blue"}, wantWarning: unreachedRed,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			var got []string
			subscriber := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, r.URL.Path+" "+r.Header.Get("Ce-Namespace"))
			}))
			defer subscriber.Close()
			model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				_, _ = w.Write(body)
			}))
			defer model.Close()

			manifests := strings.ReplaceAll(strings.Join(test.documents, "\n---\n"), "SUBSCRIBER", subscriber.URL)
			output, stop := startDev(t, dev.Options{
				Files: []string{writeManifest(t, manifests)}, Targets: []string{model.URL}, Metadata: []string{"team=a"},
			})
			postJSON(t, waitForMatch(t, output, agentURLPattern)+"/predict", `{"instances": [[1, 1]]}`)
			stop()

			mu.Lock()
			defer mu.Unlock()
			if slices.Sort(got); !slices.Equal(got, test.want) {
				t.Errorf("got the deliveries %q, want %q", got, test.want)
			}
			printed := output.String()
			if strings.Contains(printed, "Warning") != (test.wantWarning != "") || !strings.Contains(printed, test.wantWarning) {
				t.Errorf("got this output, want the warning %q:\n%s", test.wantWarning, printed)
			}
		})
	}
}

// A model that nothing logs is probably a mistake in the files, which a stand-in would hide.
func TestFilesThatLogNothingAreRejected(t *testing.T) {
	trigger := "\n---\n" + strings.ReplaceAll(triggerYAML("one", "", "default", "a"), "SUBSCRIBER", "http://localhost")
	for name, manifests := range map[string]string{
		"InferenceService without a logger": `{apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService,
  metadata: {name: m}, spec: {predictor: {containers: [{image: x}]}}}` + trigger,
		"Knative Service without a binding": `{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: m}}` + trigger,
		"misspelled binding":                `{apiVersion: bindings.sidenote.dev/v1beta1, kind: LogerBinding, metadata: {name: b}}` + trigger,
		"neither a model nor a Trigger":     `{apiVersion: eventing.knative.dev/v1, kind: Broker, metadata: {name: default}}`,
	} {
		t.Run(name, func(t *testing.T) {
			options := dev.Options{Files: []string{writeManifest(t, manifests)}, Once: true, Stdout: io.Discard, Stderr: io.Discard}
			if err := dev.Run(t.Context(), options); err == nil || !strings.Contains(err.Error(), "no model in the manifests") {
				t.Errorf("got the error %v, want one about the missing logger", err)
			}
		})
	}
}

func TestMistakesInATriggerAreExplained(t *testing.T) {
	const trigger = `{apiVersion: eventing.knative.dev/v1, kind: %s, metadata: {name: t},
  spec: {broker: default, subscriber: {uri: %q}}}`
	for manifest, want := range map[string]string{
		fmt.Sprintf(trigger, "Triger", "http://localhost:8081"): "were ignored: Triger t",
		fmt.Sprintf(trigger, "Trigger", "127.0.0.1:8081"):       "spec.subscriber.uri: must be an absolute URL",
		fmt.Sprintf(trigger, "Trigger", "localhost:8081/path"):  "spec.subscriber.uri: must be an absolute URL",
	} {
		options := dev.Options{Files: []string{writeManifest(t, manifest)}, Once: true, Stdout: io.Discard, Stderr: io.Discard}
		if err := dev.Run(t.Context(), options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want one with %q", manifest, err, want)
		}
	}
}
