/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const istioProxyContainer = "istio-proxy"

// meshAdvice returns a sentence to put before the remedy for a failed delivery, arrival or poll. It returns "" unless a
// pod of the model or of one of its table servers has Istio's proxy. The status of a failure cannot decide this, because
// a proxy turns most errors into 502 or 503.
func (s *Snapshot) meshAdvice(m *Model) string {
	var pods []*corev1.Pod
	for _, agent := range m.Agents {
		pods = append(pods, agent.Pod)
	}
	for _, receiver := range s.findReceivers(m) {
		if server := s.findTable(receiver); server != nil && server.pod() != nil {
			pods = append(pods, server.pod())
		}
	}

	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return hasContainer(&pod.Spec, istioProxyContainer) }) {
		return ""
	}
	return "The pods use Istio, so first check mTLS, AuthorizationPolicies and Sidecar resources " +
		"(docs/install/README.md#istio). "
}

// isProxyAnswer reports whether a failure to deliver directly to a table server has a status that did not come from that
// server. A table server never answers 502 or 504, and counts each 503. server may be nil.
func isProxyAnswer(s *Snapshot, server *tableServer, failure egress.Failure) bool {
	if server == nil {
		return false
	}
	switch failure.Status {
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return true
	case http.StatusServiceUnavailable:
		return server.metrics() != nil && s.Time.Sub(server.metrics().lastEvent("rejected")) >= staleErrorAge
	default:
		return false
	}
}
