/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection_test

import (
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

var teamNamespace = &metav1.ObjectMeta{Name: "team", Labels: map[string]string{bindings.IncludeLabelKey: "true"}}

// parseBinding parses "NAME[/EFFECT] {logger}". A name in capitals is that of a ClusterLoggerBinding.
func parseBinding(text string) selection.Binding {
	name, logger, _ := strings.Cut(text, " ")
	name, effect, _ := strings.Cut(name, "/")
	manifest := "{metadata: {name: " + name + "}, spec: {effect: '" + effect + "', logger: " + logger + "}}"
	if name == strings.ToUpper(name) {
		return selection.FromClusterBinding(fixture.FromYAML[bindingsv1beta1.ClusterLoggerBinding](manifest))
	}
	return selection.FromLoggerBinding(fixture.FromYAML[bindingsv1beta1.LoggerBinding](
		manifest, "{metadata: {namespace: team}, spec: {subject: {selector: {}}}}"))
}

func TestDecide(t *testing.T) {
	const (
		redact = "redact: {fields: [salary]}"
		optOut = "payloadOptOutHeader: X-No-Log"
		sink   = "url: 'http://audit'"
	)
	for _, test := range []struct {
		bindings                []string
		winner, held, overruled string
	}{
		{[]string{"A {" + redact + "}"}, "", "redact", ""},
		{[]string{"A/Log {" + redact + "}"}, "A", "redact", ""},
		{[]string{"A/Log {" + redact + "}", "b {}"}, "b", "redact", ""},
		{[]string{"a {" + redact + "}"}, "a", "redact", ""},
		{[]string{"a/Amend {" + redact + "}"}, "", "redact", ""},
		{[]string{"A/Amend {" + optOut + "}", "b {}"}, "b", "payloadOptOutHeader", ""},
		{[]string{"A {" + redact + "}", "b {}"}, "b", "redact", ""},
		{[]string{"A {payload: None, " + optOut + "}", "B {}"}, "B", "payload: None and payloadOptOutHeader", ""},
		{[]string{"a {payload: None, paths: []}", "b {}"}, "b", "payload: None", ""},
		{[]string{"A {redact: {}}", "b {}"}, "b", "", ""},
		{[]string{"A {" + redact + "}", "b {payload: None}"}, "b", "payload: None and redact", ""},
		{[]string{"a {}", "b {" + optOut + "}"}, "a", "payloadOptOutHeader", ""},

		// These keep their rank. A team yields only if they name their sink.
		{[]string{"A {}", "b {" + redact + "}"}, "A", "redact", ""},
		{[]string{"A {" + sink + "}", "b {" + redact + "}"}, "A", "", "redact"},
		{[]string{"A {" + sink + "}", "b/Amend {" + redact + "}"}, "A", "", "redact"},
		{[]string{"A {" + optOut + "}", "b {payload: None}"}, "A", "payloadOptOutHeader and payload: None", ""},
		{[]string{"A {payload: None, " + sink + "}", "b {" + redact + "}"}, "A", "payload: None", ""},
		{[]string{"A {payload: All, " + redact + "}", "b {}"}, "A", "redact", ""},
		{[]string{"A {" + sink + ", " + redact + "}", "b {" + redact + "}"}, "A", "redact", ""},
		{[]string{"A {" + sink + ", " + redact + "}", "b {redact: {values: [email]}}"}, "A", "redact", "redact"},
		{[]string{"A {" + sink + ", " + optOut + "}", "b {payloadOptOutHeader: x-no-log}"}, "A", "payloadOptOutHeader", ""},
	} {
		for range 2 {
			var all []selection.Binding
			for _, text := range test.bindings {
				all = append(all, parseBinding(text))
			}
			decision := selection.NewNamespace(teamNamespace, all, new(duckv1.KReference)).Decide(new(metav1.ObjectMeta))
			got := []string{"", decision.Restrictions.Fields(), decision.Overruled.Fields()}
			if decision.Winner != nil {
				got[0] = decision.Winner.Name
			}
			if want := []string{test.winner, test.held, test.overruled}; !slices.Equal(got, want) {
				t.Errorf("%q: got %q, want %q", test.bindings, got, want)
			}
			slices.Reverse(test.bindings)
		}
	}
}
