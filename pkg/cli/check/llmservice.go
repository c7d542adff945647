/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// These names must match the manifests in config/llminferenceservice.
const (
	// llmConfigName is the name of both the LLMInferenceServiceConfig and the ConfigMap.
	llmConfigName  = "sidenote"
	llmSettingsKey = "settings"
	llmSettingsURL = "file:///etc/sidenote/settings"
	// llmDisaggregatedConfigName is the LLMInferenceServiceConfig that moves llm-d's routing sidecar behind the agent.
	llmDisaggregatedConfigName = "sidenote-disaggregated"
)

// KServe's built-in LLMInferenceServiceConfigs use these names.
const (
	vllmContainer    = "main"
	routingContainer = "llm-d-routing-sidecar"
	vllmArgsVariable = "VLLM_ADDITIONAL_ARGS"
)

// portFlag matches the flag that sets the port of vLLM and of llm-d's routing sidecar.
var portFlag = regexp.MustCompile(`--port[= ](\d+)`)

// configMapGrace is how long the kubelet and then the agent may take to notice that a ConfigMap has changed.
const configMapGrace = 150 * time.Second

// LLMService is an LLMInferenceService of KServe.
type LLMService struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		BaseRefs []loggerspec.ObjectReference `json:"baseRefs"`
	} `json:"spec"`
	Status duckv1.Status `json:"status"`
}

// owningLLMService returns the name of the LLMInferenceService that a pod or a Deployment belongs to, or "".
func owningLLMService(object *metav1.ObjectMeta) string {
	if object.Labels["app.kubernetes.io/part-of"] != "llminferenceservice" {
		return ""
	}
	return object.Labels[nameLabelKey]
}

// receivesRequests reports whether a pod or a Deployment of an LLMInferenceService should have the agent. The
// scheduler, the prefill pods and the workers of a multi-node model have none.
func receivesRequests(object *metav1.ObjectMeta) bool {
	return object.Labels["kserve.io/component"] == "workload" && object.Labels["llm-d.ai/role"] != "prefill"
}

// findLLMServices adds a model for each LLMInferenceService.
func findLLMServices(s *Snapshot, models []*Model) []*Model {
	services := make(map[string]*LLMService)
	for i := range s.LLMServices.Items {
		services[s.LLMServices.Items[i].Name] = &s.LLMServices.Items[i]
	}
	if s.LLMServices.Err != nil {
		// The roles view and edit cannot list LLMInferenceServices, so infer them from their pods.
		for i := range s.Pods.Items {
			if name := owningLLMService(&s.Pods.Items[i].ObjectMeta); name != "" {
				services[name] = nil
			}
		}
	}
	for name, service := range services {
		models = append(models, newLLMModel(s, name, service).Model)
	}
	return models
}

// llmModel is an LLMInferenceService with the pods that receive its requests.
type llmModel struct {
	podModel
	// service is the LLMInferenceService, or nil if it could not be read.
	service *LLMService
	// deployment runs the model's pods. It is nil for a multi-node model, and if KServe has created none.
	deployment *appsv1.Deployment
	// spec is the spec that new pods are created with. It is nil if there is neither a Deployment nor a pod.
	spec *corev1.PodSpec
	// settingsErr says why the agent rejects the namespace's ConfigMap.
	settingsErr error
	// argErrs say why the agent rejects some of its arguments.
	argErrs []error
}

func newLLMModel(s *Snapshot, name string, service *LLMService) *llmModel {
	model := &Model{Name: name, Resource: "llmisvc", Workload: name}
	model.Logger = "LLMInferenceServiceConfig " + llmConfigName
	m := &llmModel{podModel: podModel{Model: model, container: sidecarContainer}, service: service}
	m.findWorkload(s)
	m.setSettings(s)
	m.addAgents(s, m.isOwn)
	m.rules = []rule{
		{step: StepLogger, run: m.checkConfig},
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
	return m
}

func (m *llmModel) isOwn(object *metav1.ObjectMeta) bool {
	return owningLLMService(object) == m.Name && receivesRequests(object)
}

func (m *llmModel) findWorkload(s *Snapshot) {
	for i := range s.Pods.Items {
		if pod := &s.Pods.Items[i]; m.isOwn(&pod.ObjectMeta) && !hasEnded(pod) {
			m.pods = append(m.pods, pod)
		}
	}

	m.deployment = findFunc(s.Deployments.Items, func(d *appsv1.Deployment) bool { return m.isOwn(&d.ObjectMeta) })
	if m.deployment != nil {
		m.spec = &m.deployment.Spec.Template.Spec
	} else if len(m.pods) > 0 {
		byCreation := func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) }
		m.spec = &slices.MaxFunc(m.pods, byCreation).Spec
	}
}

func (m *llmModel) hasAgent() bool {
	return m.spec != nil && hasContainer(m.spec, sidecarContainer)
}

// setSettings applies the namespace's ConfigMap to the agent's arguments, as a new pod would.
func (m *llmModel) setSettings(s *Snapshot) {
	m.config = agentconfig.Default()
	if !m.hasAgent() {
		return
	}
	container := findContainer(m.spec, sidecarContainer)
	m.config, _ = agentconfig.Parse(container.Args)
	// Expand variables before looking for errors, because an argument such as --sink=$(SINK) is invalid as written.
	_, m.argErrs = agentconfig.Parse(expandArguments(s.Namespace, new(metav1.ObjectMeta), container).values)
	store, _ := agentconfig.NewSettingsStore(m.config, m.Name) // Only the control plane's URLs can be wrong.

	if configMap := m.configMap(s).Value; configMap != nil {
		if value, hasKey := configMap.Data[llmSettingsKey]; !hasKey {
			m.settingsErr = errors.New("it has no key " + llmSettingsKey)
		} else if isApplied, err := store.Update([]byte(value)); !isApplied {
			m.settingsErr = fmt.Errorf("%s: %w", llmSettingsKey, cmp.Or(errors.Unwrap(err), err))
			store.OmitPayloads()
		} else {
			m.Logger = "ConfigMap " + llmConfigName
		}
	}
	m.Settings, m.unknownFields = store.Current().Settings, store.Current().UnknownFields
	// Drop empty attributes, as the sidecar does. They come from annotations that the model lacks.
	maps.DeleteFunc(m.Settings.Metadata, func(_, value string) bool { return value == "" })
}

// configMap returns the namespace's ConfigMap, unless the agent was told to read its settings elsewhere.
func (m *llmModel) configMap(s *Snapshot) Item[corev1.ConfigMap] {
	if m.config.SettingsURL != llmSettingsURL {
		return Item[corev1.ConfigMap]{}
	}
	return s.LLMSettings
}

func (m *llmModel) condition(conditionType apis.ConditionType) *apis.Condition {
	if m.service == nil {
		return nil
	}
	return m.service.Status.GetCondition(conditionType)
}

// checkConfig checks that the model refers to Sidenote's LLMInferenceServiceConfig, and that KServe has merged it.
func (m *llmModel) checkConfig(s *Snapshot, _ *Model) []Result {
	applyConfig := "kubectl -n " + readKServeConfig(s).namespace + " apply -f llminferenceservice.yaml"
	isConfig := func(ref loggerspec.ObjectReference) bool { return ref.Name == llmConfigName }
	isNamed := m.service != nil && slices.ContainsFunc(m.service.Spec.BaseRefs, isConfig)
	merged := m.condition("PresetsCombined")
	isMissing := merged.IsFalse() && merged.Reason == "ConfigNotFound" &&
		strings.Contains(merged.Message, `"`+llmConfigName+`"`)

	var result Result
	switch {
	case m.service == nil && !m.hasAgent():
		result = unread(s.LLMServices.Err).conclude()
	case m.service == nil:
		result = unread(s.LLMServices.Err)
	case !isNamed && !m.hasAgent():
		result = notLoggedf("baseRefs does not name the config %s", llmConfigName).
			withRemedy("Apply the config once, and add {name: %s} as the first entry of the model's spec.baseRefs. "+
				"That restarts its pods.\n%s", llmConfigName, applyConfig)
	case m.service.Status.ObservedGeneration < m.service.Generation:
		result = m.explainUnobserved(s)
	case isMissing:
		result = failuref("%s", merged.Message).withRemedy("Apply it from the release's files:\n%s", applyConfig)
	case merged.IsFalse() && merged.Reason != "Stopped":
		result = failuref("KServe cannot merge the model's configs: %s", merged.Message).
			withRemedy("Correct spec.baseRefs, or the config that the message names.")
	case m.spec != nil && !m.hasAgent():
		result = failuref("the config %s has not added the sidecar", llmConfigName).
			withRemedy("A config with that name in the model's namespace hides the one in KServe's. Delete it, or add "+
				"the sidecar to it:\nkubectl -n %s get llminferenceserviceconfig %s", s.Namespace, llmConfigName)
	case isNamed:
		result = okf("baseRefs lists the config %s", llmConfigName)
	default:
		result = okf("the model's spec or one of its configs adds the sidecar")
	}
	return []Result{result}
}

func (m *llmModel) explainUnobserved(s *Snapshot) Result {
	if s.Time.Sub(lastChange(&m.service.ObjectMeta)) < reconcileGrace {
		return skippedf("the LLMInferenceService has just changed: run the check again").conclude()
	}
	return failuref("KServe has not processed the latest change of the LLMInferenceService").
		withRemedy("See whether its controller runs:\nkubectl get pods -A -l %s=%s", nameLabelKey, llmController)
}

// checkAgent decides whether every request passes an agent.
func (m *llmModel) checkAgent(s *Snapshot, _ *Model) []Result {
	if s.Pods.Err != nil {
		return []Result{unread(s.Pods.Err).conclude()}
	}
	if results := firstFinding(s, m.checkOrder, m.checkPods, m.checkProxy); results != nil {
		return results
	}

	results := append(checkStuck(m.pods, m.Agents), m.checkProbes(m.spec)...)
	if !m.isDisaggregated() {
		return append(results, okf("runs in front of vLLM"))
	}
	results = append(results, okf("runs in the decode pods, in front of llm-d's routing sidecar"))
	if m.service != nil && m.condition("SchedulerWorkloadReady") == nil {
		results = append(results,
			warningf("without a scheduler, KServe's Service also sends requests to the prefill pods, "+
				"which log nothing").
				withRemedy("Set spec.router.scheduler, and send requests through the gateway."))
	}
	return results
}

func (m *llmModel) isDisaggregated() bool {
	return m.spec != nil && hasContainer(m.spec, routingContainer)
}

// checkOrder checks that requests to a new decode pod pass the agent, then llm-d's routing sidecar, and then reach
// vLLM.
func (m *llmModel) checkOrder(*Snapshot) []Result {
	if !m.isDisaggregated() {
		return nil
	}

	port := m.config.Target.Port()
	switch {
	case isRoutingMisplaced(m.spec):
		return []Result{
			failuref("the sidecar is not in front of llm-d's routing sidecar").
				withRemedy("Add {name: %s} to spec.baseRefs, right after %s. If the model sets args of the "+
					"container %s, add --port=%s to them.",
					llmDisaggregatedConfigName, llmConfigName, routingContainer, port),
		}
	case listenPort(m.spec, vllmContainer) == port:
		return []Result{
			failuref("vLLM and llm-d's routing sidecar both need port %s", port).
				withRemedy("Put %s right after %s in spec.baseRefs, and pass no --port to the container %s.",
					llmDisaggregatedConfigName, llmConfigName, vllmContainer),
		}
	default:
		return nil
	}
}

// isRoutingMisplaced reports whether a pod has both sidecars, but the agent does not forward to llm-d's.
func isRoutingMisplaced(spec *corev1.PodSpec) bool {
	agent := findContainer(spec, sidecarContainer)
	if agent == nil || !hasContainer(spec, routingContainer) {
		return false
	}
	config, _ := agentconfig.Parse(agent.Args) // checkSettings reports the errors.
	return listenPort(spec, routingContainer) != config.Target.Port()
}

// listenPort returns the value of a container's last --port flag, which overrides the earlier ones, or "".
func listenPort(spec *corev1.PodSpec, containerName string) string {
	container := findContainer(spec, containerName)
	if container == nil {
		return ""
	}

	// KServe's script passes the variable to vLLM between its own flags and the container's args. A model's own
	// command may ignore the variable.
	words := slices.Clone(container.Command)
	usesVariable := strings.Contains(strings.Join(slices.Concat(words, container.Args), " "), vllmArgsVariable)
	for _, variable := range container.Env {
		if usesVariable && variable.Name == vllmArgsVariable {
			words = append(words, variable.Value)
		}
	}
	words = append(words, container.Args...)

	flags := portFlag.FindAllStringSubmatch(strings.Join(words, " "), -1)
	if len(flags) == 0 {
		return ""
	}
	return flags[len(flags)-1][1]
}

// checkPods decides whether there are pods, whether they start, and whether the agent is the first hop in all.
func (m *llmModel) checkPods(s *Snapshot) []Result {
	if len(m.pods) == 0 {
		return []Result{m.explainNoPods(s)}
	}

	if results := checkStuck(m.pods, m.Agents); hasFailure(results) {
		return results
	}

	remedy := fmt.Sprintf("Wait for the new pods. They may need the GPUs of the old ones:\n"+
		"kubectl -n %s get pods -l %s=%s", s.Namespace, nameLabelKey, workloadName)
	for _, pod := range m.pods {
		if isRoutingMisplaced(&pod.Spec) {
			return []Result{
				failuref("the sidecar is not in front of llm-d's routing sidecar in pod %s", pod.Name).
					withRemedy("%s", remedy),
			}
		}
	}
	return m.checkInjected(remedy)
}

func (m *llmModel) explainNoPods(s *Snapshot) Result {
	workloads := m.condition("WorkloadsReady")
	switch {
	case s.Deployments.Err != nil:
		return unread(s.Deployments.Err).conclude()
	case m.deployment != nil:
		return explainNoPods(s, deploymentWorkload(m.deployment), m.Resource, "the pod template has the sidecar")
	case workloads.IsFalse() && workloads.Reason == "Stopped":
		return infof("the model is stopped").conclude()
	}

	message := "no pod exists"
	if workloads.IsFalse() && workloads.Message != "" {
		message += ": " + workloads.Message
	}
	return failuref("%s", message).withRemedy("See why:\nkubectl -n %s describe llmisvc %s", s.Namespace, workloadName)
}

// checkProxy checks that a sidecar has opened its port. The sidecar first waits for vLLM on the target port, which
// vLLM's probes use too. So a pod in which vLLM has kept its original port never becomes ready.
func (m *llmModel) checkProxy(*Snapshot) []Result {
	var unasked error
	isServing := false
	port := m.config.Target.Port()
	for _, agent := range m.Agents {
		spec := &agent.Pod.Spec
		vllm := findContainerStatus(agent.Pod, vllmContainer)
		isWaiting := agent.Status != nil && !agent.Status.Ready
		// In a decode pod, the routing sidecar takes the target port.
		hasMoved := hasContainer(spec, routingContainer) || listenPort(spec, vllmContainer) == port
		switch {
		case isWaiting && agent.Status.LacksCertificate:
			return []Result{
				failuref("the sidecar has no valid certificate and key, so its port is closed").
					withRemedy("Its log says why:\n%s", agent.logCommand()),
			}
		case isWaiting && !hasMoved:
			return []Result{
				failuref("vLLM has not moved to port %s, so the pod does not become ready", port).
					withRemedy("The model overrides args of the container %s. Add --port=%s to them.", vllmContainer, port),
			}
		case isWaiting || vllm == nil || !vllm.Ready:
		case agent.Status == nil:
			unasked = agent.Err
		default:
			isServing = true
		}
	}

	switch {
	case isServing:
		return nil
	case unasked != nil:
		return []Result{unread(unasked)}
	default:
		return []Result{infof("starting; the pods have the sidecar")}
	}
}

// checkSettings reports the mistakes in the agent's settings, and then the settings in effect.
func (m *llmModel) checkSettings(s *Snapshot, _ *Model) []Result {
	var results []Result
	for _, err := range m.argErrs {
		results = append(results, warningf("%s", singleLine(err)).
			withRemedy("Correct the sidecar's arguments in LLMInferenceServiceConfig %s.", llmConfigName))
	}
	if m.settingsErr == nil { // That error names the unknown fields too.
		results = append(results, m.checkUnknownFields()...)
	}
	return append(results, m.checkConfigMap(s)...)
}

// checkConfigMap reports the settings that the agent follows, and why they may differ from the ConfigMap.
func (m *llmModel) checkConfigMap(s *Snapshot) []Result {
	configMap := m.configMap(s)
	if configMap.Err != nil {
		// The ConfigMap may name another sink, so the later steps cannot be decided.
		return []Result{unread(configMap.Err).conclude()}
	}

	reported := m.reportedSettings()
	if configMap.Value == nil || m.settingsErr != nil {
		if results := m.checkFallback(s, reported); results != nil {
			return results
		}
	} else if results := m.checkApplied(s, configMap.Value, reported); results != nil {
		return results
	}

	if m.Settings.Off {
		return []Result{
			notLoggedf("its settings turn logging off").
				withRemedy("Remove off: true from them:\n%s", editLLMSettings(s)),
		}
	}
	if m.lacksBroker(s) {
		return []Result{
			failuref("ConfigMap %s specifies no sink, and the default Broker needs Knative Eventing", llmConfigName).
				withRemedy("Add sink: {url: URL} to its settings:\n%s", editLLMSettings(s)),
		}
	}

	description := m.describeExpected() + describeEvents(m.Settings)
	if len(reported) == 0 {
		return []Result{infof("should log %s", description)}
	}
	return []Result{okf("logs %s", description)}
}

// checkFallback reports a missing or invalid ConfigMap. It returns nil if the model needs no ConfigMap.
func (m *llmModel) checkFallback(s *Snapshot, reported []admin.SettingsStatus) []Result {
	problem := fmt.Sprintf("ConfigMap %s does not exist", llmConfigName)
	remedy := fmt.Sprintf("Create it, with the URL of a table server or another sink:\n"+
		"kubectl -n %s create configmap %s --from-literal=%s='sink: {url: URL}'",
		s.Namespace, llmConfigName, llmSettingsKey)
	if m.settingsErr != nil {
		problem = fmt.Sprintf("ConfigMap %s is invalid (%v)", llmConfigName, singleLine(m.settingsErr))
		remedy = "Correct it:\n" + editLLMSettings(s)
	}

	var result Result
	switch {
	case m.config.SettingsURL != llmSettingsURL:
		return nil
	case slices.ContainsFunc(reported, func(r admin.SettingsStatus) bool { return r.Source == admin.SourceDynamic }):
		// A sidecar's status does not reveal its sink, so the later steps cannot be checked.
		return []Result{
			warningf("%s; the pods keep their last settings only until they restart", problem).withRemedy("%s", remedy),
			skippedf("the sink of those settings is unknown").conclude(),
		}
	case m.lacksBroker(s):
		result = failuref("%s, and the default Broker needs Knative Eventing", problem)
	case m.settingsErr == nil:
		return nil
	case m.Settings.Payload == agentconfig.PayloadNone:
		result = warningf("%s; new pods omit bodies", problem)
	default:
		result = warningf("%s; the pods ignore it", problem)
	}
	return []Result{result.withRemedy("%s", remedy)}
}

// checkApplied decides whether the agents follow a valid ConfigMap. It returns nothing if they do.
func (m *llmModel) checkApplied(s *Snapshot, configMap *corev1.ConfigMap, reported []admin.SettingsStatus) []Result {
	changedAt := lastChange(&configMap.ObjectMeta)
	isRecent := s.Time.Sub(changedAt) < configMapGrace
	for _, settings := range reported {
		differs := settings.Source != admin.SourceDynamic || settings.Invalid ||
			settings.Off != m.Settings.Off || settings.Payload != m.Settings.Payload ||
			settings.Mode != cmp.Or(m.Settings.Mode, agentconfig.ModeAll)
		switch {
		case isRecent && (differs || settings.AppliedAt.Before(changedAt)):
			return []Result{
				skippedf("ConfigMap %s has just changed: run the check again in a minute", llmConfigName).conclude(),
			}
		case differs:
			return []Result{
				failuref("the sidecar does not follow ConfigMap %s", llmConfigName).
					withRemedy("Its log may say why:\nkubectl -n %s logs -l %s=%s -c %s",
						s.Namespace, nameLabelKey, workloadName, sidecarContainer),
			}
		}
	}
	return nil
}

// lacksBroker reports whether the sink is the config's default, a Broker, in a cluster without Knative Eventing.
func (m *llmModel) lacksBroker(s *Snapshot) bool {
	isDefault := strings.HasPrefix(m.Settings.Sink.URL, "http://broker-ingress.knative-eventing.")
	return isDefault && !s.serves("eventing.knative.dev")
}

func editLLMSettings(s *Snapshot) string {
	return fmt.Sprintf("kubectl -n %s edit configmap %s", s.Namespace, llmConfigName)
}
