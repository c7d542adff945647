/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func randomSubset(random *rand.Rand, items ...string) []string {
	subset := slices.DeleteFunc(items, func(string) bool { return random.IntN(2) == 0 })
	return append([]string(nil), subset...)
}

func randomRestrictions(random *rand.Rand) agentconfig.Restrictions {
	redact := agentconfig.Redact{
		Fields:   randomSubset(random, "salary"),
		Values:   randomSubset(random, "email", "phone"),
		Patterns: randomSubset(random, "BADGE=B-[0-9]+"),

		Pseudonyms: randomSubset(random, "userid", "customer"),
	}
	if len(redact.Values)+len(redact.Patterns) > 0 {
		redact.Keep = randomSubset(random, "help@example.com", "B-1")
	}
	payload := []agentconfig.Payload{"", "", "", "All", "All", "None"}[random.IntN(6)]
	return agentconfig.NewRestrictions(payload, []string{"", "X-A", "x-a", "X-B"}[random.IntN(4)], redact)
}

// forbidden lists what restrictions keep in the pod, without using their methods.
func forbidden(r agentconfig.Restrictions) map[string]bool {
	set := make(map[string]bool)
	if r.OmitsBodies {
		set["bodies"] = true
	}
	for _, header := range r.OptOutHeaders {
		set[strings.ToLower(header)] = true
	}
	for _, source := range r.Redact {
		for _, field := range source.Fields {
			set[field] = true
		}
		for _, name := range source.Pseudonyms {
			set["pseudonym "+name] = true
		}
		for _, rule := range slices.Concat(source.Values, source.Patterns) {
			for _, value := range []string{"help@example.com", "B-1", "any other"} {
				if !slices.Contains(source.Keep, value) {
					set[rule+" "+value] = true
				}
			}
		}
	}
	return set
}

// The union forbids exactly what any source forbids, also after it has been sent to a sidecar.
func TestRestrictionsAddUp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var settings agentconfig.Settings
		var union agentconfig.Restrictions
		want := make(map[string]bool)
		for range 1 + random.IntN(4) {
			source := randomRestrictions(random)
			isCovered := union.Covers(source)
			for item := range forbidden(source) {
				if isCovered && !want[item] && (!union.OmitsBodies || strings.HasPrefix(item, "pseudonym ")) {
					t.Fatalf("%+v covers %+v, although it allows %s", union, source, item)
				}
				want[item] = true
			}
			union = union.Union(source)
			if err := settings.Restrict(source); err != nil {
				t.Fatal(err)
			}
			if !union.Covers(source) {
				t.Fatalf("%+v does not cover its own source %+v", union, source)
			}
		}

		polled, unknownFields, err := agentconfig.Settings{}.Override(settings.Marshal())
		if err != nil || len(unknownFields) > 0 {
			t.Fatalf("parse %s: got %v and the unknown fields %q", settings.Marshal(), err, unknownFields)
		}
		var joined agentconfig.Restrictions
		for _, part := range union.ByField() {
			joined = joined.Union(part)
		}
		for name, got := range map[string]agentconfig.Restrictions{
			"union": union, "settings": polled.Restrictions(), "fields": joined,
		} {
			if !reflect.DeepEqual(forbidden(got), want) || got.IsZero() != (len(want) == 0) {
				t.Fatalf("%s: got %v, want %v", name, forbidden(got), want)
			}
		}
	}
}

// A new kind of restriction must be added to randomRestrictions and forbidden, which then test it everywhere.
func TestEveryRestrictionIsTested(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var union agentconfig.Restrictions
	for range 100 {
		union = union.Union(randomRestrictions(random))
	}
	for field, value := range reflect.ValueOf(union).Fields() {
		if value.IsZero() {
			t.Errorf("randomRestrictions never sets %s", field.Name)
		}
	}
}

func TestExceptionsAreEncodedOutsideRedact(t *testing.T) {
	settings, err := agentconfig.ParseSettings([]byte("redact: {values: [email], keep: [help@example.com]}"))
	if err != nil {
		t.Fatal(err)
	}
	var got, want any
	_ = yaml.Unmarshal(settings.Marshal(), &got)
	_ = yaml.Unmarshal([]byte(`{payload: Restricted, redact: {values: [email]},
		redactSources: [{values: [email], keep: [help@example.com]}]}`), &want)
	if want == nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestInvalidExceptions(t *testing.T) {
	for settings, want := range map[string]string{
		"redact: {keep: [a]}":                   "redact.keep: has no effect",
		"redact: {fields: [salary], keep: [a]}": "redact.keep: has no effect",
		"redact: {values: [email], keep: a}":    "redact.keep: must be a list",

		"{redact: {values: [card]}, redactSources: [{values: [email], keep: [a]}]}": "redactSources: must have the same",
	} {
		if _, err := agentconfig.ParseSettings([]byte(settings)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestSharedPatternCountsForEachSourceWithExceptions(t *testing.T) {
	patterns := []string{"LONG=" + strings.Repeat("[a-z]{1000}", 60)}
	for _, keep := range [][]string{nil, {"a"}} {
		sources := agentconfig.RedactSources{{Patterns: patterns, Keep: keep}, {Patterns: patterns, Fields: []string{"b"}}}
		if got := sources.CheckLimits(); (got != nil) != (keep != nil) {
			t.Errorf("keep %q: got %v", keep, got)
		}
	}
}

// A sidecar rejects settings above 1 MiB, and would go on sending bodies under its earlier rules.
func TestLongListsGiveWayToABan(t *testing.T) {
	for count, wantPayload := range map[int]agentconfig.Payload{
		5_000: agentconfig.PayloadAll, 7_500: agentconfig.PayloadNone, 20_000: agentconfig.PayloadNone,
	} {
		var names []string
		for i := range count {
			names = append(names, "name_"+strconv.Itoa(100_000+i))
		}
		settings := agentconfig.Settings{Payload: agentconfig.PayloadAll, Redact: agentconfig.RedactSources{{Fields: names}}}
		err := settings.Restrict(agentconfig.Restrictions{
			Redact: agentconfig.RedactSources{{Values: []string{"email"}, Keep: names}},
		})
		if settings.Payload != wantPayload || (err == nil) != (wantPayload == agentconfig.PayloadAll) {
			t.Errorf("%d names: got payload %q and %v, want %q", count, settings.Payload, err, wantPayload)
		}
		if size := len(settings.Marshal()); size > 768<<10 {
			t.Errorf("%d names: got %d bytes of settings", count, size)
		}
	}
}

func TestLongRulesFitIntoAnArgument(t *testing.T) {
	for size, wantPayload := range map[int]agentconfig.Payload{30_000: agentconfig.PayloadAll, 90_000: agentconfig.PayloadNone} {
		config := agentconfig.Default()
		config.SettingsURL = "http://controller/demo/chat"
		config.Settings.Redact = agentconfig.RedactSources{
			{Patterns: []string{"NAME=" + strings.Repeat("a", size)}, Keep: []string{"b"}},
		}

		args := config.Args()
		if got := len(strings.Join(args, "")); got >= 128<<10 {
			t.Errorf("size %d: got %d bytes of arguments, which Linux refuses", size, got)
		}
		if parsed, errs := agentconfig.Parse(args); len(errs) > 0 || parsed.Settings.Payload != wantPayload {
			t.Errorf("size %d: got payload %q and the errors %v, want %q", size, parsed.Settings.Payload, errs, wantPayload)
		}
	}
}
