/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/manifest"
)

const inferenceServiceYAML = `apiVersion: serving.kubeflow.org/v1beta1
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

const triggerYAML = `apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: t}
spec:
  broker: default
  filters:
    - exact: {team: risk}
  subscriber: {uri: "http://localhost:3000"}
`

// writeManifest writes YAML to a file in a new temporary directory and returns its path.
func writeManifest(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "manifest.yaml")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestReadReportsErrorPosition introduces one error into a valid manifest. Another document precedes the manifest in
// the file, to check that line numbers are relative to the file.
func TestReadReportsErrorPosition(t *testing.T) {
	const firstDocument = "apiVersion: v1\nkind: Namespace\nmetadata: {name: first}\n---\n"
	tests := map[string]struct {
		manifest string
		replace  string
		with     string
		// wantLine is relative to manifest.
		wantLine  int
		wantField string
	}{
		"unknown logger field": {
			manifest:  inferenceServiceYAML,
			replace:   "metadataAnnotations:",
			with:      "metadataAnnotation:",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotation",
		},
		"unknown container field": {
			manifest:  inferenceServiceYAML,
			replace:   "image: x",
			with:      "imagge: x",
			wantLine:  11,
			wantField: "spec.predictor.containers[0].imagge",
		},
		"wrong type": {
			manifest:  inferenceServiceYAML,
			replace:   "[team]",
			with:      "team",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotations",
		},
		"numeric annotation": {
			manifest:  inferenceServiceYAML,
			replace:   "risk",
			with:      "1.0",
			wantLine:  6,
			wantField: "metadata.annotations.team",
		},
		"boolean annotation": {
			manifest:  inferenceServiceYAML,
			replace:   "risk",
			with:      "yes",
			wantLine:  6,
			wantField: "metadata.annotations.team",
		},
		"reserved attribute name": {
			manifest:  inferenceServiceYAML,
			replace:   "[team]",
			with:      "[example.com/type]",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotations[0]",
		},
		"attribute name that suggests a secret": {
			manifest:  inferenceServiceYAML,
			replace:   "[team]",
			with:      "[api-key]",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotations[0]",
		},
		"invalid annotation pattern": {
			manifest:  inferenceServiceYAML,
			replace:   "[team]",
			with:      "[team*]",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotations[0]",
		},
		"denied attribute value": {
			manifest:  inferenceServiceYAML,
			replace:   "risk",
			with:      "Bearer 0123456789abcdefghij",
			wantLine:  10,
			wantField: "spec.predictor.logger.metadataAnnotations[0]",
		},
		"credentials in URL": {
			manifest:  inferenceServiceYAML,
			replace:   "metadataAnnotations: [team]",
			with:      "url: http://me:x@h",
			wantLine:  10,
			wantField: "spec.predictor.logger.url",
		},
		"duplicate key": {
			manifest: inferenceServiceYAML,
			replace:  "  name: m",
			with:     "  name: m\n  name: o",
			wantLine: 5,
		},
		"YAML syntax error": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "[team",
			wantLine: 9,
		},
		"missing kind": {
			manifest: inferenceServiceYAML,
			replace:  "kind: InferenceService\n",
			with:     "",
			wantLine: 1,
		},
		"unknown Trigger field": {
			manifest:  triggerYAML,
			replace:   "filters:",
			with:      "filterz:",
			wantLine:  6,
			wantField: "spec.filterz",
		},
		"missing Broker": {
			manifest:  triggerYAML,
			replace:   "broker: default",
			with:      "delivery: {retry: 1}",
			wantLine:  4,
			wantField: "spec.broker",
		},
		"unknown filter dialect": {
			manifest:  triggerYAML,
			replace:   "exact:",
			with:      "exactly:",
			wantLine:  7,
			wantField: "spec.filters[0].exactly",
		},
		"empty filter value": {
			manifest:  triggerYAML,
			replace:   "team: risk",
			with:      "team: ''",
			wantLine:  7,
			wantField: "spec.filters[0]",
		},
		"missing subscriber": {
			manifest:  triggerYAML,
			replace:   `{uri: "http://localhost:3000"}`,
			with:      "{}",
			wantLine:  8,
			wantField: "spec.subscriber",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			path := writeManifest(t, firstDocument+strings.Replace(test.manifest, test.replace, test.with, 1))

			_, err := manifest.Read([]string{filepath.Dir(path)})

			wantLine := strings.Count(firstDocument, "\n") + test.wantLine
			wantPrefix := fmt.Sprintf("%s:%d: %s", path, wantLine, test.wantField)
			if err == nil || !strings.HasPrefix(err.Error(), wantPrefix) {
				t.Errorf("got error %v, want prefix %q", err, wantPrefix)
			}
		})
	}
}

func TestReadReportsAllErrors(t *testing.T) {
	threeErrors := writeManifest(t, strings.Join([]string{
		strings.ReplaceAll(inferenceServiceYAML, "image", "imagge"),
		"{broken\n",
		strings.Replace(triggerYAML, "exact", "exactly", 1),
	}, "---\n"))
	oneError := writeManifest(t, strings.Replace(triggerYAML, "broker: default", "", 1))

	_, err := manifest.Read([]string{threeErrors, oneError, "missing.yaml"})
	if err == nil {
		t.Fatal("got no error, want 5")
	}
	if got := len(strings.Split(err.Error(), "\n")); got != 5 {
		t.Errorf("got %d errors, want 5, each on one line:\n%v", got, err)
	}
}

func TestLoggerBindingSubjects(t *testing.T) {
	const manifestFormat = `apiVersion: serving.kserve.io/v1beta1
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
	const (
		plain       = "plain team=fraud"
		predictor   = "iris-predictor team=risk"
		transformer = "iris-transformer team=risk"
	)
	tests := map[string]struct {
		subject string
		want    []string
	}{
		"Knative Service by name": {
			subject: "name: plain",
			want:    []string{plain},
		},
		"KServe component by name": {
			subject: "name: iris-predictor",
			want:    []string{predictor},
		},
		"InferenceService label": {
			subject: "selector: {matchLabels: {serving.kserve.io/inferenceservice: iris}}",
			want:    []string{predictor, transformer},
		},
		"component label": {
			subject: "selector: {matchLabels: {component: transformer}}",
			want:    []string{transformer},
		},
		"In": {
			subject: "selector: {matchExpressions: [{key: stage, operator: In, values: [test]}]}",
			want:    []string{plain},
		},
		"NotIn": {
			subject: "selector: {matchExpressions: [" +
				"{key: serving.kserve.io/inferenceservice, operator: NotIn, values: [iris]}]}",
			want: []string{plain},
		},
		"DoesNotExist": {
			subject: "selector: {matchExpressions: [{key: component, operator: DoesNotExist}]}",
			want:    []string{plain},
		},
		"empty selector": {
			subject: "selector: {}",
			want:    []string{predictor, transformer, plain},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			manifests, err := manifest.Read([]string{writeManifest(t, fmt.Sprintf(manifestFormat, test.subject))})
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			for _, model := range manifests.Models {
				got = append(got, model.Service+" team="+model.Settings.Metadata["team"])
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got models %q, want %q", got, test.want)
			}
		})
	}

	t.Run("no match", func(t *testing.T) {
		if _, err := manifest.Read([]string{writeManifest(t, fmt.Sprintf(manifestFormat, "name: other"))}); err == nil {
			t.Error("got no error, want one")
		}
	})
}

func TestReadSamples(t *testing.T) {
	for _, sample := range []string{"quickstart", "kserve"} {
		t.Run(sample, func(t *testing.T) {
			manifests, err := manifest.Read([]string{"../../../../../samples/" + sample})
			if err != nil {
				t.Fatal(err)
			}
			if len(manifests.Models) == 0 || len(manifests.Triggers) == 0 {
				t.Errorf("got %+v, want at least one model and one Trigger", manifests)
			}
		})
	}
}
