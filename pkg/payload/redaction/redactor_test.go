/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

var labels = redaction.Labels{Fields: "--redact", Values: "--redact-values", Patterns: "--redact-pattern"}

func TestErrorsNameTheFlagAndTheRemedy(t *testing.T) {
	for _, test := range []struct {
		kinds, patterns []string
		want            string
	}{
		{kinds: []string{"email", "name"}, want: `^--redact-values: .*"name".* use email, phone, .*, secret`},
		{patterns: []string{`E\d+`}, want: `^--redact-pattern .* write NAME=REGEXP`},
		{patterns: []string{`=E\d+`}, want: `^--redact-pattern .* write NAME=REGEXP`},
		{patterns: []string{`staff-id=E\d+`}, want: `^--redact-pattern .* letters, digits and underscores`},
		{patterns: []string{`ID=(?<=E)\d+`}, want: `^--redact-pattern .* use RE2 syntax`},
		{patterns: []string{`ID=\d*`}, want: `^--redact-pattern .* empty string: require a character`},
		{patterns: []string{`ID=`}, want: `^--redact-pattern .* empty string`},
	} {
		_, err := redaction.New(labels, redaction.Rules{Values: test.kinds, Patterns: test.patterns})
		if err == nil || !regexp.MustCompile(test.want).MatchString(err.Error()) {
			t.Errorf("New(%q, %q) = %v, want %s", test.kinds, test.patterns, err, test.want)
		}
	}
}

func TestMaskKeepsLengthPrefixes(t *testing.T) {
	const message, masked = `{"api_key":"abcdef"}`, `{"api_key":"******"}`
	const prefix, tensor = "\x00\x00\x00\x00\x14", "\n\x01m*\x14\n"
	redactor, _ := redaction.New(labels, redaction.Rules{})
	for _, test := range []struct{ contentType, data, want string }{
		{"application/connect+json", prefix + message + prefix + message, prefix + masked + prefix + masked},
		{"application/grpc-web+json", prefix + message + "\x00\x00", prefix + masked + "\x00\x00"},
		{"application/grpc+json", prefix + message[:15], prefix + `{"api_key":"**"`},
		{"application/protobuf", tensor + message, tensor + masked},
		{"application/json", message, `{"api_key":"***"}`},
	} {
		data := []byte(test.data)
		got, err := redactor.Body("/", rewrite.Source{Body: payload.Body{ContentType: test.contentType, Data: data}}, 0)
		if err != nil || string(got.Data) != test.want || string(data) != test.data {
			t.Errorf("%s: got %q (%v) and the source %q, want %q", test.contentType, got.Data, err, data, test.want)
		}
	}
}

func TestSeveralNamesInOneEntryAreRefused(t *testing.T) {
	for name, isValid := range map[string]bool{"salary,age": false, "salary, age": false, "net salary": true} {
		if _, err := redaction.New(labels, redaction.Rules{Fields: []string{name}}); (err == nil) != isValid {
			t.Errorf("%q: got the error %v, want it to be valid: %t", name, err, isValid)
		}
	}
}

func TestMislabeledBodies(t *testing.T) {
	const omitted = ""
	const bareFirstPart = "--b\r\n\r\nx\r\n--b\r\nContent-Disposition: form-data; name=api_key\r\n\r\n"
	const picture = "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\nContent-Type: text/plain\r\n\r\n" +
		"\x89PNG\r\n\x1a\n\x00\r\n--b--"
	pin := []string{"pin"}
	for name, test := range map[string]struct {
		fields                  []string
		contentType, data, want string
	}{
		"CSV as events":         {pin, "text/event-stream", "a,pin\n1,2\n", "a,pin\n1,***\n"},
		"text as events":        {pin, "text/event-stream", "Here:\n{\"pin\":\n \"2\"}", "Here:\n{\"pin\":\n \"***\"}"},
		"part without a header": {nil, "multipart/form-data", bareFirstPart + "kkkk", bareFirstPart + "***"},
		"preamble": {
			nil, "multipart/form-data", "A form.\r\n" + bareFirstPart + "kkkk", "A form.\r\n" + bareFirstPart + "***",
		},
		"field in a preamble": {
			pin, "text/plain", "{\"pin\":\"2\"}\r\n" + bareFirstPart, "{\"pin\":\"***\"}\r\n" + bareFirstPart,
		},
		"truncated UTF-8 as Latin-1": {
			[]string{"größe"}, "application/json; charset=latin1",
			"{\"größe\":\"1\",\"b\":\"\xc3", "{\"größe\":\"***\",\"b\":\"\xc3",
		},
		"Latin-1 as KOI8-R": {[]string{"größe"}, "application/json; charset=koi8-r", "{\"gr\xf6\xdfe\":1}", omitted},
		"Latin-1 as GBK": {
			nil, "application/json; charset=gbk",
			"{\"a\":\"\xe9\\\"\",\"api_key\":\"kkkk\"}", "{\"a\":\"\xe9\\\"\",\"api_key\":\"***\"}",
		},
		"picture as text":         {pin, "multipart/form-data", picture, picture},
		"text like a bitmap":      {pin, "text/csv", "BMI,pin\n\xe9,2\n", omitted},
		"remark below the header": {pin, "text/csv", "pin;a b;c d;e f\nnote\n1;2;3;4", "pin;a b;c d;e f\n***\n***"},
		"one column":              {pin, "text/csv", "a;b\nnote\n1;2", "a;b\nnote\n1;2"},
	} {
		t.Run(name, func(t *testing.T) {
			redactor, _ := redaction.New(labels, redaction.Rules{Fields: test.fields})
			body := payload.Body{ContentType: test.contentType, Data: []byte(test.data)}
			got, err := redactor.Body("/", rewrite.Source{Decoder: payload.ForPath("/"), Body: body}, 1<<10)
			if string(got.Data) != test.want || (err != nil) != (test.want == omitted) {
				t.Errorf("got %q (%v), want %q", got.Data, err, test.want)
			}
		})
	}
}
