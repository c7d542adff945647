/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestInvalidSources(t *testing.T) {
	for settings, want := range map[string]string{
		"sources: {a: {header: A, baggage: a}}":                              "must have one of",
		"sources: {a: {header: A, scale: -1}}":                               "scale must be at least 1",
		"sources: {a: {baggage: tenant=acme}}":                               `baggage key "tenant=acme"`,
		"sources: {a: {header: A, scale: 0.5}}":                              "sources.a.scale: must be an integer",
		"sources: {a: {header: A, scal: 10}}":                                `unknown field "sources.a.scal"`,
		"sources: {a: label}":                                                "sources.a: must be a map with any of baggage",
		"{sources: {a: {baggage: a}}, headers: {a: A}}":                      "several sources",
		"{sources: {a: {responseHeader: A}}, sampling: {percent: 1, by: a}}": "sampled on arrival",
	} {
		_, unknownFields, err := agentconfig.Settings{}.Override([]byte(settings))
		if message := fmt.Sprint(err, unknownFields); !strings.Contains(message, want) {
			t.Errorf("%s: got %s, want %s", settings, message, want)
		}
	}
}

// An earlier sidecar ignores the keys that it does not know. What is left must be valid, and have no unscaled number.
func TestEarlierSidecarsSeeNothingOfNewSources(t *testing.T) {
	settings, err := agentconfig.ParseSettings([]byte("{sampling: {percent: 5, by: tenant}, sources: " +
		"{tenant: {baggage: tenant}, risk: {header: X-Risk, scale: 10}, a: {responseField: a}, b: {responseField: b}}}"))
	if err != nil {
		t.Fatal(err)
	}
	encoded := string(settings.Marshal())
	if decoded, err := agentconfig.ParseSettings([]byte(encoded)); err != nil ||
		!reflect.DeepEqual(decoded.Sampling, settings.Sampling) {
		t.Errorf("got the sampling %+v and the error %v", decoded.Sampling, err)
	}
	earlier, err := agentconfig.ParseSettings([]byte(strings.NewReplacer("sources", "x", "samplingBySource", "y").Replace(encoded)))
	if err != nil || len(earlier.Attributes) > 0 || !reflect.DeepEqual(earlier.Sampling, agentconfig.Sampling{Percent: 5}) {
		t.Errorf("got %+v and the error %v", earlier, err)
	}

	const want = "[attributes from the response, from baggage or with a scale] []"
	if got := fmt.Sprint(settings.FieldsNewerThan(1), settings.FieldsNewerThan(2)); got != want {
		t.Errorf("got the ignored fields %s, want %s", got, want)
	}
}

func TestEarlierSidecarsSeeNothingOfExtendedSources(t *testing.T) {
	const sources = "fields: {a: a b, old: a}, sources: {b: {responseField: a.*}, c: {responseField: a/b}, " +
		"d: {header: X-Compute-Tokens, scale: 1}, older: {responseField: usage.completion_tokens, scale: 2}}"
	for pseudonym, omitsBodies := range map[string]bool{"old": false, "d": false, "a": true, "b": true} {
		settings, err := agentconfig.ParseSettings([]byte("{redact: {pseudonyms: [" + pseudonym + "]}, " + sources + "}"))
		if err != nil {
			t.Fatal(err)
		}
		encoded := string(settings.Marshal())
		decoded, err := agentconfig.ParseSettings([]byte(encoded))
		isSame := len(settings.Attributes) == 6 &&
			slices.Equal(decoded.Attributes, settings.Attributes)
		if err != nil || !isSame || decoded.Payload != agentconfig.PayloadAll || string(decoded.Marshal()) != encoded {
			t.Errorf("got %+v and the error %v from %s", decoded, err, encoded)
		}

		earlier, err := agentconfig.ParseSettings([]byte(strings.NewReplacer("extendedSources", "x", "Extended", "Y").Replace(encoded)))
		if got := fmt.Sprint(earlier.Attributes); err != nil || len(earlier.Attributes) != 2 {
			t.Errorf("got %s and the error %v, want old and older", got, err)
		}
		ignored := fmt.Sprint(settings.FieldsNewerThan(2))
		if earlier.Restrictions().OmitsBodies != omitsBodies || strings.Contains(ignored, "omit all bodies") != omitsBodies {
			t.Errorf("%s: got the payload %s, and the ignored fields %s", pseudonym, earlier.Payload, ignored)
		}
		if !strings.Contains(ignored, "whose path has *") || len(settings.FieldsNewerThan(agentconfig.SettingsVersion)) > 0 {
			t.Errorf("got the ignored fields %s", ignored)
		}
	}
}
