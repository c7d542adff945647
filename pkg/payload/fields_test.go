/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const unreadable = "(unreadable)"

func describeField(values payload.FieldValues, path string) string {
	if value, isRead := values[path]; isRead {
		return value
	}
	return unreadable
}

func TestReadFields(t *testing.T) {
	for name, test := range map[string]struct{ body, want string }{
		"string":                 {`{"a":{"b":"caf\u00e9 \"1\""}}`, `café "1"`},
		"number as sent":         {`{"a":{"b":1.50}}`, "1.50"},
		"boolean":                {`{"a":{"b":false}}`, "false"},
		"white space":            {"\uFEFF {\n \"a\" :\t{ \"b\" : \"x\" } }", "x"},
		"escaped name":           {`{"\u0061":{"b":"x"}}`, "x"},
		"name as a value":        {`{"c":"a","a":{"c":"b","b":"x"}}`, "x"},
		"name further down":      {`{"c":[{"a":{"b":"no"}},{}],"a":{"c":{"b":"no"},"b":"x"}}`, "x"},
		"JSON in a string":       {`{"c":"}\"a\":{\"b\":\"no\"}\\","a":{"b":"x"}}`, "x"},
		"long gap":               {`{"c":[[1,2,3,4,5,6,7,8,9],{},{}],"a":{"b":"x"}}`, "x"},
		"late name further down": {`{"c":"the first half of the body","d":[{"a":{"b":"no"}}]}`, ""},
		"late end of a name":     {`{"c":"the first half of the body","da":{"b":"no"}}`, ""},
		"late quoted name":       {`{"c":"the first half of the body","\"a":{"b":"no"}}`, ""},
		"late name":              {`{"c":"the first half of the body","a":{"b":"x"},"d":"}"}`, "x"},
		"name after the end":     {`{"a":{},"b":"no"}`, ""},
		"null":                   {`{"a":{"b":null}}`, ""},
		"parent is null":         {`{"a":null}`, ""},
		"parent is a list":       {`{"a":[{"b":"no"}]}`, ""},
		"batch":                  {`[{"c":"the first half of the body"},{"a":{"b":"no"}}]`, ""},
		"not JSON":               {`a.b=no`, unreadable},
		"JSON in a form":         {`c={"a":{"b":"no"}}`, unreadable},
		"text with a bracket":    {`[INFO] Ready`, unreadable},
		"JSON string":            {`"{a}"`, ""},
		"encoded twice":          {`"{\"a\": {\"b\": NaN}}"`, unreadable},
		"parent encoded twice":   {`{"a":"{\"b\":\"x\"}"}`, unreadable},
		"value that is JSON":     {`{"a":{"b":"[1]"}}`, "[1]"},
		"Python's NaN":           {`{"c":[NaN],"a":{"b":"x"}}`, "x"},
		"object":                 {`{"a":{"b":{}}}`, unreadable},
		"list":                   {`{"a":{"b":["x"]}}`, unreadable},
		"too long":               {`{"a":{"b":"` + strings.Repeat("x", 1025) + `"}}`, unreadable},
		"dots are not a mark":    {`{"a":{"b":"..."}}`, "..."},
	} {
		if got := describeField(payload.ReadFields([]byte(test.body), []string{"a.b"}), "a.b"); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestFieldsInLists(t *testing.T) {
	const body = `[{"a":[{"b":"x"},{"b":"y"}],"0":"key","c":[[NaN,-Infinity,Infinity,7]]}]`
	for path, want := range map[string]string{
		"0.a.0.b": "x", "0.a.1.b": "y", "0.0": "key", "0.c.0.3": "7", "0.a.2.b": "", "0.a.-1.b": "", "0.a.0": unreadable,
	} {
		if got := describeField(payload.ReadFields([]byte(body), []string{path}), path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// No prefix of a body yields a part of the value, or claims that the field is absent.
func TestTruncatedFieldIsUnreadable(t *testing.T) {
	for _, value := range []string{`"search"`, `12345`, `true`} {
		body := `{"c":{"b":"\\\""}, "a" : {"b" : ` + value + `}}`
		for size := range len(body) {
			want := unreadable
			if size > len(body)-len("}}") {
				want = strings.Trim(value, `"`)
			}
			if got := describeField(payload.ReadPartialFields([]byte(body[:size]), []string{"a.b"}), "a.b"); got != want {
				t.Errorf("%s: got %q, want %q", body[:size], got, want)
			}
		}
	}
}

func TestScannerFindsFields(t *testing.T) {
	numbers := `[` + strings.Repeat("0.5,", 100_000) + `1]`
	fields := strings.Repeat(`"c":1,`, 30_000)
	for name, test := range map[string]struct{ body, path, want string }{
		"after a tensor":         {`{"instances":` + numbers + `,"a":{"b":7}}`, "a.b", "7"},
		"absent":                 {`{"instances":` + numbers + `,"a":{}}`, "a.b", ""},
		"in a short list":        {`{"c":` + numbers + `,"a":[1,7]}`, "a.1", "7"},
		"beyond a short list":    {`{"c":` + numbers + `,"a":[1,7]}`, "a.2", ""},
		"in an emptied list":     {`{"a":` + numbers + `}`, "a.0", unreadable},
		"in a binary tensor":     {"{\"c\":1}\x00{\"a\":{\"b\":1}}", "a.b", ""},
		"in an emptied object":   {`{"a":{"b":{"d":"x",` + fields + `"e":1}}}`, "a.b.d", unreadable},
		"shortened string":       {`{"a":{"b":{"d":"` + strings.Repeat("x", 300) + `"}}}`, "a.b.d", unreadable},
		"after too many fields":  {`{` + fields + `"a":"x"}`, "a", "x"},
		"before too many fields": {`{"a":"x",` + fields + `"e":1}`, "a", "x"},
	} {
		scanner := payload.ForPath("/predict").NewRequestScanner("", test.path)
		for chunk := range slices.Chunk([]byte(test.body), 999) {
			scanner.Write(chunk)
		}
		if got := describeField(scanner.Fields([]string{test.path}), test.path); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// A string that ReadFields finds is one that encoding/json finds too.
func FuzzReadFields(f *testing.F) {
	f.Add(`{"c":[{"b":"\\"}],"b":"x"}`)
	f.Fuzz(func(t *testing.T, body string) {
		got := describeField(payload.ReadFields([]byte(body), []string{"b"}), "b")
		var object map[string]any
		mayRepeatName := strings.Count(body, `"b"`) > 1 || strings.Contains(body, `\u`)
		if json.Unmarshal([]byte(body), &object) != nil || mayRepeatName || len(body) > 1000 {
			return
		}
		want, isString := object["b"].(string)
		isComparable := object["b"] == nil || (isString && !strings.Contains(want, "\uFFFD"))
		if isComparable && got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// BenchmarkReadFields measures what one attribute from a field adds to a request of 64 KB.
func BenchmarkReadFields(b *testing.B) {
	turn := `{"role":"user","content":"` + strings.Repeat(`Where is my parcel, \"please\"? It left on Monday.\n`, 20) + `"},`
	for name, list := range map[string]string{
		"chat":    strings.Repeat(turn, 62),
		"tensor":  strings.Repeat("0.125,", 10_900),
		"records": strings.Repeat(`{"age":41,"income":52000},`, 2500),
	} {
		for position, last := range map[string]string{"last": `,"metadata":{"feature":"search"}`, "absent": ""} {
			body := []byte(`{"input":[` + list + `null]` + last + `}`)
			b.Run(name+"/"+position, func(b *testing.B) {
				for b.Loop() {
					payload.ReadFields(body, []string{"metadata.feature"})
				}
			})
		}
	}
}
