/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package sidecar puts the agent in front of the model in the template of a Knative Service, and tells
// what the template's owner gave. Nothing else knows what an agent's container looks like. The package
// does no I/O.
package sidecar

import (
	"context"
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// Template is that of a Knative Service. Each change of it creates a Revision, which can cost a GPU.
type Template = servingv1.RevisionTemplateSpec

// InjectionRecord is what a template was made of. It is an annotation of the template, so each Revision has its own.
//
// To tell whether an owner changed something, compare what arrives with Template. What is stored may have
// been changed by Knative Serving or by a policy.
type InjectionRecord struct {
	// Template is what the owner gave, as it arrived.
	Template Template `json:"template"`
	// Agent is nil if the template has none.
	Agent *ContainerOptions `json:"agent,omitempty"`
}

// ContainerOptions is what only a new container can have. Running agents follow everything else.
type ContainerOptions struct {
	// InQueueProxy says that there is none: Knative's queue-proxy does what the agent does.
	InQueueProxy bool   `json:"inQueueProxy,omitempty"`
	Image        string `json:"image,omitempty"`
	// Audience and DeadLetterAudience are those of the tokens for the sinks, or empty for none.
	Audience           string `json:"audience,omitempty"`
	DeadLetterAudience string `json:"deadLetterAudience,omitempty"`
	// MultiContainerProbing says that Knative Serving accepts probes on the model beside the agent.
	MultiContainerProbing bool `json:"multiContainerProbing,omitempty"`
	// Resources and Spool are what the owner of the logger asks for. A change of them needs a Revision.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	Spool     *v1beta1.SpoolSpec           `json:"spool,omitempty"`
}

// Agent is what a template gets.
type Agent struct {
	// Binding names the binding that asks for the agent, or is empty.
	Binding string
	ContainerOptions
	// HasQueueProxy says that Knative Serving runs our queue-proxy. It does what the agent does, unless that needs a
	// container.
	HasQueueProxy bool
	// Limits are those of the namespace.
	Limits NamespaceLimits
	// Config has the cluster's resources for agents.
	Config *config.Agent
	// Settings hold until SettingsURL answers.
	Settings    agentconfig.Settings
	SettingsURL string
	// Problems are those of the logger.
	Problems []loggerspec.Problem
}

// Inject returns an owner's template with an agent, or without one if it is nil, and with its Record.
// Check it with Obstacle before.
func Inject(owner *Template, agent *Agent) *Template {
	template := owner.DeepCopy()
	if template.Annotations == nil {
		template.Annotations = make(map[string]string, 1)
	}
	record := InjectionRecord{Template: *owner}
	switch {
	case agent == nil:
	case agent.FitsQueueProxy():
		record.Agent = &ContainerOptions{InQueueProxy: true}
		agent.annotate(template.Annotations)
	default:
		record.Agent = &agent.ContainerOptions
		agent.attach(&template.Spec.PodSpec)
	}
	text, err := json.Marshal(record)
	if err != nil {
		panic(err) // Types of Kubernetes have a JSON form.
	}
	template.Annotations[bindings.RecordAnnotationKey] = string(text)
	if agent != nil && agent.Binding != "" {
		template.Annotations[bindings.BindingAnnotationKey] = agent.Binding
	}
	return template
}

// ReplaceUserTemplate returns a stored template with another model's part. The record and the agent stay as they are.
func ReplaceUserTemplate(stored, owner *Template) *Template {
	record := GetInjectionRecord(stored)
	if record == nil || record.Agent == nil {
		return Inject(owner, nil)
	}
	template := Inject(owner, &Agent{
		ContainerOptions: *record.Agent, HasQueueProxy: record.Agent.InQueueProxy, Config: new(config.Agent), Binding: stored.Annotations[bindings.BindingAnnotationKey],
	})
	template.Annotations[bindings.RecordAnnotationKey] = stored.Annotations[bindings.RecordAnnotationKey]
	if record.Agent.InQueueProxy {
		template.Annotations[bindings.AgentAnnotationKey] = stored.Annotations[bindings.AgentAnnotationKey]
		return template
	}
	*agentOf(template) = *agentOf(stored).DeepCopy()
	template.Spec.Volumes = append(without(template.Spec.Volumes, isOwnVolume), only(stored.Spec.Volumes, isOwnVolume)...)
	return template
}

// GetInjectionRecord returns the record of a template, or nil if it has none, or lost the agent that it names.
func GetInjectionRecord(template *Template) *InjectionRecord {
	record := readRecord(template)
	if record == nil || record.Agent == nil {
		return record
	}
	isLost := agentOf(template) == nil
	if record.Agent.InQueueProxy {
		isLost = template.Annotations[bindings.AgentAnnotationKey] == ""
	}
	if isLost {
		return nil
	}
	return record
}

func readRecord(template *Template) *InjectionRecord {
	text, found := template.Annotations[bindings.RecordAnnotationKey]
	record := new(InjectionRecord)
	if !found || json.Unmarshal([]byte(text), record) != nil {
		return nil
	}
	if model, _ := ServingContainer(record.Template.Spec.Containers); model == nil {
		// Any client can write the annotation.
		return nil
	}
	return record
}

// HasAgent reports whether a template has an agent.
func HasAgent(template *Template) bool {
	return agentOf(template) != nil || template.Annotations[bindings.AgentAnnotationKey] != ""
}

// SameUserOptions reports whether the owner of a logger asks for the container that there is.
func (c *ContainerOptions) SameUserOptions(other *ContainerOptions) bool {
	return equality.Semantic.DeepEqual(c.Resources, other.Resources) && equality.Semantic.DeepEqual(c.Spool, other.Spool)
}

// ReportProblems says what the agent of a template lacks until the next Revision, and which probes of the model nobody runs. Who names
// what has the template.
func ReportProblems(who string, template *Template, next *Agent, problems v1beta1.Problems) {
	agent := GetInjectionRecord(template).Agent
	behind := func(what string) {
		problems.Add(v1beta1.AgentCurrent, "Behind", who+" has an earlier "+what+": the next Revision brings the new one")
	}
	if !agent.InQueueProxy && agent.Image != next.Image {
		behind("agent image")
	}
	if agent.Audience != next.Audience || agent.DeadLetterAudience != next.DeadLetterAudience {
		behind("token for the sink")
	}
	for _, probe := range DisabledProbes(template) {
		problems.Add(v1beta1.LoggerValid, "Ignored", who+" has "+probe+", which isn't run beside the agent: write multi-container-probing: enabled in Knative Serving's ConfigMap config-features")
	}
}

// TemplatesEqual compares two templates of an owner with the defaults that Knative Serving sets at a creation, which
// a client may send one without. The context carries Serving's configuration.
func TemplatesEqual(ctx context.Context, a, b *Template) bool {
	ctx = apis.WithinCreate(ctx)
	a, b = a.DeepCopy(), b.DeepCopy()
	a.SetDefaults(ctx)
	b.SetDefaults(ctx)
	return equality.Semantic.DeepEqual(a, b)
}

// agentOf returns the agent's container, or nil.
func agentOf(template *Template) *corev1.Container {
	return containerOf(template, v1beta1.AgentContainerName)
}

func containerOf(template *Template, name string) *corev1.Container {
	for i := range template.Spec.Containers {
		if template.Spec.Containers[i].Name == name {
			return &template.Spec.Containers[i]
		}
	}
	return nil
}

func only[T any](all []T, chosen func(T) bool) (some []T) {
	for _, each := range all {
		if chosen(each) {
			some = append(some, each)
		}
	}
	return some
}

func without[T any](all []T, chosen func(T) bool) []T {
	return only(all, func(each T) bool { return !chosen(each) })
}
