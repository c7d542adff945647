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

	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

func read(t *testing.T, text string, into any) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
		t.Fatal(err)
	}
}

// list returns many entries, such as a0, a1, a2.
func list(count int, entry string) string {
	var entries []string
	for i := range count {
		entries = append(entries, fmt.Sprintf(entry, i))
	}
	return strings.Join(entries, ", ")
}

// TestWhatALoggerMeans has a row for each thing that an owner may write.
func TestWhatALoggerMeans(t *testing.T) {
	long, written := strings.Repeat("x", metadata.MaxValueBytes), ""
	for name, test := range map[string]struct {
		// logger is in YAML, and so are the annotations and labels of the object.
		logger, annotations, labels string
		// settings are the document that agents get, without an empty metadata. It is empty if they keep their last one.
		settings string
		// refused are the fields for which admission refuses the object, and told those that the owner hears of.
		refused, told string
	}{
		"nothing":                       {logger: `{}`, settings: `{}`},
		"a side of the exchange":        {logger: `mode: request`, settings: `mode: request`},
		"an unknown side":               {logger: `mode: some`, refused: "l"},
		"the events of KServe":          {logger: `profile: kserve`, settings: `profile: kserve`},
		"no bodies":                     {logger: `payload: None`, settings: `payload: None`},
		"merged streams":                {logger: `streams: merged`, settings: `streams: merged`},
		"larger bodies":                 {logger: `maxPayloadBytes: 900`, settings: `maxPayloadBytes: 900`},
		"bodies that no memory takes":   {logger: `maxPayloadBytes: 1001`, settings: `maxPayloadBytes: 1000`, refused: "l.maxPayloadBytes"},
		"some paths":                    {logger: `paths: [/v1/*, "!/v1/a"]`, settings: `paths: [/v1/*, "!/v1/a"]`},
		"a path that is none":           {logger: `paths: [v1]`, refused: "l.paths"},
		"a sample":                      {logger: `sampling: {percent: "0.5"}`, settings: `sampling: {percent: 0.5}`},
		"a sample of nothing":           {logger: `sampling: {percent: "0"}`, refused: "l.sampling.percent"},
		"a sample of more than all":     {logger: `sampling: {percent: "100.1"}`, refused: "l.sampling.percent"},
		"a percentage with an exponent": {logger: `sampling: {percent: "1e1"}`, refused: "l.sampling.percent"},

		// Sinks. Their addresses are the caller's.
		"a URL":                             {logger: `url: "http://h/in?a=1"`, settings: `{}`},
		"a path beside a ref":               {logger: `sink: {ref: {kind: Broker, name: a}, uri: /in}`, settings: `{}`},
		"two sinks":                         {logger: `{url: "http://h", sink: {uri: "http://h"}}`, settings: `{}`, refused: "l.sink l.url"},
		"credentials in a URL":              {logger: `url: "http://me:x@h"`, settings: `{}`, refused: "l.url"},
		"credentials beside a ref":          {logger: `sink: {ref: {kind: Broker, name: a}, uri: "//me:x@h"}`, settings: `{}`, refused: "l.sink.uri"},
		"a URL of another kind":             {logger: `sink: {uri: "kafka://h/topic"}`, settings: `{}`, refused: "l.sink.uri"},
		"a URL without a host":              {logger: `url: /in`, settings: `{}`, refused: "l.url"},
		"an empty URL":                      {logger: `url: ""`, settings: `{}`, refused: "l.url"},
		"a fragment":                        {logger: `url: "http://h/#a"`, settings: `{}`, refused: "l.url"},
		"a space in a URL":                  {logger: `url: "http://h/?a=b c"`, settings: `{}`, refused: "l.url"},
		"a sink that is nothing":            {logger: `sink: {}`, settings: `{}`, refused: "l.sink.ref l.sink.uri"},
		"a dead letter sink of another one": {logger: `delivery: {deadLetterSink: {uri: "ftp://h"}}`, settings: `{}`, refused: "l.delivery.deadLetterSink.uri"},

		"a delivery": {
			logger:   `delivery: {retry: 3, backoffPolicy: linear, backoffDelay: PT0.2S, timeout: PT5S, retryAfterMax: PT0S}`,
			settings: `delivery: {retry: 3, backoffPolicy: linear, backoffDelay: 200ms, timeout: 5s, retryAfterMax: 0s}`,
		},
		"fewer retries than none":    {logger: `delivery: {retry: -1}`, refused: "l.delivery.retry"},
		"an unknown policy":          {logger: `delivery: {backoffPolicy: random}`, refused: "l.delivery.backoffPolicy"},
		"a duration as Go writes it": {logger: `delivery: {timeout: 5s}`, refused: "l.delivery.timeout"},
		"a timeout of nothing":       {logger: `delivery: {timeout: PT0S}`, refused: "l.delivery.timeout"},
		"a month":                    {logger: `delivery: {backoffDelay: P1M}`, refused: "l.delivery.backoffDelay"},
		"an hour":                    {logger: `delivery: {retryAfterMax: PT1H}`, refused: "l.delivery.retryAfterMax"},
		"an encoding":                {logger: `delivery: {format: json}`, settings: `{}`, refused: "l.delivery.format"},

		// Attributes.
		"each source": {
			logger:      `{metadataAnnotations: [a.b/Cost-Center], metadata: [{attribute: tier, label: t}, {attribute: tenant, header: x-tenant}, {attribute: site, value: 東京}]}`,
			annotations: `a.b/Cost-Center: "7"`, labels: `t: gold`,
			settings: `{metadata: {costcenter: "7", tier: gold, site: 東京}, headers: {tenant: X-Tenant}}`,
		},
		"an annotation that the object lacks": {logger: `metadataAnnotations: [team]`, settings: `{}`, told: "l.metadataAnnotations[0]"},
		"several keys in one":                 {logger: `metadataAnnotations: ["team,owner"]`, settings: `{}`, told: "l.metadataAnnotations[0]"},
		"an empty key":                        {logger: `metadataAnnotations: [""]`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"a name that is none":                 {logger: `metadataAnnotations: [1st]`, annotations: `1st: a`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"a reserved name":                     {logger: `metadata: [{attribute: source, value: a}]`, settings: `{}`, refused: "l.metadata[0]"},
		"a name that tells of a secret":       {logger: `metadataAnnotations: [api-token]`, annotations: `api-token: a`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"an attribute that is named so":       {logger: `metadata: [{attribute: token, value: a}]`, settings: `metadata: {token: a}`},
		"a header with credentials":           {logger: `metadata: [{attribute: a, header: Cookie}]`, settings: `{}`, refused: "l.metadata[0]"},
		"a header that HTTP doesn't have":     {logger: `metadata: [{attribute: a, header: "x y"}]`, settings: `{}`, refused: "l.metadata[0]"},
		"no source":                           {logger: `metadata: [{attribute: a, value: ""}]`, settings: `{}`, refused: "l.metadata[0].annotation l.metadata[0].label l.metadata[0].header l.metadata[0].value"},
		"two sources":                         {logger: `metadata: [{attribute: a, label: a, value: a}]`, settings: `{}`, refused: "l.metadata[0].label l.metadata[0].value"},
		"one attribute twice": {
			logger: `{metadataAnnotations: [team], metadata: [{attribute: team, value: b}]}`, annotations: `team: a`,
			settings: `metadata: {team: a}`, refused: "l.metadataAnnotations[0] l.metadata[0]",
		},
		"a value of two lines": {logger: `metadataAnnotations: [a, b]`, annotations: `{a: "x\ny", b: c}`, settings: `metadata: {b: c}`, refused: "metadata.annotations[a] l.metadataAnnotations[0]"},
		"a value that must not be sent": {
			logger: `{metadataAnnotations: [a], metadata: [{attribute: b, value: top-secret}]}`, annotations: `{a: top-secret}`,
			settings: `{}`, refused: "metadata.annotations[a] l.metadataAnnotations[0] l.metadata[0]",
		},
		"values over 4 KiB in all": {
			logger:      `metadataAnnotations: [a, b, c, d]`,
			annotations: fmt.Sprintf(`{a: %s, b: %s, c: %s, d: %s}`, long, long, long, long),
			settings:    fmt.Sprintf(`metadata: {a: %s, b: %s, c: %s}`, long, long, long), refused: "metadata.annotations[d] l.metadataAnnotations[3]",
		},
		"32 attributes": {
			logger:   `metadata: [` + list(31, "{attribute: a%d, value: x}") + `, {attribute: b, header: b}]`,
			settings: `{metadata: {` + list(31, "a%d: x") + `}, headers: {b: B}}`,
		},
		"34 attributes": {
			logger:   `metadata: [` + list(34, "{attribute: a%d, value: x}") + `]`,
			settings: `metadata: {` + list(32, "a%d: x") + `}`, refused: "l.metadataAnnotations l.metadata",
		},

		// Patterns. Nobody is refused for what another tool has written.
		"a pattern": {
			logger: `metadataAnnotations: [a.b/*]`, annotations: `{a.b/Te-Am: a, a.b: b, x.a.b/c: c, team: d}`, settings: `metadata: {team: a}`,
		},
		"a pattern of another form":   {logger: `metadataAnnotations: [a.b/c*]`, annotations: `a.b/cd: a`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"a pattern of everything":     {logger: `metadataAnnotations: ["*"]`, annotations: `a: a`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"a pattern that is denied":    {logger: `metadataAnnotations: [token.a/*]`, annotations: `token.a/b: a`, settings: `{}`, refused: "l.metadataAnnotations[0]"},
		"a pattern for one attribute": {logger: `metadata: [{attribute: a, annotation: a.b/*}]`, settings: `{}`, refused: "l.metadata[0].annotation"},
		"the first of two matches":    {logger: `metadataAnnotations: [a.b/*]`, annotations: `{a.b/te-am: a, a.b/team: b}`, settings: `metadata: {team: a}`, told: "l.metadataAnnotations[0]"},
		"a match that is also listed": {logger: `metadataAnnotations: [a.b/*, a.b/team]`, annotations: `a.b/team: a`, settings: `metadata: {team: a}`},
		"a match without a name":      {logger: `metadataAnnotations: [a.b/*]`, annotations: `{a.b/1st: a, a.b/source: b}`, settings: `{}`, told: "l.metadataAnnotations[0] l.metadataAnnotations[0]"},
		"a match that is denied":      {logger: `metadataAnnotations: [a.b/*]`, annotations: `{a.b/token: a, a.b/c: top-secret, a.b/d: d}`, settings: `metadata: {d: d}`, told: "l.metadataAnnotations[0] l.metadataAnnotations[0]"},
		"a match whose name is a label's": {
			logger: `{metadataAnnotations: [a.b/*], metadata: [{attribute: team, label: team}]}`, annotations: `a.b/team: a`,
			settings: `{}`, told: "l.metadata[0] l.metadataAnnotations[0]",
		},
		"33 matches": {
			logger: `metadataAnnotations: [a.b/*]`, annotations: "{" + list(33, "a.b/a%02d: x") + "}",
			settings: `metadata: {` + list(32, "a%02d: x") + `}`, told: "l.metadataAnnotations[0]",
		},
	} {
		written += test.logger + "\n"
		t.Run(name, func(t *testing.T) {
			l, object := loggerspec.Spec{FieldPath: "l"}, metadata.Object{}
			read(t, test.logger, &l)
			read(t, test.annotations, &object.Annotations)
			read(t, test.labels, &object.Labels)
			rules := loggerspec.DefaultPolicy()
			rules.DefaultMaxPayloadBytes, rules.PayloadBytesLimit = 0, 1000
			rules.DeniedValues = append(rules.DeniedValues, regexp.MustCompile("^top-"))
			settings, problems := loggerspec.Resolve(l, object, rules)
			var refused, told []string
			for _, problem := range problems {
				if problem.Blocking {
					refused = append(refused, problem.Fields...)
				} else {
					told = append(told, problem.Fields...)
				}
				if text := problem.String(); text == "" || strings.Contains(text, "top-secret") {
					t.Errorf("it says %q", text)
				}
			}
			if got := strings.Join(refused, " "); got != test.refused {
				t.Errorf("refused for %q, want %q: %v", got, test.refused, problems)
			}
			if got := strings.Join(told, " "); got != test.told {
				t.Errorf("told of %q, want %q: %v", got, test.told, problems)
			}
			if settings == nil || test.settings == "" {
				if settings != nil || test.settings != "" {
					t.Errorf("settings %+v, want %q", settings, test.settings)
				}
				return
			}
			settings.DeniedValues = nil
			var got, want any
			read(t, string(settings.Marshal()), &got)
			read(t, test.settings, &want)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("settings %v\nwant %v", got, want)
			}
		})
	}
	for field := range reflect.TypeFor[loggerspec.EventSpec]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); !strings.Contains(written, name+": ") {
			t.Errorf("no row says what %s means", name)
		}
	}
}

// TestTheClusterHasTheLastWord has rules that are stricter than the logger.
func TestTheClusterHasTheLastWord(t *testing.T) {
	rules := loggerspec.Policy{Payload: "None", DefaultMaxPayloadBytes: 7}
	settings, problems := loggerspec.Resolve(loggerspec.Spec{EventSpec: loggerspec.EventSpec{Payload: "All"}}, metadata.Object{}, rules)
	if len(problems) > 0 || settings.Payload != "None" || settings.MaxPayloadBytes != 7 {
		t.Errorf("%+v, %v", settings, problems)
	}
	// Without a list of the cluster's own, agents would have the default one.
	if slices.Equal(settings.DeniedValues, nil) {
		t.Error("agents deny values that the cluster permits")
	}
}
