/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress_test

import (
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

func TestIsRequestPath(t *testing.T) {
	tests := map[string]bool{
		"/v1/models/m:predict":                          true,
		"/v2/models/org%2Fm/versions/1/infer?a=%zz&b;c": true,
		"/v1//x/../y|ü":                                 true,
		"//other/x":                                     true,
		"/http://other/x":                               true,
		// Events from KServe's logger do not include the path.
		"":               true,
		":18901/x":       false,
		"@other/x":       false,
		".other/x":       false,
		"http://other/x": false,
		"?x":             false,
		"/a b":           false,
		"/a\r\nX: y":     false,
		"/a#b":           false,
	}
	for path, want := range tests {
		if got := egress.IsRequestPath(path); got != want {
			t.Errorf("IsRequestPath(%q) = %t, want %t", path, got, want)
		}
	}
}
