/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

func TestParseBaseURL(t *testing.T) {
	validURLs := []string{"http://new-model", "https://new-model:8443/prefix/", "http://[::1]:80"}
	for _, rawURL := range validURLs {
		if _, err := egress.ParseBaseURL(rawURL); err != nil {
			t.Errorf("ParseBaseURL(%q) error = %v, want nil", rawURL, err)
		}
	}

	invalidURLs := []string{
		"",
		"new-model",
		"new-model:80",
		"//new-model",
		"http://",
		"file:///etc/hosts",
		"http://user:secret@new-model",
		"http://new-model?key=secret",
		"http://new-model#secret",
		"http://secret%zz",
	}
	for _, rawURL := range invalidURLs {
		_, err := egress.ParseBaseURL(rawURL)
		if err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("ParseBaseURL(%q) error = %v, want an error that does not include the URL", rawURL, err)
		}
	}
}

// The path comes from an untrusted event, and must never change the host.
func TestJoinPath(t *testing.T) {
	tests := []struct{ base, path, want string }{
		{base: "http://model", path: "/v1/models/m:predict", want: "http://model/v1/models/m:predict"},
		{
			base: "http://model/",
			path: "/v2/models/org%2Fm/versions/1/infer?a=%zz&b;c",
			want: "http://model/v2/models/org%2Fm/versions/1/infer?a=%zz&b;c",
		},
		{base: "https://[::1]:8443/a%2Fb/", path: "/v1//x/../y|ü", want: "https://[::1]:8443/a%2Fb/v1//x/../y|ü"},
		{base: "http://model", path: "//other/x", want: "http://model//other/x"},
		{base: "http://model", path: "/http://other/x", want: "http://model/http://other/x"},
		// Events from KServe's logger do not include the path.
		{base: "http://model/v1/models/m:predict", path: "", want: "http://model/v1/models/m:predict"},
		{base: "http://model", path: ":18901/x", want: "http://model"},
		{base: "http://model", path: "@other/x", want: "http://model"},
		{base: "http://model", path: ".other/x", want: "http://model"},
		{base: "http://model", path: "http://other/x", want: "http://model"},
		{base: "http://model", path: "?x", want: "http://model"},
		{base: "http://model", path: "/a b", want: "http://model"},
		{base: "http://model", path: "/a\r\nX: y", want: "http://model"},
		{base: "http://model", path: "/a#b", want: "http://model"},
	}
	for _, test := range tests {
		base, err := egress.ParseBaseURL(test.base)
		if err != nil {
			t.Fatal(err)
		}
		got := egress.JoinPath(base, test.path)
		if got != test.want {
			t.Errorf("JoinPath(%q, %q) = %q, want %q", test.base, test.path, got, test.want)
		}

		joinedURL, err := url.Parse(strings.ReplaceAll(got, "%zz", ""))
		if err != nil || joinedURL.Host != base.Host {
			t.Errorf("url.Parse(%q) = %v, %v, want host %s", got, joinedURL, err, base.Host)
		}
	}
}
