/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

func TestIsForKServeAgent(t *testing.T) {
	for logURL, want := range map[string]bool{
		"":                                 true,
		"s3://logs":                        true,
		"http://sidenote/sidenote":         true,
		"http://sink#kserve":               true,
		"http://sink#sidenotes":            true,
		"http://sink/{namespace}#audit":    true,
		"http://sink#sidenot={off: true}":  false,
		"http://sink#x=%7boff:%20true%7d":  false,
		"http://sink#sidenote":             false,
		"http://sink#sidenote={off: true}": false,
		"http://sink#Sidenote:{off: true}": false,
	} {
		if got := loggerspec.IsForKServeAgent(kserveArgs("--log-url", logURL)); got != want {
			t.Errorf("%q: got %t, want %t", logURL, got, want)
		}
	}
	if loggerspec.IsForKServeAgent([]string{"--sink=stdout"}) {
		t.Error("Sidenote's own flags went to KServe's agent")
	}
}

func TestFragmentAllowsOrRefusesEverySetting(t *testing.T) {
	var refused []string
	for field := range reflect.TypeFor[agentconfig.Document]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		_, problems := loggerspec.ParseArguments(kserveArgs("--log-url", "http://sink#sidenote={"+name+": null}"))
		isRefused := strings.Contains(fmt.Sprint(problems), name+" cannot be set in a URL")

		switch tag := field.Tag.Get("url"); {
		case tag == "yes" && len(problems) == 0:
		case tag == "no" && isRefused:
			refused = append(refused, name)
		default:
			t.Errorf(`Document.%s needs the tag url:"yes" or url:"no": got %q, and the problems %v`, field.Name, tag, problems)
		}
	}

	// With these, the owner of a model could pose as another model, or get around the cluster's deny lists.
	for _, name := range strings.Fields("sink service inferenceService namespace component deniedValues deniedHeaders") {
		if !slices.Contains(refused, name) {
			t.Errorf("a URL can set %s", name)
		}
	}
}

// headersOf maps the names of attributes to their request headers.
func headersOf(settings agentconfig.Settings) map[string]string {
	headers := map[string]string{}
	for _, attribute := range settings.Attributes {
		headers[attribute.Name] = attribute.Header
	}
	return headers
}

func TestFragmentSettings(t *testing.T) {
	const omitted = "sidenote None 716800 0% map[xtenant:X-Tenant]"
	tests := []struct{ settings, want, wantProblem string }{
		{"", "sidenote All 716800 0% map[xtenant:X-Tenant]", ""},
		{
			"={maxPayloadBytes: 4000000, sampling: {percent: 10, by: xtenant}, headers: {userid: X-User}}",
			"sidenote All 4000000 10% map[userid:X-User xtenant:X-Tenant]", "",
		},
		{"={profile: kserve}", "kserve All 716800 0% map[xtenant:X-Tenant]", ""},
		{"=%7Bpayload:%20None%7D", omitted, ""},
		{"s={payload: All}", omitted, "sidenotes"},
		{"={paylod: None}", omitted, "paylod"},
		{"={payload: None", omitted, "valid YAML"},
		{"&payload=None", omitted, "invalid"},
		{"={sampling: {percent: 200}}", omitted, "sampling.percent"},
		{"={sink: {url: 'http://other'}}", omitted, "sink cannot be set"},
		{"={namespace: other}", omitted, "namespace cannot be set"},
		{"={deniedValues: [x]}", omitted, "deniedValues cannot be set"},
		{"={headers: {key: X-Secret-Token}}", omitted, "X-Secret-Token"},
		{"={fields: {key: user.password}}", omitted, "user.password"},
	}
	for _, test := range tests {
		t.Run(test.settings, func(t *testing.T) {
			config, problems := loggerspec.ParseArguments(
				kserveArgs("--log-url", "http://sink#sidenote"+test.settings, "--metadata-headers", "X-Tenant"))
			s := config.SettingsFor(nil)

			got := fmt.Sprintf("%s %s %d %v%% %v", s.Profile, s.Payload, s.MaxPayloadBytes, s.Sampling.Percent, headersOf(s))
			if got != test.want || s.Sink.URL != "http://sink" || s.Namespace != "ml" {
				t.Errorf("got %q for %s in %s, want %q", got, s.Sink.URL, s.Namespace, test.want)
			}
			if (len(problems) > 0) != (test.wantProblem != "") || !strings.Contains(fmt.Sprint(problems), test.wantProblem) {
				t.Errorf("got problems %v, want %q", problems, test.wantProblem)
			}
		})
	}
}

func TestSidenoteScheme(t *testing.T) {
	for _, test := range []struct {
		logURL, sink string
		profile      agentconfig.Profile
		isExposed    bool
	}{
		{"sidenote+http://sink", "http://sink", "sidenote", false},
		{"Sidenote+https://sink/a#sidenote={payload: None}", "https://sink/a", "sidenote", false},
		{"sidenote+http://sink#sidenote={profile: kserve, redact: {values: [email]}}", "http://sink", "kserve", false},
		{"http://sink#sidenote={payload: None}", "http://sink", "sidenote", true},
		{"http://sink#sidenote={redact: {values: [email]}}", "http://sink", "sidenote", true},
		{"http://sink#sidenote={payloadOptOutHeader: X-No-Log}", "http://sink", "sidenote", true},
		{"http://sink/sidenote+#sidenote={payload: All}", "http://sink/sidenote+", "sidenote", false},
	} {
		arguments := kserveArgs("--log-url", test.logURL)
		config, problems := loggerspec.ParseArguments(arguments)
		got := config.Settings
		if len(problems) > 0 || loggerspec.IsForKServeAgent(arguments) || got.Sink.URL != test.sink || got.Profile != test.profile {
			t.Errorf("%s: got the sink %q, the profile %q and %v", test.logURL, got.Sink.URL, got.Profile, problems)
		}
		if got.Redact.IsZero() == strings.Contains(test.logURL, "redact") {
			t.Errorf("%s: got the rules %v", test.logURL, got.Redact)
		}
		if isExposed := loggerspec.IsExposedByKServeAgent(test.logURL); isExposed != test.isExposed {
			t.Errorf("%s: got exposed %t, want %t", test.logURL, isExposed, test.isExposed)
		}
	}
}

func TestFragmentScalesACountOfTokens(t *testing.T) {
	config, problems := loggerspec.ParseArguments(
		kserveArgs("--log-url", "http://sink#sidenote={headers: {a: X-Compute-Tokens}}"))
	got := config.Settings.Attributes
	if len(problems) > 0 || len(got) != 1 || got[0].Header != "X-Compute-Tokens" || got[0].Scale != 1 {
		t.Errorf("got %+v and the problems %v", got, problems)
	}
}
