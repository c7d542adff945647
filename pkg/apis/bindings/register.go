/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package bindings holds what every version of the bindings.sidenote.dev API
// group shares: its name, and the labels and annotations that mean something
// to Sidenote.
package bindings

// GroupName is the API group.
const GroupName = "bindings.sidenote.dev"

const (
	// IncludeLabelKey on a namespace, with the value "true", opts the namespace in:
	// only there does admission look at Knative Services.
	IncludeLabelKey = GroupName + "/include"
	// WithoutProbesAnnotationKey on a template, with the value "true", has its owner agree to an agent beside which Knative
	// Serving refuses probes of the model.
	WithoutProbesAnnotationKey = GroupName + "/without-probes"
	// RecordAnnotationKey on a template holds what its owner gave before the agent was added. It is on the
	// template, so that each Revision has its own.
	RecordAnnotationKey = GroupName + "/record"
	// AgentAnnotationKey on a template has our queue-proxy do what an agent does. The control plane writes it: the
	// agent's arguments, as a list in JSON.
	AgentAnnotationKey = GroupName + "/agent"
	// BindingAnnotationKey on a template names the binding that added the agent, for people.
	BindingAnnotationKey = GroupName + "/binding"
	// AttemptsAnnotationKey on a Knative Service counts how often the controller has added the agent.
	AttemptsAnnotationKey = GroupName + "/attempts"
)
