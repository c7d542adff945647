/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const (
	revisionLabelKey    = "serving.knative.dev/revision"
	serviceLabelKey     = "serving.knative.dev/service"
	sidecarContainer    = v1beta1.AgentContainerName
	queueProxyContainer = "queue-proxy"

	// reconcileGrace is how long a controller may take to process a change.
	reconcileGrace = 15 * time.Second
	// startGrace is how long a Revision may take to start. It is Knative's default progress deadline.
	startGrace = 10 * time.Minute
	// maxMissedPolls is how many polls in a row may fail, as they do while a controller restarts or is busy.
	maxMissedPolls = 2
)

// KnativeService is a Service of Knative Serving. Unlike Knative's own type, it has a plain pod template, so that the
// same code reads it and the templates of other workloads.
type KnativeService struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
	Status struct {
		duckv1.Status
		Traffic []TrafficTarget `json:"traffic"`
	} `json:"status"`
}

// HasSidecar reports whether the control plane has added the sidecar to the service's template.
func (s *KnativeService) HasSidecar() bool {
	container, _ := findAgent(&s.Spec.Template)
	return container != ""
}

// TrafficTarget is a share of a Knative Service's traffic.
type TrafficTarget struct {
	RevisionName   string `json:"revisionName"`
	LatestRevision bool   `json:"latestRevision"`
	Percent        int64  `json:"percent"`
	Tag            string `json:"tag"`
}

// Revision is a Revision of Knative Serving, whose spec inlines a PodSpec.
type Revision = corev1.PodTemplateSpec

// findAgent returns the container of a Revision or template in which the control plane has put the agent, and the
// agent's arguments. The container is empty if there is no agent.
func findAgent(template *corev1.PodTemplateSpec) (container string, args []string) {
	if sidecar := findContainer(&template.Spec, sidecarContainer); sidecar != nil {
		return sidecarContainer, sidecar.Args
	}
	if json.Unmarshal([]byte(template.Annotations[bindings.AgentAnnotationKey]), &args) == nil {
		return queueProxyContainer, args
	}
	return "", nil
}

// managedModel is a Knative Service that the control plane logs or could log, with what its controller reports.
type managedModel struct {
	*Model
	// service is the model's Knative Service, or nil if the controller has not created it.
	service *KnativeService
	// routes are the Revisions that get traffic or have a tag, the largest share first.
	routes []route
	// pods run the Revisions in routes. It omits the pods that have ended or are terminating.
	pods []*corev1.Pod

	// decision says how the readable bindings combine for the model.
	decision selection.Decision
	// agentDelay is the controller's reason why the agent does not run yet.
	agentDelay string
	// agentPlace is the controller's explanation of where the agent runs.
	agentPlace string
	// isReported is true if the controller's status covers this model, so that an empty list of problems can be trusted.
	isReported bool
	// readyCondition is the InferenceService's condition for the component, such as PredictorReady, or nil.
	readyCondition *apis.Condition
}

// route is a Revision that gets traffic or has a tag.
type route struct {
	selection.Route
	// revision is the Revision that the traffic target names, or nil if it was not found.
	revision *Revision
	// container names the Revision's container that runs the agent, or is empty.
	container string
	// args are the arguments of the Revision's sidecar, and templateID is the ID in them.
	args       []string
	templateID string
	// config is what the agent's arguments say, or the default without an agent.
	config agentconfig.Config
	// hasForeignAgent is true if the Revision's agent belongs to another service. container is then empty.
	hasForeignAgent bool
	// lacksKey is true if the agent is too old to have a key, so that its logging is off. container is then empty.
	lacksKey bool
}

// newManagedModel completes a model with the Revisions and pods of its Knative Service, which may be nil.
func newManagedModel(s *Snapshot, model *Model, service *KnativeService) *managedModel {
	m := &managedModel{Model: model, service: service}
	model.knative = m
	if service == nil {
		return m
	}

	var routes []selection.Route
	for _, target := range service.Status.Traffic {
		routes = selection.AddTarget(routes, service, target.RevisionName, target.Percent, target.Tag, target.LatestRevision)
	}
	for _, r := range routes {
		m.routes = append(m.routes, route{Route: r})
	}
	slices.SortStableFunc(m.routes, func(a, b route) int { return cmp.Compare(b.Percent, a.Percent) })

	for i := range m.routes {
		r := &m.routes[i]
		r.revision = s.revisionsByName[r.RevisionName]
		if r.revision != nil {
			r.container, r.args = findAgent(r.revision)
		}
		r.config, _ = agentconfig.Parse(r.args) // The agent reports invalid arguments itself.
		r.templateID = r.config.Settings.TemplateID
		if r.config.BelongsToAnotherService(s.Namespace + "/" + service.Name) {
			r.container, r.config, r.hasForeignAgent = "", agentconfig.Default(), true
		}
		if r.config.SettingsRoot != "" && agentconfig.LacksKey(r.config.SettingsURL) {
			r.container, r.lacksKey = "", true
		}
		if r.container != "" || hasKServeLogger(r.revision) {
			m.deploysAgent = true
		}
		m.addPods(s, r)
	}
	// A replaced Revision has no route while its pods terminate, and may be missing from the snapshot.
	for _, pod := range s.terminatingPods {
		if pod.Labels[serviceLabelKey] == service.Name {
			container, _ := findAgent(podAsTemplate(pod))
			model.addTerminating(newManagedAgent(pod, container))
		}
	}
	return m
}

func (m *managedModel) addPods(s *Snapshot, r *route) {
	for _, pod := range s.podsByRevision[r.RevisionName] {
		if hasEnded(pod) {
			continue
		}
		m.pods = append(m.pods, pod)
		if r.container != "" && isRunning(pod) {
			m.Agents = append(m.Agents, newManagedAgent(pod, r.container))
		}
	}
}

func newManagedAgent(pod *corev1.Pod, container string) *Agent {
	agent := &Agent{Pod: pod, Container: container, AdminPort: agentconfig.DefaultAdminPort}
	if container == queueProxyContainer {
		agent.AdminPort = queueProxyStatusPort(pod)
	}
	return agent
}

// queueProxyStatusPort returns the port of the agent in a pod's queue-proxy, or 0.
func queueProxyStatusPort(pod *corev1.Pod) int {
	container := findContainer(&pod.Spec, queueProxyContainer)
	if container == nil {
		return 0
	}
	variable := findFunc(container.Env, func(v *corev1.EnvVar) bool { return v.Name == agentconfig.QueueProxyPortEnv })
	if variable == nil {
		return 0
	}
	return agentconfig.QueueProxyStatusPort(variable.Value)
}

// setSettings computes the model's expected settings and sink. The logger takes precedence over the sidecar's arguments,
// because a running sidecar polls the controller for changes. logged has no logger if that could not be read.
func (m *managedModel) setSettings(s *Snapshot, logged selection.Model) {
	config := agentconfig.Default()
	if r := findFunc(m.routes, func(r *route) bool { return r.container != "" }); r != nil {
		config = r.config
	}
	if config.Settings.Sink.URL == agentconfig.Unresolved {
		config.Settings.Sink.URL = ""
	}
	logger := logged.Logger
	if logger == nil {
		m.Settings = config.SettingsFor(nil)
		return
	}

	m.restrictions = slices.Concat(
		selection.NewRestrictions(m.Logger, logger.Restrictions()), m.restrictions.NotFrom(m.Logger), s.configRestrictions())
	m.mode = logger.Mode
	if ref := s.findSinkRef(logger); ref != nil {
		m.SinkRef = &loggerspec.ObjectReference{
			APIVersion: ref.APIVersion, Kind: ref.Kind, Name: ref.Name, Namespace: cmp.Or(ref.Namespace, s.Namespace),
		}
	}
	dynamic, _ := logged.Settings(s.config) // The controller reports the problems in its status.
	if dynamic != nil {
		if config.HasController() {
			record := m.service.Spec.Template.Annotations[bindings.LastValuesAnnotationKey]
			dynamic.ScopeMetadata(m.templateID(), agentconfig.ParseLastValues(record))
		}
		if logged.Sink == nil {
			dynamic.Sink.URL = ""
		}
	}
	m.Settings = config.SettingsFor(dynamic)
}

// templateID returns the ID in the arguments of the sidecar in the service's template. A Revision with the same ID has
// the service's current annotations.
func (m *managedModel) templateID() string {
	_, args := findAgent(&m.service.Spec.Template)
	// Parsing is costly, and one of the Revisions usually has the same arguments.
	if r := findFunc(m.routes, func(r *route) bool { return slices.Equal(r.args, args) }); r != nil {
		return r.templateID
	}
	config, _ := agentconfig.Parse(args)
	return config.Settings.TemplateID
}
