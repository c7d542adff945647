/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cesql_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
)

func TestParseRemembersExpressions(t *testing.T) {
	first, err := cesql.Parse("team = 'risk'")
	if second, _ := cesql.Parse("team = 'risk'"); err != nil || first != second {
		t.Errorf("got %p, %p and %v, want one expression", first, second, err)
	}
}

func TestParseCondition(t *testing.T) {
	for source, wantErr := range map[string]string{
		"verdict LIKE 'unsafe%'":                            "",
		`a != 'it''s $5!' AND b <> "é" OR c % 2 = -1`:       "",
		"NOT EXISTS verdict":                                "",
		"length(concat_ws(',', a, b)) > 3 AND a IN (1, 2)":  "",
		"SUBSTRING(a, 1, -1) = 'fails only when evaluated'": "",
		"BOOL(flagged)":                                     "",
		"":                                                  "must be CloudEvents SQL",
		"verdict LIKE":                                      "must be CloudEvents SQL",
		"a == 1":                                            "must be CloudEvents SQL",
		"score > 0.8":                                       "scale: 1000",
		"! EXISTS a":                                        "has no !",
		"verdict = `unsafe`":                                "has no `",
		"verdict = ‘unsafe’":                                "has no ‘",
		"LENGHT(a) > 3":                                     "no function LENGHT", //nolint:misspell // The test is about a typo.
		"flagged":                                           "must be true or false",
		"durationms + 1":                                    "must be true or false",
	} {
		_, err := cesql.ParseCondition(source)
		if (err == nil) != (wantErr == "") || (err != nil && !strings.Contains(err.Error(), wantErr)) {
			t.Errorf("%s: got %v, want %q", source, err, wantErr)
		}
	}
}

func TestParseConditionPrintsNothing(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer func(original *os.File) { os.Stderr = original }(os.Stderr)
	os.Stderr = file

	for _, source := range []string{"permille > 0.8", "a = 1 && b = 2", "! EXISTS b", "a = 'b.c"} {
		if _, err := cesql.ParseCondition(source); err == nil {
			t.Errorf("%s: got no error", source)
		}
	}
	if printed, err := os.ReadFile(file.Name()); err != nil || len(printed) > 0 {
		t.Errorf("got the output %q and %v, want none", printed, err)
	}
}

func TestMatches(t *testing.T) {
	event := &cloudevents.EventContextV1{Type: "response", Extensions: map[string]any{"violence": "900", "label": "a"}}
	for source, want := range map[string]bool{
		"violence > 800 AND type = 'response'":                              true,
		"violence > 1000":                                                   false,
		"NOT EXISTS verdict":                                                true,
		"NOT (verdict = 'safe')":                                            false,
		"(verdict LIKE 'unsafe%') OR (violence > 800)":                      false,
		"((EXISTS verdict) AND (verdict LIKE 'unsafe%')) OR violence > 800": true,
		"label > 1":                     false,
		"SUBSTRING(label, 1, -1) != ''": false,
	} {
		expression, err := cesql.Parse(source)
		if err != nil || expression.Matches(event) != want {
			t.Errorf("%s: got %t and %v, want %t", source, !want, err, want)
		}
	}
}
