/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// TestResolve documents the meaning of every logger field. It fails if a field of EventSpec has no case.
func TestResolve(t *testing.T) {
	maxValue := strings.Repeat("x", metadata.MaxValueBytes)

	tests := map[string]struct {
		// The logger, and the annotations and labels of its object, in YAML.
		logger      string
		annotations string
		labels      string

		// wantSettings is the agent settings in YAML. If it is empty, Resolve must return nil.
		wantSettings string
		// wantErrors and wantWarnings are the field paths of the blocking and the non-blocking problems.
		wantErrors   []string
		wantWarnings []string
	}{
		"empty logger": {
			logger:       `{}`,
			wantSettings: `{}`,
		},
		"mode": {
			logger:       `mode: request`,
			wantSettings: `mode: request`,
		},
		"unknown mode": {
			logger:     `mode: some`,
			wantErrors: []string{"logger"},
		},
		"kserve profile": {
			logger:       `profile: kserve`,
			wantSettings: `profile: kserve`,
		},
		"payload None": {
			logger:       `payload: None`,
			wantSettings: `payload: None`,
		},
		"merged streams": {
			logger:       `streams: merged`,
			wantSettings: `streams: merged`,
		},
		"maxPayloadBytes": {
			logger:       `maxPayloadBytes: 900`,
			wantSettings: `maxPayloadBytes: 900`,
		},
		"maxPayloadBytes above memory limit": {
			logger:       `maxPayloadBytes: 1001`,
			wantSettings: `maxPayloadBytes: 1000`,
			wantErrors:   []string{"logger.maxPayloadBytes"},
		},
		"paths": {
			logger:       `paths: [/v1/*, "!/v1/a"]`,
			wantSettings: `paths: [/v1/*, "!/v1/a"]`,
		},
		"path without leading slash": {
			logger:     `paths: [v1]`,
			wantErrors: []string{"logger.paths"},
		},
		"opt-out header": {
			logger:       `payloadOptOutHeader: X-No-Log`,
			wantSettings: `payloadOptOutHeader: X-No-Log`,
		},
		"opt-out header with a value": {
			logger:     `payloadOptOutHeader: "X-Log: no"`,
			wantErrors: []string{"logger.payloadOptOutHeader"},
		},
		"redact": {
			logger:       `redact: {fields: [salary], values: [email], patterns: ["BADGE=B[0-9]+"]}`,
			wantSettings: `{payload: Restricted, redact: {fields: [salary], values: [email], patterns: ["BADGE=B[0-9]+"]}}`,
		},
		"redact with an unknown kind": {
			logger:     `redact: {values: [mail]}`,
			wantErrors: []string{"logger.redact"},
		},
		"sampling": {
			logger:       `sampling: {percent: "0.5"}`,
			wantSettings: `sampling: {percent: 0.5}`,
		},
		"sampled bodies and usage events": {
			logger:       `{sampling: {percent: "5", of: Bodies}, usageEvents: true}`,
			wantSettings: `{sampling: {percent: 5, of: Bodies}, usageEvents: true}`,
		},
		"their defaults, which older sidecars must not see": {
			logger:       `{sampling: {percent: "5", of: Exchanges}, usageEvents: false, profile: kserve}`,
			wantSettings: `{sampling: {percent: 5}, profile: kserve}`,
		},
		"both in the kserve profile": {
			logger:     `{sampling: {percent: "5", of: Bodies}, usageEvents: true, profile: kserve}`,
			wantErrors: []string{"logger.sampling.of", "logger.usageEvents"},
		},
		"sampling of something else": {
			logger:     `sampling: {percent: "5", of: bodies}`,
			wantErrors: []string{"logger"},
		},
		"sampling by a header attribute": {
			logger:       `{sampling: {percent: "1", by: userid}, metadata: [{attribute: userid, header: x-user}]}`,
			wantSettings: `{sampling: {percent: 1, by: userid}, headers: {userid: X-User}}`,
		},
		"sampling by an attribute of the body": {
			logger:       `sampling: {percent: "1", by: genairequestmodel}`,
			wantSettings: `sampling: {percent: 1}`,
			wantErrors:   []string{"logger.sampling.by"},
		},
		"sampling by a fixed value": {
			logger:       `{sampling: {percent: "1", by: sessionid}, metadata: [{attribute: sessionid, value: a}]}`,
			wantSettings: `{sampling: {percent: 1}, metadata: {sessionid: a}}`,
			wantErrors:   []string{"logger.sampling.by"},
		},
		"sampling percent zero": {
			logger:     `sampling: {percent: "0"}`,
			wantErrors: []string{"logger.sampling.percent"},
		},
		"sampling percent above 100": {
			logger:     `sampling: {percent: "100.1"}`,
			wantErrors: []string{"logger.sampling.percent"},
		},
		"sampling percent with exponent": {
			logger:     `sampling: {percent: "1e1"}`,
			wantErrors: []string{"logger.sampling.percent"},
		},

		// Sinks. Resolve validates them, but the caller sets their URLs.
		"url": {
			logger:       `url: "http://h/in?a=1"`,
			wantSettings: `{}`,
		},
		"ref with relative uri": {
			logger:       `sink: {ref: {kind: Broker, name: a}, uri: /in}`,
			wantSettings: `{}`,
		},
		"both sink and url": {
			logger:       `{url: "http://h", sink: {uri: "http://h"}}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.sink", "logger.url"},
		},
		"credentials in url": {
			logger:       `url: "http://me:x@h"`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.url"},
		},
		"credentials in relative uri": {
			logger:       `sink: {ref: {kind: Broker, name: a}, uri: "//me:x@h"}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.sink.uri"},
		},
		"non-HTTP scheme": {
			logger:       `sink: {uri: "kafka://h/topic"}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.sink.uri"},
		},
		"url without host": {
			logger:       `url: /in`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.url"},
		},
		"empty url": {
			logger:       `url: ""`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.url"},
		},
		"url with fragment": {
			logger:       `url: "http://h/#a"`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.url"},
		},
		"url with space": {
			logger:       `url: "http://h/?a=b c"`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.url"},
		},
		"empty sink": {
			logger:       `sink: {}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.sink.ref", "logger.sink.uri"},
		},
		"dead-letter sink with non-HTTP scheme": {
			logger:       `delivery: {deadLetterSink: {uri: "ftp://h"}}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.delivery.deadLetterSink.uri"},
		},

		// Delivery.
		"delivery": {
			logger: `delivery: {retry: 3, backoffPolicy: linear,
				backoffDelay: PT0.2S, timeout: PT5S, retryAfterMax: PT0S}`,
			wantSettings: `delivery: {retry: 3, backoffPolicy: linear,
				backoffDelay: 200ms, timeout: 5s, retryAfterMax: 0s}`,
		},
		"negative retry": {
			logger:     `delivery: {retry: -1}`,
			wantErrors: []string{"logger.delivery.retry"},
		},
		"fewest attempts in flight": {logger: `delivery: {maxInFlight: 1}`, wantSettings: `delivery: {maxInFlight: 1}`},
		"most attempts in flight":   {logger: `delivery: {maxInFlight: 1024}`, wantSettings: `delivery: {maxInFlight: 1024}`},
		"no attempt in flight": {
			logger:     `delivery: {maxInFlight: 0}`,
			wantErrors: []string{"logger.delivery.maxInFlight"},
		},
		"too many attempts in flight": {
			logger:     `delivery: {maxInFlight: 1025}`,
			wantErrors: []string{"logger.delivery.maxInFlight"},
		},
		"unknown backoff policy": {
			logger:     `delivery: {backoffPolicy: random}`,
			wantErrors: []string{"logger.delivery.backoffPolicy"},
		},
		"duration in Go syntax": {
			logger:     `delivery: {timeout: 5s}`,
			wantErrors: []string{"logger.delivery.timeout"},
		},
		"zero timeout": {
			logger:     `delivery: {timeout: PT0S}`,
			wantErrors: []string{"logger.delivery.timeout"},
		},
		"duration in months": {
			logger:     `delivery: {backoffDelay: P1M}`,
			wantErrors: []string{"logger.delivery.backoffDelay"},
		},
		"duration above maximum": {
			logger:     `delivery: {retryAfterMax: PT1H}`,
			wantErrors: []string{"logger.delivery.retryAfterMax"},
		},
		"unsupported format": {
			logger:       `delivery: {format: json}`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.delivery.format"},
		},

		// Attributes.
		"all source kinds": {
			logger: `
metadataAnnotations: [a.b/Cost-Center]
metadata:
- {attribute: tier, label: t}
- {attribute: tenant, header: x-tenant}
- {attribute: site, value: 東京}`,
			annotations:  `a.b/Cost-Center: "7"`,
			labels:       `t: gold`,
			wantSettings: `{metadata: {costcenter: "7", tier: gold, site: 東京}, headers: {tenant: X-Tenant}}`,
		},
		"annotation not on object": {
			logger:       `metadataAnnotations: [team]`,
			wantSettings: `{}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]"},
		},
		"comma-separated keys": {
			logger:       `metadataAnnotations: ["team,owner"]`,
			wantSettings: `{}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]"},
		},
		"empty key": {
			logger:       `metadataAnnotations: [""]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"invalid attribute name": {
			logger:       `metadataAnnotations: [1st]`,
			annotations:  `1st: a`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"reserved attribute name": {
			logger:       `metadata: [{attribute: source, value: a}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"denied annotation key": {
			logger:       `metadataAnnotations: [api-token]`,
			annotations:  `api-token: a`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"deny list ignores attribute names": {
			logger:       `metadata: [{attribute: token, value: a}]`,
			wantSettings: `metadata: {token: a}`,
		},
		"credential header": {
			logger:       `metadata: [{attribute: a, header: Cookie}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"field": {
			logger:       `metadata: [{attribute: feature, field: metadata.feature}]`,
			wantSettings: `fields: {feature: metadata.feature}`,
		},
		"field as JSONPath": {
			logger:       `metadata: [{attribute: a, field: "$.messages[0]"}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"denied field": {
			logger:       `metadata: [{attribute: a, field: metadata.api_key}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"field without requests": {
			logger:       `{mode: response, metadata: [{attribute: a, field: a}]}`,
			wantSettings: `mode: response`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"sampling by a field": {
			logger:       `{sampling: {percent: "1", by: sessionid}, metadata: [{attribute: sessionid, field: a}]}`,
			wantSettings: `{sampling: {percent: 1}, fields: {sessionid: a}}`,
			wantErrors:   []string{"logger.sampling.by"},
		},
		"sources that earlier sidecars do not know": {
			logger: `{mode: response, metadata: [{attribute: a, responseField: a}, {attribute: b, responseHeader: B},
				{attribute: c, baggage: c}, {attribute: d, header: D, scale: 10}]}`,
			wantSettings: `{mode: response,
				sources: {a: {responseField: a}, b: {responseHeader: B}, c: {baggage: c}, d: {header: D, scale: 10}}}`,
		},
		"pseudonyms for attributes from a request": {
			logger: `{redact: {pseudonyms: [a, clientrequestid, parentthreadid, requestid, sessionid, threadid, userid]},
				metadata: [{attribute: a, baggage: a}]}`,
			wantSettings: `{redact: {pseudonyms: [a, clientrequestid, parentthreadid, requestid, sessionid, threadid, userid]},
				payload: Restricted,
				sources: {a: {baggage: a}}}`,
		},
		"short names of pseudonyms": {
			logger:       `{redact: {pseudonyms: [user, session, sessionid]}}`,
			wantSettings: `{redact: {pseudonyms: [user, session, sessionid, userid]}, payload: Restricted}`,
		},
		"pseudonyms that replace nothing": {
			logger:       `{redact: {pseudonyms: [team, usr]}, metadata: [{attribute: team, value: risk}]}`,
			wantSettings: `{redact: {pseudonyms: [team, usr]}, payload: Restricted, metadata: {team: risk}}`,
			wantWarnings: []string{"logger.redact.pseudonyms", "logger.redact.pseudonyms"},
		},
		"sampling by baggage": {
			logger:       `{sampling: {percent: "1", by: a}, metadata: [{attribute: a, baggage: a}]}`,
			wantSettings: `{sampling: {percent: 1}, samplingBySource: a, sources: {a: {baggage: a}}}`,
		},
		"count of tokens": {
			logger:       `{metadata: [{attribute: a, responseHeader: X-Compute-Tokens}]}`,
			wantSettings: `{extendedSources: {a: {responseHeader: X-Compute-Tokens, scale: 1}}}`,
		},
		"response that is never read": {
			logger:       `{mode: request, metadata: [{attribute: a, responseHeader: A}]}`,
			wantSettings: `{mode: request}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"forbidden sources": {
			logger: `metadata: [{attribute: a, responseHeader: Set-Cookie}, {attribute: b, responseHeader: Grpc-Message},
				{attribute: c, baggage: password}, {attribute: d, responseField: user.password}, {attribute: e, value: "1", scale: 2}]`,
			wantSettings: `{}`,
			wantErrors: []string{
				"logger.metadata[0]", "logger.metadata[1]", "logger.metadata[2]", "logger.metadata[3]", "logger.metadata[4]",
			},
		},
		"invalid header name": {
			logger:       `metadata: [{attribute: a, header: "x y"}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0]"},
		},
		"no source": {
			logger:       `metadata: [{attribute: a, value: ""}]`,
			wantSettings: `{}`,
			wantErrors: []string{
				"logger.metadata[0].annotation",
				"logger.metadata[0].label",
				"logger.metadata[0].namespaceAnnotation",
				"logger.metadata[0].namespaceLabel",
				"logger.metadata[0].header",
				"logger.metadata[0].field",
				"logger.metadata[0].baggage",
				"logger.metadata[0].responseHeader",
				"logger.metadata[0].responseField",
				"logger.metadata[0].value",
			},
		},
		"two sources": {
			logger:       `metadata: [{attribute: a, label: a, value: a}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0].label", "logger.metadata[0].value"},
		},
		"duplicate attribute": {
			logger:       `{metadataAnnotations: [team], metadata: [{attribute: team, value: b}]}`,
			annotations:  `team: a`,
			wantSettings: `metadata: {team: a}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]", "logger.metadata[0]"},
		},
		"multi-line value": {
			logger:       `metadataAnnotations: [a, b]`,
			annotations:  `{a: "x\ny", b: c}`,
			wantSettings: `metadata: {b: c}`,
			wantErrors:   []string{"metadata.annotations[a]", "logger.metadataAnnotations[0]"},
		},
		"denied value": {
			logger:       `{metadataAnnotations: [a], metadata: [{attribute: b, value: top-secret}]}`,
			annotations:  `{a: top-secret}`,
			wantSettings: `{}`,
			wantErrors:   []string{"metadata.annotations[a]", "logger.metadataAnnotations[0]", "logger.metadata[0]"},
		},
		"values above 4 KiB in total": {
			logger:       `metadataAnnotations: [a, b, c, d]`,
			annotations:  fmt.Sprintf(`{a: %[1]s, b: %[1]s, c: %[1]s, d: %[1]s}`, maxValue),
			wantSettings: fmt.Sprintf(`metadata: {a: %[1]s, b: %[1]s, c: %[1]s}`, maxValue),
			wantErrors:   []string{"metadata.annotations[d]", "logger.metadataAnnotations[3]"},
		},
		"values outside ASCII count with their encoded copy": {
			logger:       `metadataAnnotations: [a, b]`,
			annotations:  fmt.Sprintf(`{a: %[1]s, b: %[1]s}`, strings.Repeat("東", 171)),
			wantSettings: fmt.Sprintf(`metadata: {a: %s}`, strings.Repeat("東", 171)),
			wantErrors:   []string{"metadata.annotations[b]", "logger.metadataAnnotations[1]"},
		},
		"the kserve profile counts each value twice": {
			logger:       `{profile: kserve, metadataAnnotations: [a, b]}`,
			annotations:  fmt.Sprintf(`{a: %[1]s, b: %[1]s}`, maxValue),
			wantSettings: fmt.Sprintf(`{profile: kserve, metadata: {a: %s}}`, maxValue),
			wantErrors:   []string{"metadata.annotations[b]", "logger.metadataAnnotations[1]"},
		},
		"maximum number of attributes": {
			logger: `metadata: [` + repeatEntry(31, "{attribute: a%d, value: x}") +
				`, {attribute: b, header: b}]`,
			wantSettings: `{metadata: {` + repeatEntry(31, "a%d: x") + `}, headers: {b: B}}`,
		},
		"too many attributes": {
			logger:       `metadata: [` + repeatEntry(34, "{attribute: a%d, value: x}") + `]`,
			wantSettings: `metadata: {` + repeatEntry(32, "a%d: x") + `}`,
			wantErrors:   []string{"logger.metadataAnnotations", "logger.metadata"},
		},

		// Patterns. A problem with a matched annotation is only a warning, because another tool might have set it.
		"pattern": {
			logger:       `metadataAnnotations: [a.b/*]`,
			annotations:  `{a.b/Te-Am: a, a.b: b, x.a.b/c: c, team: d}`,
			wantSettings: `metadata: {team: a}`,
		},
		"pattern with partial name": {
			logger:       `metadataAnnotations: [a.b/c*]`,
			annotations:  `a.b/cd: a`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"pattern without prefix": {
			logger:       `metadataAnnotations: ["*"]`,
			annotations:  `a: a`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"denied pattern": {
			logger:       `metadataAnnotations: [token.a/*]`,
			annotations:  `token.a/b: a`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadataAnnotations[0]"},
		},
		"pattern in metadata entry": {
			logger:       `metadata: [{attribute: a, annotation: a.b/*}]`,
			wantSettings: `{}`,
			wantErrors:   []string{"logger.metadata[0].annotation"},
		},
		"first of two colliding matches wins": {
			logger:       `metadataAnnotations: [a.b/*]`,
			annotations:  `{a.b/te-am: a, a.b/team: b}`,
			wantSettings: `metadata: {team: a}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]"},
		},
		"match that is also listed": {
			logger:       `metadataAnnotations: [a.b/*, a.b/team]`,
			annotations:  `a.b/team: a`,
			wantSettings: `metadata: {team: a}`,
		},
		"matches with invalid attribute names": {
			logger:       `metadataAnnotations: [a.b/*]`,
			annotations:  `{a.b/1st: a, a.b/source: b}`,
			wantSettings: `{}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]", "logger.metadataAnnotations[0]"},
		},
		"matches with denied key or value": {
			logger:       `metadataAnnotations: [a.b/*]`,
			annotations:  `{a.b/token: a, a.b/c: top-secret, a.b/d: d}`,
			wantSettings: `metadata: {d: d}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]", "logger.metadataAnnotations[0]"},
		},
		"match collides with label attribute": {
			logger:       `{metadataAnnotations: [a.b/*], metadata: [{attribute: team, label: team}]}`,
			annotations:  `a.b/team: a`,
			wantSettings: `{}`,
			wantWarnings: []string{"logger.metadata[0]", "logger.metadataAnnotations[0]"},
		},
		"too many matches": {
			logger:       `metadataAnnotations: [a.b/*]`,
			annotations:  "{" + repeatEntry(33, "a.b/a%02d: x") + "}",
			wantSettings: `metadata: {` + repeatEntry(32, "a%02d: x") + `}`,
			wantWarnings: []string{"logger.metadataAnnotations[0]"},
		},
	}

	policy := loggerspec.DefaultPolicy()
	policy.DefaultMaxPayloadBytes = 0
	policy.PayloadBytesLimit = 1000
	policy.DeniedValues = append(policy.DeniedValues, regexp.MustCompile("^top-"))

	var allLoggers []string
	for name, test := range tests {
		allLoggers = append(allLoggers, test.logger)
		t.Run(name, func(t *testing.T) {
			spec := loggerspec.Spec{FieldPath: "logger"}
			var object metadata.Object
			unmarshalYAML(t, test.logger, &spec)
			unmarshalYAML(t, test.annotations, &object.Annotations)
			unmarshalYAML(t, test.labels, &object.Labels)

			settings, problems := loggerspec.Resolve(spec, object, policy)

			assertProblems(t, problems, test.wantErrors, test.wantWarnings)
			assertSettings(t, settings, test.wantSettings)
		})
	}

	allLoggersYAML := strings.Join(allLoggers, "\n")
	for field := range reflect.TypeFor[loggerspec.EventSpec]().Fields() {
		jsonName, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if !strings.Contains(allLoggersYAML, jsonName+": ") {
			t.Errorf("no test case covers the field %s", jsonName)
		}
	}
}

func TestResolveDeniesSessionHeaders(t *testing.T) {
	policy := loggerspec.DefaultPolicy()
	policy.DeniedAnnotations = metadata.Denylist{"x-claude-*"}

	settings, _ := loggerspec.Resolve(loggerspec.Spec{}, metadata.Object{}, policy)

	want := []string{"X-Claude-Code-Session-Id", "X-Claude-Code-Agent-Id", "X-Claude-Code-Parent-Agent-Id"}
	if !slices.Equal(settings.DeniedHeaders, want) {
		t.Errorf("got denied headers %q, want %q", settings.DeniedHeaders, want)
	}
}

func TestResolveAppliesClusterPolicy(t *testing.T) {
	policy := loggerspec.Policy{Restrictions: agentconfig.Restrictions{OmitsBodies: true}, DefaultMaxPayloadBytes: 7}
	spec := loggerspec.Spec{EventSpec: loggerspec.EventSpec{Payload: agentconfig.PayloadAll}}

	settings, problems := loggerspec.Resolve(spec, metadata.Object{}, policy)

	if len(problems) > 0 {
		t.Fatalf("got problems %v, want none", problems)
	}
	if settings.Payload != agentconfig.PayloadNone {
		t.Errorf("got payload %q, want %q", settings.Payload, agentconfig.PayloadNone)
	}
	if settings.MaxPayloadBytes != 7 {
		t.Errorf("got maxPayloadBytes %d, want 7", settings.MaxPayloadBytes)
	}
	// The policy denies no values. With an empty list, agents would fall back to the default deny list.
	if len(settings.DeniedValues) == 0 {
		t.Error("got no deniedValues, want a list that overrides the default")
	}
}

func assertProblems(t *testing.T, problems []loggerspec.Problem, wantErrors, wantWarnings []string) {
	t.Helper()
	var gotErrors, gotWarnings []string
	for _, problem := range problems {
		if problem.Blocking {
			gotErrors = append(gotErrors, problem.Fields...)
		} else {
			gotWarnings = append(gotWarnings, problem.Fields...)
		}
		if message := problem.String(); message == "" || strings.Contains(message, "top-secret") {
			t.Errorf("got message %q, want a non-empty message without the denied value", message)
		}
	}
	if !slices.Equal(gotErrors, wantErrors) {
		t.Errorf("got errors at %q, want %q; problems: %v", gotErrors, wantErrors, problems)
	}
	if !slices.Equal(gotWarnings, wantWarnings) {
		t.Errorf("got warnings at %q, want %q; problems: %v", gotWarnings, wantWarnings, problems)
	}
}

// assertSettings compares settings with wantYAML, ignoring DeniedValues. An empty wantYAML stands for nil.
func assertSettings(t *testing.T, settings *agentconfig.Settings, wantYAML string) {
	t.Helper()
	if wantYAML == "" {
		if settings != nil {
			t.Errorf("got settings %+v, want nil", settings)
		}
		return
	}
	if settings == nil {
		t.Errorf("got nil settings, want %s", wantYAML)
		return
	}

	settings.DeniedValues = nil
	var got, want any
	unmarshalYAML(t, string(settings.Marshal()), &got)
	unmarshalYAML(t, wantYAML, &want)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got settings %v, want %v", got, want)
	}
}

func unmarshalYAML(t *testing.T, data string, target any) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(data), target); err != nil {
		t.Fatalf("unmarshal %q: %v", data, err)
	}
}

// repeatEntry formats each index from 0 to count-1 and joins the results with commas, as in "a0, a1, a2".
func repeatEntry(count int, format string) string {
	var entries []string
	for i := range count {
		entries = append(entries, fmt.Sprintf(format, i))
	}
	return strings.Join(entries, ", ")
}
