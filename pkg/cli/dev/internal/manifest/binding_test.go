/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/manifest"
)

const teamBindingYAML = `apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: team}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: hr}
  logger: {metadataAnnotations: [team], redact: {fields: [salary]}}
`

const privacyBindingYAML = `apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: privacy}
spec:
  logger: {redact: {values: [email]}}
`

const costCentreYAML = `apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: costs}
spec:
  effect: Amend
  logger: {metadata: [{attribute: costcenter, namespaceLabel: cost-center}]}
`

const serviceYAML = `apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: hr, annotations: {team: people}}
spec: {template: {spec: {containers: [{image: x}]}}}
`

func namespaceYAML(labels string) string {
	return "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {" + labels + "}}}\n"
}

// describeManifests returns a line for each model, followed by the start of each warning.
func describeManifests(t *testing.T, documents ...string) (lines []string) {
	t.Helper()
	manifests, err := manifest.Read([]string{writeManifest(t, strings.Join(documents, "---\n"))})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range manifests.Models {
		rules := slices.Concat(m.Settings.Redact.Merged().Fields, m.Settings.Redact.Merged().Values)
		lines = append(lines, fmt.Sprintf("%s %v %v", m.Service, rules, m.Settings.Metadata))
		lines = append(lines, m.Warnings...)
	}
	for _, warning := range manifests.Warnings {
		firstSentence, _, _ := strings.Cut(warning, ".")
		lines = append(lines, firstSentence)
	}
	return lines
}

func TestReadAppliesBindings(t *testing.T) {
	const optedIn = "bindings.sidenote.dev/include: 'true'"
	inProduction := privacyBindingYAML + "  namespaceSelector: {matchLabels: {stage: production}}\n"
	audit := strings.NewReplacer("privacy", "audit", "redact: {values: [email]}", "url: 'http://audit'").
		Replace(privacyBindingYAML)
	forKServe := strings.Replace(teamBindingYAML, "name: hr",
		"selector: {matchLabels: {serving.kserve.io/inferenceservice: iris}}", 1)
	kserve := func(annotation, predictor string) string {
		return "{apiVersion: serving.kserve.io/v1beta1, kind: InferenceService, metadata: {name: iris, " +
			"annotations: {team: risk, " + annotation + "}}, spec: {predictor: {" + predictor + "}}}\n"
	}

	for name, test := range map[string]struct{ documents, want []string }{
		"rules add up": {
			[]string{serviceYAML, privacyBindingYAML, teamBindingYAML},
			[]string{"hr [salary email] map[team:people]"},
		},
		"selected namespace": {
			[]string{serviceYAML, inProduction, teamBindingYAML, namespaceYAML(optedIn + ", stage: production")},
			[]string{"hr [salary email] map[team:people]"},
		},
		"other namespace": {
			[]string{serviceYAML, inProduction, teamBindingYAML},
			[]string{"hr [salary] map[team:people]", "ClusterLoggerBinding privacy: it applies to no model"},
		},
		"namespace that has not opted in": {
			[]string{serviceYAML, teamBindingYAML, namespaceYAML("")},
			[]string{"LoggerBinding team: it applies to no model"},
		},
		"audit": {
			[]string{serviceYAML, teamBindingYAML, audit},
			[]string{"hr [] map[]", "ClusterLoggerBinding audit takes precedence, and ignores redact in LoggerBinding team"},
		},
		"Sidenote's InferenceService": {
			[]string{inferenceServiceYAML, privacyBindingYAML},
			[]string{"m-predictor-default [email] map[team:risk]"},
		},
		"KServe's InferenceService": {
			[]string{kserve("", ""), forKServe},
			[]string{"iris-predictor [salary] map[team:risk]"},
		},
		"KServe without Knative": {
			[]string{kserve("serving.kserve.io/deploymentMode: Standard", ""), forKServe},
			[]string{"LoggerBinding team: it applies to no model"},
		},
		"KServe's logger": {
			[]string{kserve("", "logger: {url: 'http://sink#sidenote'}"), forKServe},
			[]string{"iris-predictor [] map[]", "KServe's logger ignores LoggerBinding team: to apply it, remove that logger"},
		},
		"a cost centre leaves the team's rules and attributes": {
			[]string{serviceYAML, teamBindingYAML, costCentreYAML, namespaceYAML(optedIn + ", cost-center: c-7")},
			[]string{"hr [salary] map[costcenter:c-7 team:people]"},
		},
		"amendments start no logging": {
			[]string{serviceYAML, privacyBindingYAML, costCentreYAML},
			nil,
		},
		"amendments need no opt-in for Sidenote's InferenceService": {
			[]string{inferenceServiceYAML, privacyBindingYAML, costCentreYAML, namespaceYAML("cost-center: c-7")},
			[]string{"m-predictor-default [email] map[costcenter:c-7 team:risk]"},
		},
		"only amendments": {
			[]string{privacyBindingYAML, costCentreYAML, namespaceYAML("cost-center: c-7")},
			[]string{"model [email] map[costcenter:c-7]"},
		},
		"no model": {
			[]string{inProduction, strings.Replace(teamBindingYAML, "metadataAnnotations: [team]", "mode: all", 1)},
			[]string{"hr [salary email] map[]"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := describeManifests(t, test.documents...); !slices.Equal(got, test.want) {
				t.Errorf("got\n%q\nwant\n%q", got, test.want)
			}
		})
	}
}
