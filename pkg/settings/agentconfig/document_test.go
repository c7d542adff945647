/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// everySetting is in the order and the form in which Revisions store their arguments.
const everySetting = `templateID: a
metadata:
    team: risk
older:
    attributes:
        - team
headers:
    tenant: X-Tenant
fields:
    feature: feature
sources:
    userid:
        header: X-User
extendedSources:
    flagged:
        responseField: results.*.flagged
reservedAttributes:
    - tenant
deniedValues:
    - ^secret
deniedHeaders:
    - X-Session-Id
service: iris-predictor
inferenceService: iris
namespace: models
component: predictor
sink:
    url: http://sink
"off": true
sinkRefused: true
mode: all
paths:
    - /v1/*
payload: Restricted
payloadOptOutHeader: X-A
moreOptOutHeaders:
    - X-B
redact:
    values:
        - email
    pseudonyms:
        - userid
redactSources:
    - values:
        - email
      keep:
        - help@example.com
    - pseudonyms:
        - userid
maxPayloadBytes: 1000
sampling:
    percent: 5
samplingBySource: userid
usageEvents: true
streams: frames
profile: sidenote
delivery:
    retry: 3
`

func TestEverySettingSurvivesTheWireFormat(t *testing.T) {
	settings, err := agentconfig.ParseSettings([]byte(everySetting))
	if got := string(settings.Marshal()); err != nil || got != everySetting {
		t.Errorf("got the error %v and:\n%s", err, got)
	}
	isNotEncoded := []string{"Listing", "Annotations", "KServeHeaders", "LogsAllResponses", "ProbePath", "AllowsLargeBodies"}
	for field, value := range reflect.ValueOf(settings).Fields() {
		if value.IsZero() != slices.Contains(isNotEncoded, field.Name) {
			t.Errorf("add Settings.%s to Document, to its conversions and to everySetting", field.Name)
		}
	}
}

// Settings have one list of attributes, but a file replaces headers, fields and sources one by one.
func TestFileReplacesOnlyItsOwnFormOfSources(t *testing.T) {
	config, _ := agentconfig.Parse([]string{
		"--settings-url=file:///settings", "--settings={headers: {a: X-A}, sources: {b: {header: X-B}}}",
	})
	for file, want := range map[string][]string{
		"headers: {c: X-C}": {"c", "b"}, "sources: {}": {"a"}, "fields: {c: c}": {"a", "c", "b"},
	} {
		store, _ := agentconfig.NewSettingsStore(config, "iris")
		_, err := store.Update([]byte(file))
		if got := store.Current().SentAttributeNames(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q and %v, want %q", file, got, err, want)
		}
	}
}
