/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A sidecar from before the rule reads headers and sampling, and omits bodies for the unknown rule.
func TestPseudonymizedHeadersAreWithheld(t *testing.T) {
	const headers = "headers: {userid: X-User, threadid: X-Thread, tenant: X-Tenant}\nsources: {who: {baggage: who}}\n"
	for by, wantBy := range map[string]string{"userid": "", "who": "", "tenant": "tenant", "sessionid": "sessionid"} {
		settings, err := agentconfig.ParseSettings([]byte(
			headers + "redact: {pseudonyms: [userid, sessionid]}\nsampling: {percent: 5, by: " + by + "}"))
		if err != nil {
			t.Fatal(err)
		}
		var earlier struct {
			Payload  string
			Headers  map[string]string
			Sampling struct{ By string }
		}
		if err := yaml.Unmarshal(settings.Marshal(), &earlier); err != nil {
			t.Fatal(err)
		}
		wantHeaders := map[string]string{"tenant": "X-Tenant"}
		if earlier.Payload != "Restricted" || !reflect.DeepEqual(earlier.Headers, wantHeaders) || earlier.Sampling.By != wantBy {
			t.Errorf("by %s: an earlier sidecar reads %+v", by, earlier)
		}

		polled, err := agentconfig.ParseSettings(settings.Marshal())
		if err != nil || len(settings.Attributes) != 4 || !reflect.DeepEqual(polled.Sampling, settings.Sampling) {
			t.Errorf("by %s: got %+v and %v from %+v", by, polled, err, settings)
		}
		for _, want := range settings.Attributes {
			if got, _ := polled.Source(want.Name); got != want.Source {
				t.Errorf("by %s: %s comes from %+v, want %+v", by, want.Name, got, want.Source)
			}
		}
	}
}

func TestPseudonymsOutlastABan(t *testing.T) {
	rule := agentconfig.PseudonymsFor([]string{"userid"})
	if (agentconfig.Restrictions{OmitsBodies: true}).Covers(rule) {
		t.Error("payload: None covers pseudonyms, although headers still leave")
	}

	config := agentconfig.Default()
	config.SettingsURL = "http://controller/a/b"
	config.Settings.Redact = agentconfig.RedactSources{
		{Pseudonyms: []string{"userid"}, Fields: []string{strings.Repeat("a", 300<<10)}},
	}
	arguments, _ := agentconfig.Parse(config.Args())
	if err := config.Settings.Restrict(rule); err == nil {
		t.Fatal("the rules are within the limit")
	}
	for _, settings := range []agentconfig.Settings{config.Settings, arguments.Settings} {
		if settings.Payload != agentconfig.PayloadNone || !slices.Equal(settings.Redact.Pseudonyms(), []string{"userid"}) {
			t.Errorf("got the payload %s and the pseudonyms %q", settings.Payload, settings.Redact.Pseudonyms())
		}
	}
}

func TestInvalidPseudonyms(t *testing.T) {
	for names, want := range map[string]string{
		"userid, threadid, requestid, customer": "",
		strings.Repeat("a, ", 100):              "",
		strings.Repeat("a, ", 101):              "at most 100",
		"user_id":                               "such as userid",
		"subject":                               "reserved",
		"traceparent":                           "reserved",
	} {
		_, err := agentconfig.ParseSettings([]byte("redact: {pseudonyms: [" + names + "]}"))
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%.40s: got %v, want %q", names, err, want)
		}
	}
}

func TestShortNameCoversTheAttribute(t *testing.T) {
	short, long := agentconfig.PseudonymsFor([]string{"user"}), agentconfig.PseudonymsFor([]string{"userid"})
	if !short.Covers(long) || long.Covers(short) {
		t.Errorf("got %+v, want user to select userid and an attribute called user", short)
	}
}
