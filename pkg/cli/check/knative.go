/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const (
	revisionLabelKey    = "serving.knative.dev/revision"
	serviceLabelKey     = "serving.knative.dev/service"
	sidecarContainer    = "sidenote-agent"
	queueProxyContainer = "queue-proxy"

	// reconcileGrace is how long a controller may take to process a change.
	reconcileGrace = 15 * time.Second
	// startGrace is how long a Revision may take to start. It is Knative's default progress deadline.
	startGrace = 10 * time.Minute
	// maxMissedPolls is how many polls in a row may fail, as they do while a controller restarts or is busy.
	maxMissedPolls = 2
)

// KnativeService is a Service of Knative Serving.
type KnativeService struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
	Status struct {
		ObjectStatus
		Traffic []TrafficTarget `json:"traffic"`
	} `json:"status"`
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

	// agentDelay is the controller's reason why the agent does not run yet.
	agentDelay string
	// isReported is true if the controller's status covers this model, so that an empty list of problems can be trusted.
	isReported bool
	// readyCondition is the InferenceService's condition for the component, such as PredictorReady, or nil.
	readyCondition *Condition
}

// route is a Revision that gets traffic or has a tag.
type route struct {
	selection.Route
	// revision is the Revision that the traffic target names, or nil if it was not found.
	revision *Revision
	// container names the Revision's container that runs the agent, or is empty. args are the agent's arguments.
	container string
	args      []string
	// hasForeignAgent is true if the Revision's agent belongs to another service. container is then empty.
	hasForeignAgent bool
}

// newManagedModel completes a model with the Revisions and pods of its Knative Service, which may be nil.
func newManagedModel(s *Snapshot, model *Model, service *KnativeService) *managedModel {
	m := &managedModel{Model: model, service: service}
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
		if config, _ := agentconfig.Parse(r.args); config.BelongsToAnotherService(s.Namespace + "/" + service.Name) {
			r.container, r.args, r.hasForeignAgent = "", nil, true
		}
		if r.container != "" || hasKServeLogger(r.revision) {
			m.deploysAgent = true
		}
		m.addPods(s, r)
	}
	return m
}

func (m *managedModel) addPods(s *Snapshot, r *route) {
	for _, pod := range s.podsByRevision[r.RevisionName] {
		if hasEnded(pod) {
			continue
		}
		m.pods = append(m.pods, pod)
		if r.container == "" || !isRunning(pod) {
			continue
		}
		agent := &Agent{Pod: pod, Container: r.container, AdminPort: agentconfig.DefaultAdminPort}
		if r.container == queueProxyContainer {
			agent.AdminPort = queueProxyStatusPort(pod)
		}
		m.Agents = append(m.Agents, agent)
	}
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

// setSettings computes the model's expected settings and sink. The logger spec takes precedence over the sidecar's
// arguments, because a running sidecar polls the controller for changes. logger is nil if it could not be read. sink is
// nil if the controller reports no address.
func (m *managedModel) setSettings(s *Snapshot, logger *loggerspec.Spec, sink *Address) {
	config := agentconfig.Default()
	if r := findFunc(m.routes, func(r *route) bool { return r.container != "" }); r != nil {
		config, _ = agentconfig.Parse(r.args) // The agent reports invalid arguments itself.
	}
	if config.Settings.Sink.URL == agentconfig.Unresolved {
		config.Settings.Sink.URL = ""
	}
	if logger == nil {
		m.Settings = config.SettingsFor(nil)
		return
	}

	logger = new(*logger)
	m.restrictions = slices.Concat(
		selection.NewRestrictions(m.Logger, logger.EventSpec), m.restrictions.NotFrom(m.Logger), s.configRestrictions())
	logger.EventSpec = m.restrictions.Apply(logger.EventSpec)
	m.eventSpec = logger.EventSpec
	if ref := s.findSinkRef(logger); ref != nil {
		m.SinkRef = new(*ref)
		m.SinkRef.Namespace = cmp.Or(ref.Namespace, s.Namespace)
	}
	if namespace := s.NamespaceObject.Value; namespace != nil {
		m.Metadata.NamespaceAnnotations, m.Metadata.NamespaceLabels = namespace.Annotations, namespace.Labels
	}
	// Ignore the problems that Resolve finds with the default policy. The controller knows the cluster's actual deny
	// lists, and reports such problems in its status.
	dynamic, _ := loggerspec.Resolve(*logger, m.Metadata, loggerspec.DefaultPolicy())
	if dynamic != nil {
		if config.HasController() {
			record := m.service.Spec.Template.Annotations[bindings.LastValuesAnnotationKey]
			dynamic.ScopeMetadata(templateID(&m.service.Spec.Template), agentconfig.ParseLastValues(record))
		}
		dynamic.Service = m.Workload
		dynamic.InferenceService = m.Name
		dynamic.Namespace = s.Namespace
		dynamic.Component = cmp.Or(m.Component, "predictor")
		if sink != nil {
			dynamic.Sink.URL = sink.URL
		}
	}
	m.Settings = config.SettingsFor(dynamic)
}

// templateID returns the ID in the arguments of a template's or Revision's agent. A Revision with the ID of its
// service's template has the service's current annotations.
func templateID(template *corev1.PodTemplateSpec) string {
	_, args := findAgent(template)
	config, _ := agentconfig.Parse(args)
	return config.Settings.TemplateID
}

// checkObserved returns nil unless the controller is down, or has not processed the object's latest generation.
func (m *managedModel) checkObserved(s *Snapshot, object *metav1.ObjectMeta, status *ObjectStatus) []Result {
	if s.isDown(m.controller) {
		return []Result{blockedBy(StepController)}
	}
	if status.ObservedGeneration >= object.Generation {
		return nil
	}
	if s.Time.Sub(lastChange(object)) < reconcileGrace {
		return []Result{skippedf("%s has just changed: run the check again", m.Logger).conclude()}
	}
	return []Result{
		failuref("the controller has not processed the latest change of %s", m.Logger).
			withRemedy("See whether the controller runs, and read its log:\nkubectl -n %s logs deploy/%s --all-pods",
				s.systemNamespace(), m.controller),
	}
}

// lastChange returns when a client last wrote an object, other than its status.
func lastChange(object *metav1.ObjectMeta) time.Time {
	last := object.CreationTimestamp.Time
	for _, entry := range object.ManagedFields {
		if entry.Subresource == "" && entry.Time != nil && entry.Time.After(last) {
			last = entry.Time.Time
		}
	}
	return last
}

// checkAgent decides whether every request passes an agent.
func (m *managedModel) checkAgent(s *Snapshot, _ *Model) []Result {
	for _, problem := range m.problems {
		// Skip NoSink here, because the step "sink" reports its cause.
		if problem.Type == "SubjectsBound" || (problem.Type == "LoggerReady" && problem.Reason != "NoSink") {
			return []Result{problem.result(Failure)}
		}
	}
	if err := cmp.Or(s.KnativeServices.Err, s.Revisions.Err); err != nil {
		return []Result{unread(err)}
	}
	if results := firstFinding(s, m.checkServing, m.checkTraffic, m.checkQueueProxy, m.checkPods); results != nil {
		return results
	}

	place, sidecar := "as a sidecar", "the sidecar"
	if m.routes[0].container == queueProxyContainer {
		place, sidecar = "in queue-proxy", "the sidecar in queue-proxy"
	}
	switch {
	case len(m.pods) == 0:
		return []Result{infof("scaled to zero; the Revision has %s", sidecar)}
	case !slices.ContainsFunc(m.Agents, (*Agent).isReady):
		return []Result{infof("starting; the Revision has %s", sidecar)}
	default:
		return []Result{okf("runs %s", place)}
	}
}

// isStarting reports whether Knative still waits for a new Revision, and has seen no failure.
func (m *managedModel) isStarting(s *Snapshot) bool {
	return m.service != nil && findFunc(m.service.Status.Conditions, (*Condition).IsFalse) == nil &&
		s.Time.Sub(lastChange(&m.service.ObjectMeta)) < startGrace
}

// checkServing returns nil if the model has traffic routes, and the Revision of each route was found.
func (m *managedModel) checkServing(s *Snapshot) []Result {
	if r := findFunc(m.routes, func(r *route) bool { return r.revision == nil }); r != nil {
		return []Result{skippedf("Revision %s was not found: run the check again", r.RevisionName)}
	}
	if len(m.routes) > 0 {
		return nil
	}
	if m.isStarting(s) {
		pods := selectPods(s, &metav1.LabelSelector{MatchLabels: map[string]string{serviceLabelKey: m.Workload}})
		if results := checkStuck(pods, nil); results != nil {
			return results
		}
		return []Result{skippedf("the first Revision is starting: run the check again")}
	}

	// Conditions are ordered so that the first one that is not True best explains the failure.
	conditions := []*Condition{m.readyCondition}
	if m.service != nil {
		status := &m.service.Status
		conditions = append(conditions, status.Condition("ConfigurationsReady"), status.Condition("Ready"))
	}
	message := "no Revision serves the model"
	for _, condition := range conditions {
		if condition != nil && !condition.IsTrue() && condition.Message != "" {
			message += ": " + condition.Message
			break
		}
	}
	return []Result{
		failuref("%s", message).withRemedy("Wait for it to start, or fix the model:\nkubectl -n %s describe %s %s",
			s.Namespace, m.Resource, m.Name),
	}
}

func (m *managedModel) checkTraffic(s *Snapshot) (results []Result) {
	templateContainer, _ := findAgent(&m.service.Spec.Template)
	for _, r := range m.routes {
		result := failuref("%s goes to a Revision without the sidecar: %s", r.Source(), r.RevisionName)
		switch {
		case r.container != "":
			continue
		case r.hasForeignAgent:
			result = failuref("%s goes to a Revision whose sidecar belongs to another service, and logs nothing: %s",
				r.Source(), r.RevisionName)
			result.Remedy = sentence(r.Remedy())
		case r.IsPinned || r.Percent == 0:
			result.Remedy = sentence(r.Remedy())
			if templateContainer == "" && m.agentDelay != "" {
				result.Message += "; the template has none either: " + m.agentDelay
			}
		case templateContainer == "":
			result = failuref("the running Revision has no sidecar")
			result.Remedy = sentence(cmp.Or(m.agentDelay, selection.KServeRemedy(m.service),
				"deploy the model again, so that its next Revision gets the sidecar"))
		default:
			result = result.withRemedy("The Revision with the sidecar is not ready. Wait for it, or see why:\n"+
				"kubectl -n %s describe ksvc %s", s.Namespace, workloadName)
		}
		results = append(results, result)
	}
	return results
}

// checkQueueProxy returns a skipped result if the sidecar is meant to run inside queue-proxy, but the controller's
// status does not confirm that Knative uses Sidenote's queue-proxy image. Otherwise it returns nil.
func (m *managedModel) checkQueueProxy(*Snapshot) []Result {
	needsQueueProxy := slices.ContainsFunc(m.routes, func(r route) bool { return r.container == queueProxyContainer })
	templateContainer, _ := findAgent(&m.service.Spec.Template)
	if !needsQueueProxy || (m.isReported && templateContainer == queueProxyContainer) {
		return nil
	}
	return []Result{
		skippedf("the sidecar needs Sidenote's queue-proxy, and no readable status says that Knative runs it"),
	}
}

func (m *managedModel) checkPods(s *Snapshot) []Result {
	if s.Pods.Err != nil {
		return []Result{unread(s.Pods.Err)}
	}
	return checkStuck(m.pods, m.Agents)
}

// checkSettings reports the settings that the agent follows, and why they may differ from the logger.
func (m *managedModel) checkSettings(s *Snapshot, _ *Model) []Result {
	results := slices.Concat([]Result{m.checkFollowed(s)}, m.checkIgnoredFields(), m.checkArgumentBans(s),
		m.checkKeys(s))
	for _, problem := range m.problems {
		result := problem.result(Warning)
		switch {
		case problem.Type == "SinkResolved" || problem.Type == "LoggerReady":
			continue // The steps sink and agent report these.
		case problem.Reason == "Behind":
			result.Status = Info
		case problem.Type == "MetadataReady" && problem.Remedy == "":
			result = result.withRemedy("Correct the model's annotations, or the list in %s.", m.Logger)
		}
		results = append(results, result)
	}
	if slices.ContainsFunc(m.truncated, func(problemType string) bool { return problemType != "SinkResolved" }) {
		results = append(results, m.explainTruncated())
	}
	return results
}

// checkArgumentBans warns of each Revision whose arguments allow bodies that are now forbidden, if its sidecar is
// from before keys. Such a sidecar logs by its arguments until a controller answers.
func (m *managedModel) checkArgumentBans(s *Snapshot) (results []Result) {
	// A running sidecar also shows the ban of a binding that the user cannot read.
	isBanReported := slices.ContainsFunc(m.reportedSettings(), func(reported admin.SettingsStatus) bool {
		return reported.Source == admin.SourceDynamic && reported.Payload == agentconfig.PayloadNone
	})
	for _, r := range m.routes {
		config, _ := agentconfig.Parse(r.args)
		initial := config.SettingsFor(nil)
		if initial.Off || initial.Payload == agentconfig.PayloadNone || !m.lacksKey(r.args) {
			continue
		}
		ban := m.findIgnoredBan(admin.SettingsStatus{
			Mode: initial.Mode, AllowsOptOut: initial.PayloadOptOutHeader != "", Redacts: !initial.Redact.IsZero(),
		})
		if ban == "" && !isBanReported {
			continue
		}

		result := warningf("while no controller answers, a new pod of %s sends bodies despite %s",
			r.RevisionName, cmp.Or(ban, "payload: None"))
		results = append(results, result.withRemedy("%s", m.newRevisionRemedy(r, "has the setting")))
	}
	return results
}

// checkIgnoredFields warns of each Revision whose sidecars do not know a field of the controller's settings. An upgrade
// replaces no sidecar, and the logger is Ready all the same.
func (m *managedModel) checkIgnoredFields() (results []Result) {
	for _, r := range m.routes {
		index := slices.IndexFunc(m.Agents, func(agent *Agent) bool {
			hasAnswered := agent.Status != nil && agent.Pod.Labels[revisionLabelKey] == r.RevisionName
			return hasAnswered && len(agent.Status.Settings.UnknownFields) > 0
		})
		if index < 0 {
			continue
		}
		remedy := m.newRevisionRemedy(r, "gets the current sidecar")
		if r.container == queueProxyContainer {
			remedy = "Set Knative's queue-sidecar-image to the current release of Sidenote's queue-proxy."
		}
		if m.Agents[index].Status.Settings.Payload == agentconfig.PayloadRestricted {
			if !m.reportsCannotRedact(r.RevisionName) {
				results = append(results, warningf("the sidecars of Revision %s are too old for redact or a second "+
					"payloadOptOutHeader, and send no bodies", r.RevisionName).withRemedy("%s", remedy))
			}
			continue
		}
		results = append(results, warningf("the sidecar of %s is older than the controller, and ignores the %s",
			r.RevisionName, strings.Join(m.Agents[index].Status.Settings.UnknownFields, ", and the ")).withRemedy("%s", remedy))
	}
	return results
}

// newRevisionRemedy says how to replace the Revision of a route. effect completes "so that a new Revision".
func (m *managedModel) newRevisionRemedy(r route, effect string) string {
	if r.IsPinned {
		return sentence(r.Remedy())
	}
	change := cmp.Or(selection.KServeRemedy(m.service), "change the template")
	if selection.IsOwnedBySidenote(m.service) {
		change = "set the annotation kubectl.kubernetes.io/restartedAt to a new value"
	}
	return sentence(change + ", so that a new Revision " + effect)
}

func (m *Model) explainTruncated() Result {
	return skippedf("the status of %s omits this model, and problems that may concern it: %s",
		m.Logger, strings.Join(m.truncated, ", ")).
		withRemedy("Fix those that it lists, and run the check again.")
}

// checkFollowed reports the settings that the running sidecars use, or the expected settings if none has answered.
func (m *Model) checkFollowed(s *Snapshot) Result {
	// First look for any sidecar that sends forbidden bodies, so that another pod's warning cannot hide that failure.
	for _, agent := range m.Agents {
		isFailing := agent.Status != nil && agent.Status.Settings.Polls.IsFailing()
		if isFailing && m.findIgnoredBan(agent.Status.Settings) != "" {
			return m.explainFailedPoll(s, agent.Status.Settings, agent.logCommand())
		}
	}

	result := infof("should log %s", m.describeExpected())
	for _, agent := range m.Agents {
		if agent.Status == nil {
			continue
		}
		settings := agent.Status.Settings
		readLog := agent.logCommand()
		switch {
		case m.cannotPoll(settings):
			return m.explainFailedPoll(s, settings, readLog)
		case settings.Polling && settings.Polls.LastSuccess.IsZero() && settings.Source == admin.SourceArguments:
			continue // The agent has just started.
		case settings.Invalid:
			return warningf("the sidecar rejects its latest settings, and keeps its last ones").
				withRemedy("Its log says why:\n%s", readLog)
		case settings.Off && findProblem(m.problems, "SinkResolved") != nil:
			// Only inform here, because the step "sink" reports the failure with its cause.
			return infof("logging is off, because the controller refuses the sink")
		case settings.Off:
			return failuref("logging is off in the sidecar").
				withRemedy("A change takes ten seconds to arrive. After that, read the sidecar's log:\n%s", readLog)
		}
		result = okf("logs %s", describeSettings(settings.Mode, settings.Payload,
			slices.Concat(settings.Metadata, settings.RequestAttributes)))
	}
	result.Message += describeEvents(m.Settings)
	return result
}

// cannotPoll reports whether a sidecar's failed polls need attention, as opposed to a brief controller restart.
func (m *Model) cannotPoll(settings admin.SettingsStatus) bool {
	mayPass := m.controller != "" && !isCutOff(settings.Polls)
	return settings.Polls.IsFailing() && (!mayPass || settings.Off || lacksBodies(settings))
}

// isCutOff reports whether an agent's polls fail in a way that a restart of the controller does not explain.
func isCutOff(polls egress.History) bool {
	isUntrusted := polls.IsFailing() && isRootMismatch(polls.LastError)
	return isUntrusted || polls.ConsecutiveErrors > maxMissedPolls
}

func (m *Model) explainFailedPoll(s *Snapshot, settings admin.SettingsStatus, readLog string) Result {
	failure := settings.Polls.LastError
	reason := string(failure.Reason)
	if failure.Reason == egress.ReasonStatus {
		reason = fmt.Sprintf("HTTP %d", failure.Status)
	}
	result := warningf("the sidecar cannot get its settings (%s), and keeps its last ones", reason)
	if settings.Off {
		result = failuref("the sidecar cannot get its settings (%s), and logs nothing", reason)
	} else if settings.Waiting {
		result = warningf("the sidecar cannot get its settings (%s), and holds its events for up to a minute", reason)
	} else if lacksBodies(settings) && settings.Profile == agentconfig.ProfileKServe {
		result = failuref("the sidecar has never got its settings (%s), and loses every event until it does", reason)
	} else if lacksBodies(settings) {
		result = failuref("the sidecar has never got its settings (%s), and sends no bodies until it does", reason)
	} else if ban := m.findIgnoredBan(settings); ban != "" {
		result = failuref("the sidecar cannot get its settings (%s), and still sends bodies despite %s", reason, ban)
	}
	if m.controller == "" {
		return result.withRemedy("Check the sidecar's --settings-url. Its log has the error:\n%s", readLog)
	}
	if failure.Status == http.StatusNotFound && lacksBodies(settings) {
		return result.withRemedy("The controller serves no settings for an invalid logger. Correct the logger in %s.", m.Logger)
	}
	if isRootMismatch(failure) {
		return result.withRemedy("Restore the Secret settings-root in %s, or create a new Revision.",
			s.systemNamespace())
	}
	return result.withRemedy("%sSee whether Deployment %s in %s runs, and allow egress to its port 8081 in your "+
		"NetworkPolicies. The sidecar's log has the error:\n%s", s.meshAdvice(m), m.controller, s.systemNamespace(), readLog)
}

// describeEvents returns a suffix with the format of the events and the requests that get none, such as
// "; Sidenote's format; samples 10%".
func describeEvents(settings agentconfig.Settings) string {
	description := "; Sidenote's format"
	if settings.Profile == agentconfig.ProfileKServe {
		description = "; KServe's format"
	}
	if percent := settings.Sampling.Percent; percent > 0 && percent < 100 {
		description += fmt.Sprintf("; samples %g%%", percent)
		if settings.Sampling.By != "" {
			description += " by " + settings.Sampling.By
		}
	}
	if len(settings.Paths) > 0 {
		description += "; paths " + strings.Join(settings.Paths, " ")
	}
	if headers := settings.OptOutHeaders(); len(headers) > 0 {
		description += "; the header " + strings.Join(headers, " or ") + " omits bodies"
	}
	if rules := settings.Redact; !rules.IsZero() && settings.Payload != agentconfig.PayloadNone {
		description += "; redacts " + describeRules(rules)
	}
	return description
}

// describeExpected is describeSettings for the settings that the agent should follow.
func (m *Model) describeExpected() string {
	attributes := slices.Concat(slices.Sorted(maps.Keys(m.Settings.Metadata)), m.Settings.RequestAttributeNames())
	return describeSettings(m.Settings.Mode, m.Settings.Payload, attributes)
}

// describeSettings returns a phrase such as "requests and responses, with the attributes owner, team".
func describeSettings(mode agentconfig.Mode, payload agentconfig.Payload, attributes []string) string {
	description := "requests and responses"
	if mode == agentconfig.ModeRequest || mode == agentconfig.ModeResponse {
		description = "only " + string(mode) + "s"
	}
	if cmp.Or(payload, agentconfig.PayloadAll) != agentconfig.PayloadAll {
		description += " without bodies"
	}
	switch len(attributes) {
	case 0:
		return description
	case 1:
		return description + ", with the attribute " + attributes[0]
	default:
		return description + ", with the attributes " + strings.Join(attributes, ", ")
	}
}
