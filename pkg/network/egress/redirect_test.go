/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

func TestSafeRedirectKeepsItsOrigin(t *testing.T) {
	sink := &url.URL{Scheme: "https", Host: "sink.example", Path: "/events"}
	for location, want := range map[string]bool{
		"/events/":                   true,
		"https://SINK.example:443/a": true,
		"https://sink.example:444/a": false,
		"http://sink.example:443/a":  false,
		"//other.example/events":     false,
	} {
		target, err := sink.Parse(location)
		if err != nil {
			t.Fatal(err)
		}
		if got := egress.IsSafeRedirect(http.StatusTemporaryRedirect, sink, target); got != want {
			t.Errorf("%s: got %t, want %t", location, got, want)
		}
	}
}
