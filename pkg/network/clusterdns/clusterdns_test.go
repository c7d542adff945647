/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package clusterdns_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/network/clusterdns"
)

func TestParse(t *testing.T) {
	const clusterFirst = `nameserver 10.96.0.10
search team-a.svc.cluster.local svc.cluster.local cluster.local
options ndots:5
`
	for resolvConf, want := range map[string]clusterdns.Search{
		clusterFirst:                      {Namespace: "team-a", Domain: "cluster.local"},
		"search team-a.svc.corp.example.": {Namespace: "team-a", Domain: "corp.example"},
		"search corp.example":             {},
		"search":                          {},
		"":                                {},
	} {
		if got := clusterdns.Parse(resolvConf); got != want {
			t.Errorf("%q: got %+v, want %+v", resolvConf, got, want)
		}
	}
}

func TestIsService(t *testing.T) {
	tests := []struct {
		domain, host string
		want         bool
	}{
		{"", "b.ns.svc.cluster.local", true},
		{"", "b.ns.svc.", true},
		{"", "b.svc.example", false},
		{"", "svc", false},
		{"k8s.example", "b.ns.svc.K8s.example.", true},
		{"k8s.example", "b.ns.svc", true},
		{"k8s.example", "b.ns.svc.cluster.local", false},
		{"k8s.example", "b.ns.svc.k8s.example.org", false},
		{"k8s.example", "www.k8s.example", false},
		{"k8s.example", "b.ns", false},
	}
	for _, test := range tests {
		if got := (clusterdns.Search{Domain: test.domain}).IsService(test.host); got != test.want {
			t.Errorf("%s under %q: got %t, want %t", test.host, test.domain, got, test.want)
		}
	}
}
