/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"fmt"
	"strings"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
)

// CrossNamespaceSinks is the policy for sinks that refer to an object in another namespace.
type CrossNamespaceSinks string

// The values of cross-namespace-sinks.
const (
	// CrossNamespaceAllowed allows sinks in any namespace.
	CrossNamespaceAllowed CrossNamespaceSinks = "allowed"
	// CrossNamespaceDenied allows only sinks in the logger's own namespace.
	CrossNamespaceDenied CrossNamespaceSinks = "denied"
	// CrossNamespaceReview allows a sink in another namespace if a SubjectAccessReview at admission confirms that
	// the requesting user can get it.
	CrossNamespaceReview CrossNamespaceSinks = "review"
)

// SinkViolation describes a sink that the cluster's policy forbids.
type SinkViolation struct {
	// Message describes the violation.
	Message string
	// Remedy describes how the user can fix it.
	Remedy string
}

// CheckSink checks the sink of a logger in namespace against the cluster's policy, and returns nil if it is allowed.
// A ref is checked against cross-namespace-sinks. A plain URI has no namespace and is checked against
// allowed-uri-hosts. The SubjectAccessReview for CrossNamespaceReview is left to the webhook. A URI beside a ref is
// checked once the ref has been resolved.
//
// namespace is empty for a ClusterLoggerBinding. Only an administrator can write one, so its ref may be anywhere.
func (l *Logger) CheckSink(destination duckv1.Destination, namespace string) *SinkViolation {
	if destination.Ref != nil {
		return l.checkSinkRef(destination.Ref, namespace)
	}
	return l.checkSinkURI(destination.URI)
}

func (l *Logger) checkSinkRef(ref *duckv1.KReference, namespace string) *SinkViolation {
	if l.CrossNamespaceSinks != CrossNamespaceDenied || namespace == "" || !IsCrossNamespace(ref, namespace) {
		return nil
	}
	return &SinkViolation{
		Message: fmt.Sprintf("%s %s/%s is in another namespace", ref.Kind, ref.Namespace, ref.Name),
		Remedy: fmt.Sprintf("use a sink in namespace %s, or ask a cluster administrator to change %s in Sidenote's "+
			"%s ConfigMap", namespace, crossNamespaceSinksKey, LoggerConfigName),
	}
}

func (l *Logger) checkSinkURI(uri *apis.URL) *SinkViolation {
	if uri == nil || uri.Host == "" || len(l.AllowedURIHosts) == 0 {
		return nil
	}

	host := normalizeHost(uri.URL().Hostname())
	for _, pattern := range l.AllowedURIHosts {
		if wildcard.Match(pattern, host) {
			return nil
		}
	}
	return &SinkViolation{
		Message: fmt.Sprintf("host %q is not allowed in this cluster", host),
		Remedy: fmt.Sprintf("use another sink, or ask a cluster administrator to add the host to %s in Sidenote's "+
			"%s ConfigMap", allowedURIHostsKey, LoggerConfigName),
	}
}

// IsCrossNamespace reports whether ref refers to an object outside namespace. It is false for a nil ref.
func IsCrossNamespace(ref *duckv1.KReference, namespace string) bool {
	return ref != nil && ref.Namespace != "" && ref.Namespace != namespace
}

// normalizeHost lowercases a host name and removes the trailing dot of a fully qualified one.
func normalizeHost(host string) string {
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
