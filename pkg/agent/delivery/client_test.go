/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"fmt"
	"net/url"
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"1": time.Second, " 5 ": 5 * time.Second, "0": 0, "-1": 0, "soon": 0, "": 0, "1.5": 0,
		"99999999999999999999": 0, "1000000000000000000": 20 * time.Second, "100000": 20 * time.Second,
		"Thu, 01 Jan 2026 00:00:07 GMT": 7 * time.Second, "Thu, 01 Jan 1970 00:00:00 GMT": 0, "Fri, 31 Dec 9999 23:59:59 GMT": 20 * time.Second,
	} {
		if got := parseRetryAfter(503, value, now, 20*time.Second); got != want {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
	if got := parseRetryAfter(500, "1", now, time.Minute); got != 0 {
		t.Errorf("on a 500 it counts: %s", got)
	}
}

func TestWhereATokenMayGo(t *testing.T) {
	for address, want := range map[string]bool{
		"https://sink.example/": true, "http://sink.example/": false,
		"http://broker-ingress.knative-eventing.svc.cluster.local/a/b": true, "http://b.ns.svc./": true,
		"http://b.svc.example/": false, "http://svc/": false,
	} {
		parsed, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		if got := mayHaveToken(parsed); got != want {
			t.Errorf("%s: %v", address, got)
		}
	}
}

// TestBackoff: the waits of Eventing's DeliverySpec.
func TestBackoff(t *testing.T) {
	for policy, want := range map[bool]string{true: "[1s 2s 3s 4s]", false: "[1s 2s 4s 8s]"} {
		s := schedule{linear: policy, delay: time.Second}
		if got := fmt.Sprint([]time.Duration{s.backoff(1), s.backoff(2), s.backoff(3), s.backoff(4)}); got != want {
			t.Errorf("linear %v: %s, want %s", policy, got, want)
		}
		if got := s.backoff(1000); got != longestDelay {
			t.Errorf("linear %v: after a thousand failures %s", policy, got)
		}
	}
}
