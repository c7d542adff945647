/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

func TestURLTargetsService(t *testing.T) {
	externalURL := apis.HTTP("iris.team-a.example.com")
	tests := map[string]bool{
		"iris.team-a.svc.cluster.local":  true,
		"iris.team-a.svc.cluster.local.": true,
		"IRIS.team-a.svc":                true,
		"iris.team-a":                    true,
		"iris":                           true,
		"iris.team-a.example.com":        true,
		"iris.team-b.svc.cluster.local":  false,
		"other":                          false,
		"ir":                             false,
	}
	for host, want := range tests {
		if got := sidecar.URLTargetsService(apis.HTTP(host), "iris", "team-a", externalURL); got != want {
			t.Errorf("URLTargetsService(%q): got %t, want %t", host, got, want)
		}
	}
}
