/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package decode_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

func TestModelAndUserDoNotDependOnTheOutcome(t *testing.T) {
	for _, test := range []struct{ path, fields, want string }{
		{"/v1/decisions", `"questions":[]`, "judge ada"},
		{"/moderate", `"input":"Hi"`, "judge ada"},
		{"", `"input":["Hi"]`, "judge ada"},
		{"/moderate", `"messages":[{"text":"Hi"}]`, "judge ada"},
		{"/v1/models/cars:predict", `"input":"Hi"`, "cars ada"},
		{"/predict", `"age":4`, " "},
		{"/predict", `"input":[1,2],"messages":3`, " "},
		{"/v1/models/cars:predict", `"age":4`, "cars "},
	} {
		for _, response := range []string{"", `{"detail":"stopped"}`, `{"label":"calm"}`} {
			x := &table.Exchange{
				Method: "POST", Path: test.path, Response: response,
				Request: `{"model":"judge","user":"ada",` + test.fields + `}`,
			}
			decode.Bodies(x)
			if got := x.Model + " " + x.UserID; got != test.want {
				t.Errorf("%s %s answered with %q: got %q, want %q", test.path, x.Request, response, got, test.want)
			}
			if status := decode.InferenceStatus(x); status != "" {
				t.Errorf("%s %s answered with %q: got the status %q of an LLM call", test.path, x.Request, response, status)
			}
		}
	}
}
