/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// NetworkPolicy is a Kubernetes NetworkPolicy.
type NetworkPolicy struct {
	Object
	Spec struct {
		PodSelector metav1.LabelSelector `json:"podSelector"`
		PolicyTypes []string             `json:"policyTypes"`
		Ingress     []IngressRule        `json:"ingress"`
	} `json:"spec"`
}

// IngressRule admits the peers to the ports. An empty list stands for all.
type IngressRule struct {
	From  []PolicyPeer `json:"from"`
	Ports []PolicyPort `json:"ports"`
}

// PolicyPeer selects pods. Both selectors are nil for a range of addresses.
type PolicyPeer struct {
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector"`
	PodSelector       *metav1.LabelSelector `json:"podSelector"`
}

// PolicyPort is a port, a range of ports, or all if Port is nil.
type PolicyPort struct {
	Port    *intstr.IntOrString `json:"port"`
	EndPort int                 `json:"endPort"`
}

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
func findBlockingPolicies(policies []NetworkPolicy, server *tableServer, sender peer) []string {
	var names []string
	for _, policy := range policies {
		isForIngress := len(policy.Spec.PolicyTypes) == 0 || slices.Contains(policy.Spec.PolicyTypes, "Ingress")
		if !isForIngress || !maySelect(&policy.Spec.PodSelector, server.Spec.Template.Labels) {
			continue
		}
		if slices.ContainsFunc(policy.Spec.Ingress, func(rule IngressRule) bool { return rule.mayAdmit(server, sender) }) {
			return nil
		}
		names = append(names, policy.Name)
	}
	return names
}

func (r IngressRule) mayAdmit(server *tableServer, sender peer) bool {
	hasPort := len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(p PolicyPort) bool {
		if p.Port == nil || p.Port.Type == intstr.String {
			return p.Port == nil || p.Port.StrVal == tablePortName
		}
		first := p.Port.IntValue()
		return first <= server.port() && server.port() <= max(first, p.EndPort)
	})
	hasPeer := len(r.From) == 0 || slices.ContainsFunc(r.From, func(p PolicyPeer) bool {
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
