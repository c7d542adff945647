/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Model is one workload that is logged or could be, whichever way its agent was installed.
type Model struct {
	// Name is what the user calls the model, such as the name of its InferenceService.
	Name string
	// Resource is the kind of the object with that name, in the singular and as kubectl accepts it: "ksvc",
	// "deployment", "inferenceservice.serving.kserve.io".
	Resource string
	// Component is "transformer" or "explainer" for those parts of an InferenceService. It is empty for a predictor.
	Component string
	// Workload is the name of the Knative Service or Deployment that runs the pods.
	Workload string

	// Settings are the sidecar's expected settings, including the sink's URL and the attributes. They are derived from
	// the cluster's objects, with defaults applied.
	Settings agentconfig.Settings
	// SinkRef is the object that the logger names as its sink, with its namespace. It is nil for a URL, and if unknown.
	SinkRef *loggerspec.ObjectReference
	// Logger names the object that configures the model's logging, for use in messages: "LoggerBinding payloads".
	Logger string

	// Agents lists the sidecars in the model's running pods. It is empty if the model is scaled to zero, and if
	// Snapshot.Pods could not be read.
	Agents []*Agent

	// terminating lists the sidecars that still run in deleted pods. They serve no requests, but may hold events.
	terminating []*Agent
	// mode is what the logger asks for. It is empty if the model has no readable logger.
	mode agentconfig.Mode
	// deploysAgent is true if a Revision or a pod that gets traffic contains an agent, even if no logger asks for one.
	deploysAgent bool
	// restrictions hold for the model: those of its logger, of the readable bindings and of config-logger.
	restrictions selection.Restrictions
	// reportedRestrictions describes those that other bindings add according to the controller, which can read them all.
	reportedRestrictions []string
	// ignoredRestrictions are those of the bindings that select the model, if its sidecar reads no bindings.
	ignoredRestrictions selection.Restrictions
	// knative has the Revisions of the model's Knative Service. It is nil for other workloads.
	knative *managedModel
	// rules are the steps that depend on the model's kind: opt-in, logger, agent and settings.
	rules []rule
	// kserveLogger is the logger in KServe's InferenceService, or nil. A model that a binding selects too has the
	// binding's settings and rules.
	kserveLogger *kserveModel
	// formatRemedy tells the user how to switch to Sidenote's event format. If it is empty, a default text is used.
	formatRemedy string
	// kserveFormatRemedy is like formatRemedy, for the switch to KServe's format.
	kserveFormatRemedy string
	// controller is the Deployment of the control plane that serves the model, if there is one.
	controller string
	// problems are those that the controller reports for this model.
	problems []v1beta1.ProblemStatus
	// truncated is set if the binding's size-limited status has no entry for this model. It lists the types of problems
	// that the status leaves out, any of which may affect this model.
	truncated []apis.ConditionType
	// isMalformed is true if an object that may decide the model's logger could not be decoded.
	isMalformed bool
	// matches caches the result of Snapshot.matchTriggers.
	matches []*triggerMatch
	// isShared is true if a model of another Resource has the same Name.
	isShared bool
}

// String returns the name of the model in a report.
func (m *Model) String() string {
	if m.Component != "" {
		return m.qualifiedName() + " (" + m.Component + ")"
	}
	return m.qualifiedName()
}

// qualifiedName returns NAME, or RESOURCE/NAME if that is needed to tell the model from another.
func (m *Model) qualifiedName() string {
	if m.isShared {
		return m.Resource + "/" + m.Name
	}
	return m.Name
}

// hasName reports whether the user means this model by NAME or RESOURCE/NAME.
func (m *Model) hasName(name string) bool {
	if resource, name, isQualified := strings.Cut(name, "/"); isQualified {
		return resource == m.Resource && name == m.Name
	}
	return name == m.Name || name == m.Workload
}

// reportedSettings returns the settings of the agents that have answered.
func (m *Model) reportedSettings() []admin.SettingsStatus {
	var reported []admin.SettingsStatus
	for _, agent := range m.Agents {
		if agent.Status != nil {
			reported = append(reported, agent.Status.Settings)
		}
	}
	return reported
}

// Agent is the agent in one running pod.
type Agent struct {
	Pod *corev1.Pod
	// Container is the name of the container that runs the agent.
	Container string
	// AdminPort serves /status. It is 0 if the agent has no such port.
	AdminPort int

	// Status is the agent's own report. If it is nil, Err says why.
	Status *admin.Status
	Err    error
}

func (a *Agent) logCommand() string {
	return fmt.Sprintf("kubectl -n %s logs %s -c %s", a.Pod.Namespace, a.Pod.Name, a.Container)
}

func (a *Agent) isReady() bool {
	status := findContainerStatus(a.Pod, a.Container)
	return status != nil && status.Ready
}

// finders lists one function per way to install the sidecar. Each receives the models found so far, and returns them
// with its own added. It may replace a model with a more specific description.
var finders = []func(s *Snapshot, found []*Model) []*Model{
	findInferenceServices,
	findKnativeServices,
	findKServeModels,
	findPlainModels,
	findLLMServices,
}

// modelNames returns the names of sorted models, with one name for all components of an InferenceService.
func modelNames(models []*Model) []string {
	var names []string
	for _, model := range models {
		names = append(names, model.qualifiedName())
	}
	return slices.Compact(names)
}

// findModels returns all models of the namespace, sorted by name.
func findModels(s *Snapshot) []*Model {
	s.indexRevisions()
	s.bindings = s.ReadableBindings()
	var models []*Model
	for _, find := range finders {
		models = find(s, models)
	}
	slices.SortStableFunc(models, func(a, b *Model) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Resource, b.Resource),
			cmp.Compare(a.Component, b.Component))
	})

	isShared := make(map[string]bool)
	for i := 1; i < len(models); i++ {
		if models[i].Name == models[i-1].Name && models[i].Resource != models[i-1].Resource {
			isShared[models[i].Name] = true
		}
	}
	for _, model := range models {
		model.isShared = isShared[model.Name]
	}
	return models
}
