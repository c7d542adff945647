/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestStringField(t *testing.T) {
	for object, want := range map[string]string{
		`{"model":"m",LONG}`:                                 "m",
		`{LONG,"model":"m"}`:                                 "m",
		`{LONG, "model" : "m", "stream":true}` + "\n":        "m",
		`{LONG,"model":"m",LONG}`:                            "m",
		`{LONG,"mod\u0065l":"m"}`:                            "m",
		`{LONG,"model":"m","tools":[{"model":"nested"}]}`:    "m",
		`{LONG,"model":"m","metadata":{"model":"nested"}}`:   "m",
		`{"metadata":{"model":"nested"},LONG,"model":"m"}`:   "m",
		`{LONG,"model":"m","kind":"model"}`:                  "m",
		`{LONG,"model":"m","a \"model":"part of a name"}`:    "m",
		`{LONG,"model":"m","text":"{\"model\":\"quoted\"}"}`: "m",
		`{LONG,"model":"m","text":"cut`:                      "m",
		`{"model":"x",LONG,"model":"m"}`:                     "m",
		`{"model":"x",LONG,"model":"m",LONG}`:                "m",
		`{"model":"x",LONG,"mod\u0065l" : "m"}`:              "m",
		`{LONG,"model":"x","mode\u006c":"m"}`:                "m",
		`{"model":"x","a":{"model":"y"},LONG,"model":"m"}`:   "m",
		`{"model":"m",LONG,"tools":[{"model":"nested"}]}`:    "m",
		`{"model":"x",LONG,"model":null}`:                    "",
		`{LONG,"model":"cu`:                                  "",
		`{LONG,"metadata":{"model":"nested"}}`:               "",
		`{LONG}`:                                             "",
	} {
		for _, size := range []int{1, 4 << 10, 68 << 10, 600 << 10} {
			text := strings.ReplaceAll(object, "LONG", `"messages":["`+strings.Repeat("x", size)+`"]`)
			if got := StringField(gjson.Parse(text), "model").Str; got != want {
				t.Errorf("%s with %d bytes: got %q, want %q", object, size, got, want)
			}
		}
	}
}

// The first bytes that StringField reads may end within the value.
func TestStringFieldAtAnyOffset(t *testing.T) {
	for size := 4<<10 - 40; size < 4<<10; size++ {
		text := `{"a":"` + strings.Repeat("x", size) + `","model":"a \"name\"","b":"` + strings.Repeat("x", 70<<10) + `"}`
		if got := StringField(gjson.Parse(text), "model").Str; got != `a "name"` {
			t.Errorf("after %d bytes: got %q", size, got)
		}
	}
}
