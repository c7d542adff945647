/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import "testing"

func TestQualifyServiceName(t *testing.T) {
	const clusterFirst = `nameserver 10.96.0.10
search team-a.svc.cluster.local svc.cluster.local cluster.local
options ndots:5
`
	tests := []struct{ name, resolvConf, want string }{
		{name: "default cluster domain", resolvConf: clusterFirst, want: "team-a/iris"},
		{name: "custom cluster domain", resolvConf: "search team-a.svc.corp.example", want: "team-a/iris"},
		{name: "no cluster domain", resolvConf: "search corp.example", want: "iris"},
		{name: "empty search list", resolvConf: "search", want: "iris"},
		{name: "empty file", resolvConf: "", want: "iris"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := qualifyServiceName("iris", test.resolvConf); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
