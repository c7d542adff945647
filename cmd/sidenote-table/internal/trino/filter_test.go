/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// A row without a model does not meet the exclusion, so NULL must not leave it out.
func TestExclusionKeepsRowsWithNull(t *testing.T) {
	exclusion, err := table.ParseConjunction("service=gateway,model=llama")
	if err != nil {
		t.Fatal(err)
	}
	got, err := filterCondition(table.Filter{}.Excluding(exclusion))
	const want = ` AND NOT coalesce(("model" = ?) AND ("service" = ?), false)`
	if err != nil || !strings.HasSuffix(got.text, want) || fmt.Sprint(got.parameters[2:]) != "[llama gateway]" {
		t.Errorf("got %+v and %v, want the end %s", got, err, want)
	}
}

func TestOnlyAnAddressIgnoresCase(t *testing.T) {
	for condition, want := range map[table.Comparison]string{
		{Field: "user_id", Operator: table.Equal, Value: "Ada@x"}:    `(lower("user_id") = lower(?))`,
		{Field: "userid", Operator: table.NotEqual, Value: "Ada@x"}:  `(lower(nullif(element_at("metadata", ?), '')) = lower(?))`,
		{Field: "user_id", Operator: table.Equal, Value: "Ada"}:      `("user_id" = ?)`,
		{Field: "user_id", Operator: table.Less, Value: "Ada@x"}:     `("user_id" < ?)`,
		{Field: "session_id", Operator: table.Equal, Value: "Ada@x"}: `("session_id" = ?)`,

		{Field: "email", Operator: table.Equal, Value: "Ada@x.org"}:     `(lower(nullif(element_at("metadata", ?), '')) = lower(?))`,
		{Field: "email", Operator: table.Equal, Value: "Ada@v1.2"}:      `(nullif(element_at("metadata", ?), '') = ?)`,
		{Field: "owner", Operator: table.Equal, Value: "Ada@x.org"}:     `(nullif(element_at("metadata", ?), '') = ?)`,
		{Field: "sessionid", Operator: table.Equal, Value: "Ada@x.org"}: `(nullif(element_at("metadata", ?), '') = ?)`,
	} {
		if got, err := compare(condition, "owner"); err != nil || got.text != want {
			t.Errorf("%s: got %s and %v, want %s", condition, got.text, err, want)
		}
	}
}

func TestAttributeIsComparedAsANumber(t *testing.T) {
	comparison := table.Comparison{Field: "permille", Operator: table.Greater, Value: "8e2"}
	got, err := filterCondition(table.Filter{Comparisons: []table.Comparison{comparison}})
	const want = ` AND (try_cast(regexp_extract(nullif(element_at("metadata", ?), ''), ?) AS double) > CAST(? AS double))`
	wantParameters := "[permille " + table.NumberPattern + " 8e2]"
	if err != nil || !strings.HasSuffix(got.text, want) || fmt.Sprint(got.parameters[2:]) != wantParameters {
		t.Errorf("got %+v and %v, want the end %s", got, err, want)
	}
}
