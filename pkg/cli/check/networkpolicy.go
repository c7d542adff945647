/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// peer is a pod that opens a connection. Labels that are nil are unknown, and could match any selector.
type peer struct {
	namespace                  string
	namespaceLabels, podLabels map[string]string
}

func (s *Snapshot) newPeer(m *Model) peer {
	sender := peer{namespace: s.Namespace}
	if namespace := s.NamespaceObject.Value; namespace != nil {
		sender.namespaceLabels = namespace.Labels
	}
	if len(m.Agents) > 0 {
		sender.podLabels = m.Agents[0].Pod.Labels
	}
	return sender
}

// findBlockingPolicies returns the names of the policies that isolate a table server. It returns none unless it is
// certain that all of them keep the sender out.
func findBlockingPolicies(policies []networkingv1.NetworkPolicy, server *tableServer, sender peer) []string {
	var names []string
	for _, policy := range policies {
		types := policy.Spec.PolicyTypes
		isForIngress := len(types) == 0 || slices.Contains(types, networkingv1.PolicyTypeIngress)
		if !isForIngress || !maySelect(&policy.Spec.PodSelector, server.Spec.Template.Labels) {
			continue
		}
		for _, rule := range policy.Spec.Ingress {
			if mayAdmit(rule, server, sender) {
				return nil
			}
		}
		names = append(names, policy.Name)
	}
	return names
}

// mayAdmit reports false only if a rule is known to keep the sender out. An empty list in a rule stands for all.
func mayAdmit(r networkingv1.NetworkPolicyIngressRule, server *tableServer, sender peer) bool {
	hasPort := len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(p networkingv1.NetworkPolicyPort) bool {
		if p.Port == nil || p.Port.Type == intstr.String {
			return p.Port == nil || p.Port.StrVal == tablePortName
		}
		first := p.Port.IntValue()
		if p.EndPort == nil {
			return server.port() == first
		}
		return first <= server.port() && server.port() <= int(*p.EndPort)
	})
	hasPeer := len(r.From) == 0 || slices.ContainsFunc(r.From, func(p networkingv1.NetworkPolicyPeer) bool {
		isOwnNamespaceOnly := p.NamespaceSelector == nil && p.PodSelector != nil
		if isOwnNamespaceOnly && sender.namespace != server.Namespace {
			return false
		}
		return maySelect(p.NamespaceSelector, sender.namespaceLabels) && maySelect(p.PodSelector, sender.podLabels)
	})
	return hasPort && hasPeer
}

// maySelect reports false only if a selector is known not to match. A nil selector does not restrict anything.
func maySelect(selector *metav1.LabelSelector, actual map[string]string) bool {
	if selector == nil || actual == nil {
		return true
	}
	compiled, err := metav1.LabelSelectorAsSelector(selector)
	return err != nil || compiled.Matches(labels.Set(actual))
}
