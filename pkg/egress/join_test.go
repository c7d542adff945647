/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/egress"
)

func TestParseBase(t *testing.T) {
	for text, taken := range map[string]bool{
		"http://new-model": true, "https://new-model:8443/prefix/": true, "http://[::1]:80": true,
		"": false, "new-model": false, "new-model:80": false, "//new-model": false, "http://": false, "file:///etc/hosts": false,
		"http://user:hidden@new-model": false, "http://new-model?key=hidden": false, "http://new-model#hidden": false, "http://hidden%zz": false,
	} {
		_, err := egress.ParseBaseURL(text)
		if (err == nil) != taken || err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestJoin: whatever a sender of events wrote as the path, the host is that of the base.
func TestJoin(t *testing.T) {
	for _, test := range []struct{ base, path, want string }{
		{"http://model", "/v1/models/m:predict", "http://model/v1/models/m:predict"},
		{"http://model/", "/v2/models/org%2Fm/versions/1/infer?a=%zz&b;c", "http://model/v2/models/org%2Fm/versions/1/infer?a=%zz&b;c"},
		{"https://[::1]:8443/a%2Fb/", "/v1//x/../y|ü", "https://[::1]:8443/a%2Fb/v1//x/../y|ü"},
		{"http://model", "//other/x", "http://model//other/x"},
		{"http://model", "/http://other/x", "http://model/http://other/x"},
		{"http://model/v1/models/m:predict", "", "http://model/v1/models/m:predict"}, // KServe's logger doesn't tell it.
		{"http://model", ":18901/x", "http://model"},
		{"http://model", "@other/x", "http://model"},
		{"http://model", ".other/x", "http://model"},
		{"http://model", "http://other/x", "http://model"},
		{"http://model", "?x", "http://model"},
		{"http://model", "/a b", "http://model"},
		{"http://model", "/a\r\nX: y", "http://model"},
		{"http://model", "/a#b", "http://model"},
	} {
		base, err := egress.ParseBaseURL(test.base)
		if err != nil {
			t.Fatal(err)
		}
		got := egress.JoinPath(base, test.path)
		if got != test.want {
			t.Errorf("%s and %q: %s, want %s", test.base, test.path, got, test.want)
		}
		if parsed, err := url.Parse(strings.ReplaceAll(got, "%zz", "")); err != nil || parsed.Host != base.Host {
			t.Errorf("%s leads to %v, %v", got, parsed, err)
		}
	}
}
