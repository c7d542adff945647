/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/dev/manifest"
)

const inferenceService = `apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: m
  annotations:
    team: risk
spec:
  predictor:
    logger:
      metadataAnnotations: [team]
    containers: [{image: x}]
`

const trigger = `apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: t}
spec:
  broker: default
  filters:
    - exact: {team: risk}
  subscriber: {uri: "http://localhost:3000"}
`

// TestProblemsHaveTheirLine breaks a good file in one place. Another document stands
// before it.
func TestProblemsHaveTheirLine(t *testing.T) {
	const first = "apiVersion: v1\nkind: Namespace\nmetadata: {name: first}\n---\n"
	for name, test := range map[string]struct {
		text, from, to string
		line           int
		field          string
	}{
		"an unknown field":               {inferenceService, "metadataAnnotations:", "metadataAnnotation:", 10, "spec.predictor.logger.metadataAnnotation"},
		"an unknown field of the pod":    {inferenceService, "image: x", "imagge: x", 11, "spec.predictor.containers[0].imagge"},
		"a value of another type":        {inferenceService, "[team]", "team", 10, "spec.predictor.logger.metadataAnnotations"},
		"an annotation that is a number": {inferenceService, "risk", "1.0", 6, "metadata.annotations.team"},
		"an annotation that is yes":      {inferenceService, "risk", "yes", 6, "metadata.annotations.team"},
		"a reserved name":                {inferenceService, "[team]", "[example.com/type]", 10, "spec.predictor.logger.metadataAnnotations[0]"},
		"a secret":                       {inferenceService, "[team]", "[api-key]", 10, "spec.predictor.logger.metadataAnnotations[0]"},
		"a bad pattern":                  {inferenceService, "[team]", "[team*]", 10, "spec.predictor.logger.metadataAnnotations[0]"},
		"a value that must not be sent":  {inferenceService, "risk", "Bearer 0123456789abcdefghij", 10, "spec.predictor.logger.metadataAnnotations[0]"},
		"credentials in a URL":           {inferenceService, "metadataAnnotations: [team]", "url: http://me:x@h", 10, "spec.predictor.logger.url"},
		"a member twice":                 {inferenceService, "  name: m", "  name: m\n  name: o", 5, ""},
		"broken YAML":                    {inferenceService, "[team]", "[team", 9, ""},
		"no kind":                        {inferenceService, "kind: InferenceService\n", "", 1, ""},
		"an unknown field of a Trigger":  {trigger, "filters:", "filterz:", 6, "spec.filterz"},
		"no Broker":                      {trigger, "broker: default", "delivery: {retry: 1}", 4, "spec.broker"},
		"an unknown dialect":             {trigger, "exact:", "exactly:", 7, "spec.filters[0].exactly"},
		"an empty value in a filter":     {trigger, "team: risk", "team: ''", 7, "spec.filters[0]"},
		"no subscriber":                  {trigger, `{uri: "http://localhost:3000"}`, "{}", 8, "spec.subscriber"},
	} {
		t.Run(name, func(t *testing.T) {
			file := write(t, first+strings.Replace(test.text, test.from, test.to, 1))
			_, err := manifest.Read([]string{filepath.Dir(file)})
			want := fmt.Sprintf("%s:%d: %s", file, test.line+strings.Count(first, "\n"), test.field)
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%v\nwant %s", err, want)
			}
		})
	}
}

// TestEveryProblemIsTold has several in several files.
func TestEveryProblemIsTold(t *testing.T) {
	one := write(t, strings.ReplaceAll(inferenceService, "image", "imagge")+"---\n{broken\n---\n"+strings.Replace(trigger, "exact", "exactly", 1))
	two := write(t, strings.Replace(trigger, "broker: default", "", 1))
	_, err := manifest.Read([]string{one, two, "not-there.yaml"})
	if err == nil || len(strings.Split(err.Error(), "\n")) != 5 {
		t.Errorf("want 5 problems, each on a line:\n%v", err)
	}
}

// TestBindings binds the Knative Services that KServe makes, and others.
func TestBindings(t *testing.T) {
	const services = `apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, annotations: {team: risk}, labels: {stage: prod}}
spec: {predictor: {model: {modelFormat: {name: sklearn}}}, transformer: {}}
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: plain, annotations: {team: fraud}, labels: {stage: test}}
---
apiVersion: bindings.sidenote.dev/v1alpha1
kind: LoggerBinding
metadata: {name: b}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, %s}
  logger: {metadataAnnotations: [team]}
`
	for subject, want := range map[string]string{
		"name: plain":          "plain team=fraud",
		"name: iris-predictor": "iris-predictor team=risk",
		"selector: {matchLabels: {serving.kserve.io/inferenceservice: iris}}":                                        "iris-predictor team=risk, iris-transformer team=risk",
		"selector: {matchLabels: {component: transformer}}":                                                          "iris-transformer team=risk",
		"selector: {matchExpressions: [{key: stage, operator: In, values: [test]}]}":                                 "plain team=fraud",
		"selector: {matchExpressions: [{key: serving.kserve.io/inferenceservice, operator: NotIn, values: [iris]}]}": "plain team=fraud",
		"selector: {matchExpressions: [{key: component, operator: DoesNotExist}]}":                                   "plain team=fraud",
		"selector: {}": "iris-predictor team=risk, iris-transformer team=risk, plain team=fraud",
	} {
		m, err := manifest.Read([]string{write(t, fmt.Sprintf(services, subject))})
		if err != nil {
			t.Errorf("%s: %v", subject, err)
			continue
		}
		var got []string
		for _, model := range m.Models {
			got = append(got, model.Service+" team="+model.Settings.Metadata["team"])
		}
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("%s binds %s, want %s", subject, text, want)
		}
	}
	if _, err := manifest.Read([]string{write(t, fmt.Sprintf(services, "name: other"))}); err == nil {
		t.Error("no error for a binding that selects nothing")
	}
}

// TestSamplesAreRead reads every manifest that the project ships for users.
func TestSamplesAreRead(t *testing.T) {
	for _, folder := range []string{"quickstart", "kserve"} {
		m, err := manifest.Read([]string{"../../../samples/" + folder})
		if err != nil || len(m.Models) == 0 || len(m.Triggers) == 0 {
			t.Errorf("%s: %+v, %v", folder, m, err)
		}
	}
}

func write(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "a.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
