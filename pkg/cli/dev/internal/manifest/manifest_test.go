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

// TestReadNamesTheInvalidField introduces one error into a valid manifest, which is the second in its file.
func TestReadNamesTheInvalidField(t *testing.T) {
	const firstDocument = "apiVersion: v1\nkind: Namespace\nmetadata: {name: first}\n---\n"
	tests := map[string]struct {
		manifest string
		replace  string
		with     string
		want     string
	}{
		"unknown logger field": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations:",
			with:     "metadataAnnotation:",
			want:     `spec.predictor.logger: unknown field "metadataAnnotation"`,
		},
		"unknown mode": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     "mode: everything",
			want:     "InferenceService m: spec.predictor.logger: mode: must be one of",
		},
		"wrong type": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "team",
			want:     "spec.predictor.logger: metadataAnnotations: must be a list",
		},
		"percentage without quotes": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     "sampling: {percent: 5}",
			want:     "spec.predictor.logger: sampling.percent: must be a string: put the value in quotes",
		},
		"percentage without quotes in a binding": {
			manifest: privacyBindingYAML,
			replace:  "redact: {values: [email]}",
			with:     "sampling: {percent: 0.5}",
			want:     "ClusterLoggerBinding privacy: spec: logger.sampling.percent: must be a string: put the value in quotes",
		},
		"integer in quotes": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     `maxPayloadBytes: "1000"`,
			want:     "spec.predictor.logger: maxPayloadBytes: must be an integer",
		},
		"boolean in quotes": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     `usageEvents: "true"`,
			want:     "spec.predictor.logger: usageEvents: must be true or false, without quotes",
		},
		"number in place of an object": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     "sampling: 5",
			want:     "spec.predictor.logger: sampling: must be an object",
		},
		"numeric annotation": {
			manifest: inferenceServiceYAML,
			replace:  "risk",
			with:     "1.0",
			want:     "metadata.annotations",
		},
		"boolean annotation": {
			manifest: inferenceServiceYAML,
			replace:  "risk",
			with:     "yes",
			want:     "metadata.annotations",
		},
		"reserved attribute name": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "[example.com/type]",
			want:     "spec.predictor.logger.metadataAnnotations[0]",
		},
		"attribute name that suggests a secret": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "[api-key]",
			want:     "spec.predictor.logger.metadataAnnotations[0]",
		},
		"invalid annotation pattern": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "[team*]",
			want:     "spec.predictor.logger.metadataAnnotations[0]",
		},
		"denied attribute value": {
			manifest: inferenceServiceYAML,
			replace:  "risk",
			with:     "Bearer 0123456789abcdefghij",
			want:     "spec.predictor.logger.metadataAnnotations[0]",
		},
		"credentials in URL": {
			manifest: inferenceServiceYAML,
			replace:  "metadataAnnotations: [team]",
			with:     "url: http://me:x@h",
			want:     "spec.predictor.logger.url",
		},
		"duplicate key": {
			manifest: inferenceServiceYAML,
			replace:  "  name: m",
			with:     "  name: m\n  name: o",
			want:     `key "name" already set`,
		},
		"YAML syntax error": {
			manifest: inferenceServiceYAML,
			replace:  "[team]",
			with:     "[team",
			want:     "document 2: yaml: line ",
		},
		"missing kind": {
			manifest: inferenceServiceYAML,
			replace:  "kind: InferenceService\n",
			with:     "",
			want:     "document 2: must have an apiVersion and a kind",
		},
		"unknown Trigger field": {
			manifest: triggerYAML,
			replace:  "filters:",
			with:     "filterz:",
			want:     `Trigger t: spec: unknown field "filterz"`,
		},
		"unknown field of a binding": {
			manifest: teamBindingYAML,
			replace:  "redact:",
			with:     "redacts:",
			want:     `LoggerBinding team: spec: unknown field "logger.redacts"`,
		},
		"invalid rule of a binding": {
			manifest: privacyBindingYAML,
			replace:  "[email]",
			with:     "[mail]",
			want:     `ClusterLoggerBinding privacy: redact.values: unknown kind "mail"`,
		},
		"unknown effect": {
			manifest: costCentreYAML,
			replace:  "Amend",
			with:     "amend",
			want:     "spec.effect: must be Log or Amend",
		},
		"amendment with a sink": {
			manifest: costCentreYAML,
			replace:  "logger: {",
			with:     "logger: {url: 'http://sink', ",
			want:     "spec.logger.url",
		},
		"binding without a subject": {
			manifest: teamBindingYAML,
			replace:  ", name: hr}",
			with:     "}",
			want:     "LoggerBinding team: spec.subject: must have either",
		},
		"missing Broker": {
			manifest: triggerYAML,
			replace:  "broker: default",
			with:     "delivery: {retry: 1}",
			want:     "spec.broker",
		},
		"unknown filter dialect": {
			manifest: triggerYAML,
			replace:  "exact:",
			with:     "exactly:",
			want:     "spec.filters[0]",
		},
		"empty filter value": {
			manifest: triggerYAML,
			replace:  "team: risk",
			with:     "team: ''",
			want:     "spec.filters[0]",
		},
		"missing subscriber": {
			manifest: triggerYAML,
			replace:  `{uri: "http://localhost:3000"}`,
			with:     "{}",
			want:     "spec.subscriber",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			path := writeManifest(t, firstDocument+strings.Replace(test.manifest, test.replace, test.with, 1))

			_, err := manifest.Read([]string{filepath.Dir(path)})

			if err == nil || !strings.HasPrefix(err.Error(), path) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want one with the file and %q", err, test.want)
			}
		})
	}
}

func TestReadReportsAllErrors(t *testing.T) {
	threeErrors := writeManifest(t, strings.Join([]string{
		strings.Replace(inferenceServiceYAML, "metadataAnnotations", "annotations", 1),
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

func TestReadAcceptsFieldsThatOnlyAClusterUses(t *testing.T) {
	const loggerFields = `sink: {ref: {group: eventing.knative.dev, kind: Broker, name: b}, audience: a}
      delivery: {deadLetterSink: {uri: "https://letters", audience: a}}
      spool: {sizeLimit: 1Gi}
      resources: {limits: {memory: 1Gi}}`
	path := writeManifest(t, strings.Join([]string{
		"# Only a comment.\n",
		strings.Replace(inferenceServiceYAML, "metadataAnnotations: [team]", loggerFields, 1),
		strings.Replace(triggerYAML, "subscriber: {", "delivery: {retry: 1}\n  subscriber: {audience: a, ", 1),
		"{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: s}}\n",
	}, "---\n"))

	manifests, err := manifest.Read([]string{path})
	if err != nil {
		t.Fatal(err)
	}
	if len(manifests.Models) != 1 || len(manifests.Triggers) != 1 {
		t.Errorf("got %+v, want one model and one Trigger", manifests)
	}
	if want := []string{"Service s (no binding logs it)"}; !slices.Equal(manifests.Ignored, want) {
		t.Errorf("got the ignored objects %q, want %q", manifests.Ignored, want)
	}
}

func TestReadKServeInferenceService(t *testing.T) {
	const service = `
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, annotations: {team: risk, stage: test}}
spec:
  canary: []
  predictor:
    annotations: {stage: live}
    logger: {url: "URL", metadataAnnotations: [team, stage]}
`
	for logURL, want := range map[string]string{
		"":            "sidenote [] 1 warnings",
		"http://sink": "kserve [] 1 warnings",
		"http://sink#sidenote={headers: {userid: X-User}}": "sidenote [userid] 0 warnings",
	} {
		manifests, err := manifest.Read([]string{writeManifest(t, strings.Replace(service, "URL", logURL, 1))})
		if err != nil || len(manifests.Models) != 1 {
			t.Fatalf("%q: got %+v and the error %v, want one model", logURL, manifests, err)
		}
		m := manifests.Models[0]
		got := fmt.Sprintf("%s %v %s %v %d warnings",
			m.Service, m.Settings.Metadata, m.Settings.Profile, m.Settings.SentAttributeNames(), len(m.Warnings))
		if want = "iris-predictor map[stage:live team:risk] " + want; got != want {
			t.Errorf("%q: got %q, want %q", logURL, got, want)
		}
	}
}

func TestReadTakesAttributesFromNamespace(t *testing.T) {
	model := strings.Replace(inferenceServiceYAML, "metadataAnnotations: [team]",
		"metadata: [{attribute: cost, namespaceLabel: cost}]", 1)
	const namespaces = `---
{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {cost: c1}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {cost: c2}}}
`
	manifests, err := manifest.Read([]string{writeManifest(t, model+namespaces)})
	if err != nil {
		t.Fatal(err)
	}
	if got := manifests.Models[0].Settings.Metadata["cost"]; got != "c1" {
		t.Errorf("got cost=%q, want c1", got)
	}
}
