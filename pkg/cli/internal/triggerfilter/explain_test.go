/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package triggerfilter_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
)

var responses = triggerfilter.Events{
	Fixed:   map[string]string{"type": "inference.response", "source": "m", "team": "risk"},
	Varying: []string{"statuscode", "datacontenttype"},
}

func describe(explanation triggerfilter.Explanation) string {
	verdict := []string{"never", "depends", "always"}[explanation.Match]
	if explanation.Match == triggerfilter.Always {
		return verdict
	}
	return verdict + ": " + strings.Join(explanation.Attributes, ", ")
}

func TestExplain(t *testing.T) {
	tests := []struct{ filter, want string }{
		{`{"exact":{"team":"risk","source":"m"}}`, "always"},
		{`{"exact":{"team":"rsik","source":"m"}}`, "never: team"},
		{`{"exact":{"taem":"risk"}}`, "never: taem"},
		{`{"exact":{"team":"risk","statuscode":"200"}}`, "depends: statuscode"},
		{`{"exact":{"team":"ads","statuscode":"200"}}`, "never: team"},
		{`{"prefix":{"datamediatype":"text/"}}`, "depends: datamediatype"},
		{`{"prefix":{"knativearrivaltime":"2026"}}`, "depends: knativearrivaltime"},
		{`{"suffix":{"type":".request"}}`, "never: type"},
		{`{"not":{"exact":{"team":"risk"}}}`, "never: team"},
		{`{"not":{"exact":{"missing":"x"}}}`, "always"},
		{`{"any":[{"exact":{"team":"a"}},{"exact":{"team":"b"}}]}`, "never: team"},
		{`{"any":[{"exact":{"team":"a"}},{"exact":{"statuscode":"500"}}]}`, "depends: statuscode"},
		{`{"any":[{"exact":{"statuscode":"500"}},{"exact":{"team":"risk"}}]}`, "always"},
		{`{"cesql":"(TEAM = 'ads') AND (statuscode >= 500)"}`, "never: team"},
		{`{"cesql":"statuscode >= 500 and team = 'ads'"}`, "never: team"},
		{`{"cesql":"team = 'risk' AND statuscode >= 500"}`, "depends: statuscode"},
		{`{"cesql":"team = 'risk' OR statuscode >= 500"}`, "always"},
		{`{"cesql":"team = ') OR statuscode'"}`, "never: team"},
		{`{"cesql":"NOT (team = 'risk')"}`, "never: team"},
		{`{"cesql":"UPPER(team) IN ('ADS', 'WEB')"}`, "never: team"},
		{`{"exact":{"team":"ads","source":"other"}}`, "never: source, team"},
		{`{"cesql":"team = 'ads' XOR statuscode >= 500"}`, "depends: statuscode"},
		{`{"cesql":"NOT (statuscode >= 500 OR TRUE)"}`, "never: "},
		// A missing attribute is an error, which ends the evaluation.
		{`{"cesql":"region = 'eu' OR team = 'risk'"}`, "never: region"},
		{`{"cesql":"NOT (region = 'eu')"}`, "never: region"},
		{`{"cesql":"NOT (EXISTS region)"}`, "always"},
	}
	for _, test := range tests {
		filter, err := triggerfilter.Compile([]byte(test.filter))
		if err != nil {
			t.Fatalf("%s: %v", test.filter, err)
		}
		if got := describe(filter.Explain(responses)); got != test.want {
			t.Errorf("%s: got %q, want %q", test.filter, got, test.want)
		}
	}
}

func randomExpression(random *rand.Rand, depth int) string {
	operands := []string{
		"team = 'risk'", "team = 'ads'", "region = 'eu'", "EXISTS region", "EXISTS statuscode", "statuscode >= 500",
		"team LIKE 'r%'", "team NOT IN ('a', 'b')", "NOT team = 'ads'", "TRUE", "'true'", "team", "LENGTH(team) = 4",
	}
	if depth == 0 {
		return operands[random.IntN(len(operands))]
	}
	formats := []string{"%s AND %s", "%s OR %s", "%s XOR %s", "(%s) and (%s)", "(%s) or %s", "NOT (%s AND %s)"}
	format := formats[random.IntN(len(formats))]
	return fmt.Sprintf(format, randomExpression(random, depth-1), randomExpression(random, random.IntN(depth)))
}

// Always and Never must hold for every event of the set, and an expression without a varying attribute gets one.
func TestExplainAgreesWithMatches(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		expression := randomExpression(random, random.IntN(3))
		filterJSON, err := json.Marshal(map[string]string{"cesql": expression})
		if err != nil {
			t.Fatal(err)
		}
		filter, err := triggerfilter.Compile(filterJSON)
		if err != nil {
			t.Fatal(err)
		}

		verdict := filter.Explain(responses).Match
		if verdict == triggerfilter.Depends {
			if !strings.Contains(expression, "statuscode") {
				t.Errorf("%s: got Depends without a varying attribute", expression)
			}
			continue
		}
		for _, statusCode := range []any{nil, "200", "500"} {
			event := cloudevents.New()
			event.SetExtension("team", "risk")
			event.SetExtension("statuscode", statusCode)
			if got := filter.Matches(&event); got != (verdict == triggerfilter.Always) {
				t.Errorf("%s: got verdict %d, but match %t for status %v", expression, verdict, got, statusCode)
			}
		}
	}
}
