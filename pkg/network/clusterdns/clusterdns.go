/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package clusterdns tells a pod its namespace and its cluster's domain, without the Kubernetes API or a token.
package clusterdns

import (
	"cmp"
	"os"
	"strings"
)

const defaultDomain = "cluster.local"

// Search is the first search domain that the kubelet writes to resolv.conf: "<namespace>.svc.<domain>". It is zero
// outside a pod, and if the pod's dnsPolicy omits that search domain.
type Search struct {
	Namespace string
	Domain    string
}

// Load parses /etc/resolv.conf. Without a readable file, the result is zero.
func Load() Search {
	resolvConf, _ := os.ReadFile("/etc/resolv.conf")
	return Parse(string(resolvConf))
}

// Parse parses the content of a resolv.conf.
func Parse(resolvConf string) Search {
	for line := range strings.Lines(resolvConf) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "search" {
			continue
		}
		namespace, rest, _ := strings.Cut(normalize(fields[1]), ".")
		if domain, isCluster := strings.CutPrefix(rest, "svc."); isCluster {
			return Search{Namespace: namespace, Domain: domain}
		}
	}
	return Search{}
}

// IsService reports whether host names a Service of the cluster, whose domain defaults to cluster.local. A short name
// such as "sink.team-a" does not count, because it may also be a public one.
func (s Search) IsService(host string) bool {
	host = normalize(host)
	return strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc."+cmp.Or(s.Domain, defaultDomain))
}

func normalize(name string) string {
	return strings.TrimSuffix(strings.ToLower(name), ".")
}
