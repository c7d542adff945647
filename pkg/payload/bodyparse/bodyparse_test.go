/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"slices"
	"testing"
)

func TestClassify(t *testing.T) {
	const (
		latin1 = "text/plain; charset=ISO-8859-1"
		form   = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n\xe9\r\n--b--"
	)
	for name, test := range map[string]struct {
		contentType, body string
		want              Kind
		// wantText is empty if it is the body.
		wantText string
	}{
		"JSON from curl":         {"application/x-www-form-urlencoded", ` {"a":"b=c"}`, JSON, ""},
		"JSON as CSV":            {"text/csv", "[1,2]", JSON, ""},
		"CSV with a bracket":     {"Text/CSV", "[id],b\n1,2", CSV, ""},
		"CSV like an event":      {"text/csv", "id:a,b\n1,2", CSV, ""},
		"events as JSON":         {"application/json", "\uFEFF: ping\n\ndata: 1\n\n", Events, ""},
		"declared events":        {"text/event-stream", "hello\ndata: 1\n\n", Events, ""},
		"error event":            {"", `error: {"code":500}`, Events, ""},
		"error message":          {"", "error: no model", Text, ""},
		"word of an event":       {"", "data", Text, ""},
		"form":                   {"", "a=1&b=2", URLEncoded, ""},
		"multipart":              {"multipart/form-data; charset=latin1", form, Multipart, ""},
		"dashes":                 {"", "-- a query\r\nSELECT 1", Text, ""},
		"protobuf":               {"application/x-protobuf", "{a", Binary, ""},
		"gRPC with JSON":         {"application/grpc+json", "{}", JSON, ""},
		"truncated character":    {"", "caf\xc3", Text, ""},
		"Latin-1":                {latin1, "caf\xe9", Text, "café"},
		"UTF-8 as Latin-1":       {latin1, "café", Text, ""},
		"ISO-2022-JP":            {"text/csv;charset=ISO-2022-JP", "\x1b$B;3ED\x1b(B,1", CSV, "山田,1"},
		"false ISO-2022-JP":      {"text/csv;charset=ISO-2022-JP", "山田,1", CSV, "山田,1"},
		"Shift JIS":              {"text/csv;charset=Shift_JIS", "\x8eR\x93c,1", CSV, "山田,1"},
		"mark against a charset": {latin1, "\xfe\xff\x00[\x00]", JSON, "[]"},
		"UTF-16":                 {"text/plain; charset=utf-16le", "h\x00i\x00", Text, "hi"},
		"other byte order":       {"text/plain; charset=utf-16le", "\x00h\x00i", Binary, ""},
		"no charset":             {"text/plain", "caf\xe9 noir", Binary, ""},
		"unknown charset":        {"text/plain; charset=x", "caf\xe9 noir", Binary, ""},
		"picture with a charset": {"image/png; charset=latin1", "\x89PNG\r\n\x1a\n", Binary, ""},
		"sound like a mark":      {"audio/pcm", "\xfe\xff\x00\x01\x00\x00", Binary, ""},
	} {
		if test.wantText == "" {
			test.wantText = test.body
		}
		if kind, text := Classify(test.contentType, []byte(test.body)); kind != test.want || text != test.wantText {
			t.Errorf("%s: got kind %d and %q, want %d and %q", name, kind, text, test.want, test.wantText)
		}
	}
}

func TestFirstRecordOfCSV(t *testing.T) {
	for text, want := range map[string][]string{
		"a;b\n1;2":           {"a", "b"},
		"\uFEFF\na\tb\n1\t2": {"a", "b"},
		"a,b;c;d\n1,2;3;4":   {"a", "b;c;d"},
		"a;b\n1,5;2,5":       {"a", "b"},
		"a, cm;b\n1;2":       {"a, cm", "b"},
		"a;b\n1;2;3":         {"a", "b"},
		"a; b,c":             {"a; b", "c"},
		"1,5;2":              {"1,5", "2"},
		"1,5\t2\n3,5\t4":     {"1,5", "2"},
		"1,5;2\n3,5":         {"1", "5;2"},
		"1,2,3;4":            {"1", "2", "3;4"},
		"1,\t2":              {"1", "\t2"},
		"1,a;b":              {"1", "a;b"},
		"1;2":                {"1", "2"},
		"a; b\nc":            {"a; b"},
		"\"a;\"\"\n\",\r\n":  {"a;\"\n", ""},
	} {
		var got []string
		scanner := NewCSVScanner(text)
		for span := range scanner.Record() {
			field, _ := UnquoteCSV(span.In(text))
			got = append(got, field)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestIsJSON(t *testing.T) {
	for text, want := range map[string]bool{
		`{"a":NaN,"a":1} `: true,
		`{"p":"C:\u00`:     true,
		"[\"\xff\",tr":     true,
		`{"p":"C:\u"}`:     false,
		`["\us`:            false,
		`[1,]`:             false,
	} {
		if got := IsJSON(text); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}
