/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"fmt"
	"slices"
	"strings"

	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/wildcard"
)

const (
	crossNamespaceSinksKey = "cross-namespace-sinks"
	allowedURIHostsKey     = "allowed-uri-hosts"
)

// CrossNamespaceSinks says whether a logger may name an object of another
// namespace as a sink.
type CrossNamespaceSinks string

// The values of cross-namespace-sinks.
const (
	// CrossNamespaceAllowed permits every namespace.
	CrossNamespaceAllowed CrossNamespaceSinks = "allowed"
	// CrossNamespaceDenied permits the logger's own namespace alone.
	CrossNamespaceDenied CrossNamespaceSinks = "denied"
	// CrossNamespaceReview permits what the user who names the sink may get.
	CrossNamespaceReview CrossNamespaceSinks = "review"
)

// SinkViolation says why events may not go to a destination, and what to do.
type SinkViolation struct{ Message, Remedy string }

// CheckSink says why a logger of a namespace may not name a destination, or
// returns nil. A destination by URI belongs to no namespace.
func (l *Logger) CheckSink(destination duckv1.Destination, namespace string) *SinkViolation {
	if ref := destination.Ref; ref != nil {
		if l.CrossNamespaceSinks != CrossNamespaceDenied || !IsCrossNamespace(ref, namespace) {
			return nil
		}
		return &SinkViolation{
			Message: fmt.Sprintf("%s %s/%s is in another namespace", ref.Kind, ref.Namespace, ref.Name),
			Remedy:  fmt.Sprintf("name a sink of the namespace %s, or have the cluster's administrator change %s of Sidenote's ConfigMap %s", namespace, crossNamespaceSinksKey, LoggerConfigName),
		}
	}
	if destination.URI == nil || destination.URI.Host == "" || len(l.AllowedURIHosts) == 0 {
		return nil
	}
	host := strings.ToLower(strings.TrimSuffix(destination.URI.URL().Hostname(), "."))
	if slices.ContainsFunc(l.AllowedURIHosts, func(pattern string) bool { return wildcard.Match(pattern, host) }) {
		return nil
	}
	return &SinkViolation{
		Message: fmt.Sprintf("the cluster doesn't allow the host %q", host),
		Remedy:  fmt.Sprintf("name another sink, or have the cluster's administrator add the host to %s of Sidenote's ConfigMap %s", allowedURIHostsKey, LoggerConfigName),
	}
}

// IsCrossNamespace reports whether a ref names an object of another namespace.
func IsCrossNamespace(ref *duckv1.KReference, namespace string) bool {
	return ref != nil && ref.Namespace != "" && ref.Namespace != namespace
}

func (l *Logger) setAllowedURIHosts(text string) error {
	for _, host := range strings.Fields(text) {
		if strings.ContainsAny(host, "/:@") {
			return fmt.Errorf("%q is no host: write it without scheme, port and path, such as *.example.com", host)
		}
		l.AllowedURIHosts = append(l.AllowedURIHosts, strings.ToLower(strings.TrimSuffix(host, ".")))
	}
	return nil
}
