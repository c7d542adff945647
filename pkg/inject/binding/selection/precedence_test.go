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

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// parseBinding parses "NAME {logger}". A name in capitals is that of a ClusterLoggerBinding.
func parseBinding(text string) selection.Binding {
	name, logger, _ := strings.Cut(text, " ")
	meta := metav1.ObjectMeta{Name: name}
	if name != strings.ToUpper(name) {
		meta.Namespace = "team"
	}
	return selection.NewBinding(&meta, "", fixture.FromYAML[v1beta1.LoggerSpec](logger))
}

func TestDecide(t *testing.T) {
	const (
		redact = "redact: {fields: [salary]}"
		optOut = "payloadOptOutHeader: X-No-Log"
	)
	for _, test := range []struct {
		bindings                []string
		winner, held, overruled string
	}{
		{[]string{"A {" + redact + "}"}, "A", "redact", ""},
		{[]string{"A {" + redact + "}", "b {}"}, "b", "redact", ""},
		{[]string{"A {payload: None, " + optOut + "}", "B {}"}, "B", "payload: None and payloadOptOutHeader", ""},
		{[]string{"a {payload: None, paths: []}", "b {}"}, "b", "payload: None", ""},
		{[]string{"A {redact: {}}", "b {}"}, "b", "", ""},
		{[]string{"A {" + redact + "}", "b {payload: None}"}, "b", "payload: None and redact", ""},
		{[]string{"a {}", "b {" + optOut + "}"}, "a", "payloadOptOutHeader", ""},

		// These keep their rank.
		{[]string{"A {}", "b {" + redact + "}"}, "A", "", "redact"},
		{[]string{"A {" + optOut + "}", "b {payload: None}"}, "A", "payloadOptOutHeader", "payload: None"},
		{[]string{"A {payload: None, url: 'http://a'}", "b {" + redact + "}"}, "A", "payload: None", ""},
		{[]string{"A {payload: All, " + redact + "}", "b {}"}, "A", "redact", ""},
		{[]string{"A {mode: request, " + redact + "}", "b {" + redact + "}"}, "A", "redact", ""},
		{[]string{"A {mode: request, " + redact + "}", "b {redact: {values: [email]}}"}, "A", "redact", "redact"},
		{[]string{"A {" + optOut + "}", "b {payloadOptOutHeader: x-no-log}"}, "A", "payloadOptOutHeader", ""},
	} {
		for range 2 {
			var bindings []selection.Binding
			for _, text := range test.bindings {
				bindings = append(bindings, parseBinding(text))
			}
			decision := selection.Decide(bindings)
			got := []string{bindings[decision.Winner].Name, decision.Restrictions.Fields(), decision.Overruled.Fields()}
			if want := []string{test.winner, test.held, test.overruled}; !slices.Equal(got, want) {
				t.Errorf("%q: got %q, want %q", test.bindings, got, want)
			}
			slices.Reverse(test.bindings)
		}
	}
}
