/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func TestConditionsAreValidated(t *testing.T) {
	const verdict = "metadata: [{attribute: verdict, responseField: label}]"
	long := "subject = '" + strings.Repeat("a", agentconfig.MaxConditionBytes-len("subject = ''")) + "'"
	most := slices.Repeat([]string{long}, agentconfig.MaxConditions)
	tests := []struct {
		logger     string
		always     []string
		want       string
		isBlocking bool
	}{
		{logger: verdict, always: []string{"verdict LIKE 'unsafe%'", "NOT EXISTS Verdict", "durationms > 10000"}},
		{logger: "mode: response", always: []string{"sessionid = 'a' AND cancelled = 'during_output'"}},
		{logger: "metadata: [{attribute: userid, header: X-User}]", always: []string{"userid = 'a'"}},
		{logger: "metadataAnnotations: [team]", always: []string{"team = 'a'"}},
		{logger: "metadataAnnotations: [example.com/*]", always: []string{"team = 'a'"}},
		{always: most},

		{always: []string{"TRUE", "verdict LIKE"}, want: "always[1]] must be CloudEvents SQL", isBlocking: true},
		{always: []string{"durationms > 0.8"}, want: "always[0]] CloudEvents SQL compares only", isBlocking: true},
		{always: []string{long + " "}, want: "always[0]] must have at most 1024 bytes", isBlocking: true},
		{always: append(most, "TRUE"), want: "always] must have at most 16", isBlocking: true},
		{logger: "mode: request", always: []string{"TRUE"}, want: "always] the mode request", isBlocking: true},
		{logger: "profile: kserve", always: []string{"TRUE"}, want: "always] the profile kserve", isBlocking: true},

		{logger: verdict, always: []string{"TRUE", "verdikt = 'a' OR verdikt = 'b'"}, want: "[1]] a condition never sees"},
		{logger: verdict + ", payload: None", always: []string{"verdict = 'a'"}, want: "payload is None"},
		{always: []string{"bodybytes > 1"}, want: "depends on sampling"},
		{always: []string{"genairequestmodel = 'a'"}, want: "response events do not have it"},
		{always: []string{"userid = 'a'"}, want: "response events do not have it"},
	}
	for _, test := range tests {
		var spec loggerspec.Spec
		if err := yaml.Unmarshal([]byte("{"+test.logger+"}"), &spec); err != nil {
			t.Fatal(err)
		}
		spec.Sampling = &loggerspec.Sampling{Percent: "5", Always: test.always}
		settings, problems := loggerspec.Resolve(spec, metadata.Object{}, loggerspec.DefaultPolicy())
		var got []string
		for _, problem := range problems {
			if problem.Reason != loggerspec.AttributeMissing {
				got = append(got, fmt.Sprint(problem.Fields, " ", problem, " ", problem.Blocking))
			}
		}
		isAsWanted := len(got) == 1 && strings.Contains(got[0], test.want) &&
			strings.HasSuffix(got[0], fmt.Sprint(test.isBlocking))
		if (test.want == "" && len(got) > 0) || (test.want != "" && !isAsWanted) || (settings == nil) != test.isBlocking {
			t.Errorf("%s, %.80q: got %q, want %q", test.logger, test.always, got, test.want)
		}
	}
}

func TestConditionsInArguments(t *testing.T) {
	const url = "http://sink#sidenote={sampling: {percent: 5, always: [subject LIKE '%25bad%25']}}"
	config, problems := loggerspec.ParseArguments(kserveArgs("--log-url", url))
	settings := config.SettingsFor(nil)
	if len(problems) > 0 || !slices.Equal(settings.Sampling.Always, []string{"subject LIKE '%bad%'"}) {
		t.Errorf("got %q and the problems %v, want the decoded condition", settings.Sampling.Always, problems)
	}
	if ignored := settings.FieldsNewerThan(3); !slices.Equal(ignored, []string{"sampling.always"}) {
		t.Errorf("got %q as ignored by release 0.6, want sampling.always", ignored)
	}

	_, problems = loggerspec.ParseArguments([]string{"--settings={sampling: {always: [durationms > 1]}}"})
	if !strings.Contains(fmt.Sprint(problems), "sampling.always: needs sampling.percent") {
		t.Errorf("got %v, want an error about the percentage", problems)
	}
}
