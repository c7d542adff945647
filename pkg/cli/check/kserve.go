/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const (
	kserveGroup    = "serving.kserve.io"
	kserveResource = "inferenceservice." + kserveGroup
	kserveLabelKey = selection.KServeLabelKey

	kserveAgentContainer = "agent"
	kserveConfigName     = "inferenceservice-config"
	// kservePlaceholderSink is the Service in the defaultUrl that KServe is installed with.
	kservePlaceholderSink = "default-broker"

	// KServe's controller copies a component's logger to these annotations of the pod template. Its webhook turns them
	// into the agent's container when a pod is created.
	kserveLoggerKey      = "internal.serving.kserve.io/logger"
	kserveURLKey         = kserveLoggerKey + "-sink-url"
	kserveModeKey        = kserveLoggerKey + "-mode"
	kserveHeadersKey     = kserveLoggerKey + "-metadata-headers"
	kserveAnnotationsKey = kserveLoggerKey + "-metadata-annotations"
)

// KServeService is an InferenceService of KServe.
type KServeService struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            duckv1.Status `json:"status"`
}

// kserveConfig is the part of KServe's ConfigMap that decides which agent a new pod gets.
type kserveConfig struct {
	namespace  string
	image      string
	defaultURL string
	// err is why the ConfigMap could not be read.
	err error
}

func (c *collector) readKServe(s *Snapshot) {
	// Only the metadata of these decides anything.
	listEach(c, &s.KServeServices, resource{kserveGroup, "v1beta1", "inferenceservices"}, s.Namespace)
	listSelected(c, &s.KServeConfigs, resource{"", "v1", "configmaps"}, allNamespaces,
		url.Values{"fieldSelector": {"metadata.name=" + kserveConfigName}})
}

// readKServeConfig returns the configuration in the namespace of KServe's controller.
func readKServeConfig(s *Snapshot) kserveConfig {
	config := kserveConfig{namespace: "kserve", err: s.KServeConfigs.Err}
	isController := func(d *appsv1.Deployment) bool { return d.Labels[nameLabelKey] == kserveController }
	if controller := findFunc(s.System.Items, isController); controller != nil {
		config.namespace = controller.Namespace
	} else if len(s.KServeConfigs.Items) == 1 {
		config.namespace = s.KServeConfigs.Items[0].Namespace
	}

	configMap := findFunc(s.KServeConfigs.Items, func(c *corev1.ConfigMap) bool {
		return c.Namespace == config.namespace
	})
	if configMap == nil {
		config.err = cmp.Or(config.err, fmt.Errorf("ConfigMap %s/%s was not found", config.namespace, kserveConfigName))
		return config
	}

	var agent, logger struct {
		Image      string `json:"image"`
		DefaultURL string `json:"defaultUrl"`
	}
	agentErr := json.Unmarshal([]byte(configMap.Data["agent"]), &agent)
	loggerErr := json.Unmarshal([]byte(configMap.Data["logger"]), &logger)
	if errors.Join(agentErr, loggerErr) != nil {
		config.err = fmt.Errorf("the key agent or logger of %s is not valid JSON", kserveConfigName)
	}
	config.image = agent.Image
	config.defaultURL = logger.DefaultURL
	return config
}

// isKServeImage reports whether an image has a name under which KServe's own agent is published or mirrored. The name
// of Sidenote's image is up to the user, so only a running agent can prove that it is Sidenote's.
func isKServeImage(image string) bool {
	repository, _, _ := strings.Cut(image, "@")
	if i := strings.LastIndex(repository, ":"); i > strings.LastIndex(repository, "/") {
		repository = repository[:i]
	}
	isRenamed := strings.Contains(repository, "kserve-agent") && !strings.Contains(repository, "sidenote")
	return isRenamed || strings.HasSuffix("/"+repository, "/kserve/agent")
}

// kserveModel is a component of KServe's InferenceService that has a logger.
type kserveModel struct {
	podModel
	kserve kserveConfig
	// Either Model.knative or deployment is set, for the deployment modes Knative and Standard.
	deployment *appsv1.Deployment
	// template is what the next pod is created from.
	template *corev1.PodTemplateSpec
	// running is the pod whose arguments were parsed into config, or the template if no pod runs the agent.
	running *corev1.PodTemplateSpec
	argErrs []error
	// logURL is the logger's URL in those arguments, with its fragment.
	logURL string
	// asksForSidenote is true if the logger's URL has #sidenote in any pod, or without pods in the template.
	asksForSidenote bool
}

// findKServeModels adds the models whose agent KServe injects. In Knative mode, they replace those that were found as
// Knative Services.
func findKServeModels(s *Snapshot, models []*Model) []*Model {
	config := readKServeConfig(s)

	byWorkload := make(map[string]int)
	for i, model := range models {
		if model.Resource == kserveResource {
			byWorkload[model.Workload] = i
		}
	}
	for i := range s.KnativeServices.Items {
		service := &s.KnativeServices.Items[i]
		known, isKnown := byWorkload[service.Name]
		if !isKnown || service.Spec.Template.Annotations[kserveLoggerKey] == "" {
			continue
		}
		// If a LoggerBinding selects the model while KServe still injects its own agent, the user is migrating to
		// Sidenote. Keep the model as it was found, because the binding's status explains that state.
		logURL := cmp.Or(service.Spec.Template.Annotations[kserveURLKey], config.defaultURL)
		isUnasked := logURL != "" && !loggerspec.AsksForSidenote(logURL)
		isMigrating := models[known].controller != "" && !s.hasOptedOut() && (isKServeImage(config.image) || isUnasked)
		if model := newKnativeModeModel(s, config, service); isMigrating {
			models[known].kserveLogger = model.kserveLogger
		} else {
			model.ignoredRestrictions = models[known].restrictions.NotFrom(configSource)
			models[known] = model
		}
	}

	for i := range s.Deployments.Items {
		deployment := &s.Deployments.Items[i]
		// Skip the workers of a multi-node model, which get no requests.
		isWorker := hasContainer(&deployment.Spec.Template.Spec, "worker-container")
		if deployment.Labels[kserveLabelKey] != "" && !isWorker {
			models = append(models, newStandardModeModel(s, config, deployment))
		}
	}

	isDeployed := make(map[string]bool)
	for _, model := range models {
		if model.Resource == kserveResource {
			isDeployed[model.Name] = true
		}
	}
	for i := range s.KServeServices.Items {
		if isvc := &s.KServeServices.Items[i]; !isDeployed[isvc.Name] {
			models = append(models, newUndeployedModel(s, isvc))
		}
	}
	return models
}

func newKnativeModeModel(s *Snapshot, config kserveConfig, service *KnativeService) *Model {
	model := describeService(service)
	m := &kserveModel{kserve: config, template: &service.Spec.Template}
	m.podModel = podModel{Model: model, container: kserveAgentContainer, pods: newManagedModel(s, model, service).pods}
	if routes := m.knative.routes; len(routes) > 0 && hasKServeLogger(routes[0].revision) {
		m.template = routes[0].revision
	}
	m.resolve(s)
	return model
}

func newStandardModeModel(s *Snapshot, config kserveConfig, deployment *appsv1.Deployment) *Model {
	model := &Model{Name: deployment.Labels[kserveLabelKey], Resource: kserveResource, Workload: deployment.Name}
	if component := deployment.Labels["component"]; component != "predictor" {
		model.Component = component
	}
	if !hasKServeLogger(&deployment.Spec.Template) {
		hasLogger := func(pod *corev1.Pod) bool { return hasKServeLogger(podAsTemplate(pod)) }
		model.deploysAgent = slices.ContainsFunc(selectPods(s, deployment.Spec.Selector), hasLogger)
		model.rules = []rule{always(StepLogger, notLoggedf("it has no logger").
			withRemedy("Add spec.%s.logger to the InferenceService.", cmp.Or(model.Component, "predictor")))}
		return model
	}

	m := &kserveModel{kserve: config, deployment: deployment, template: &deployment.Spec.Template}
	m.podModel = podModel{Model: model, container: kserveAgentContainer, pods: selectPods(s, deployment.Spec.Selector)}
	m.resolve(s)
	return model
}

// newUndeployedModel describes an InferenceService for which no Knative Service and no Deployment was found.
func newUndeployedModel(s *Snapshot, isvc *KServeService) *Model {
	message := "KServe has not deployed it"
	if ready := isvc.Status.GetCondition(apis.ConditionReady); ready != nil && cmp.Or(ready.Message, ready.Reason) != "" {
		message += ": " + cmp.Or(ready.Message, ready.Reason)
	}
	result := notLoggedf("%s", message).
		withRemedy("See why:\nkubectl -n %s describe %s %s", s.Namespace, kserveResource, workloadName)
	if err := cmp.Or(s.KnativeServices.Err, s.Deployments.Err); err != nil {
		result = unread(err).conclude()
	}
	return &Model{
		Name:     isvc.Name,
		Resource: kserveResource,
		Workload: isvc.Name,
		rules:    []rule{always(StepLogger, result)},
	}
}

func hasKServeLogger(template *corev1.PodTemplateSpec) bool {
	return template != nil && template.Annotations[kserveLoggerKey] != ""
}

func (m *kserveModel) resolve(s *Snapshot) {
	m.kserveLogger = m
	m.running = m.template
	args := m.predictArguments(s)
	if pod := m.currentPod(); pod != nil {
		m.running = podAsTemplate(pod)
		args = findContainer(&pod.Spec, kserveAgentContainer).Args
	}
	m.config, _, m.argErrs = loggerspec.ParseArgumentsWithNextHop(args)
	m.logURL = loggerspec.LogURL(args)
	m.asksForSidenote = loggerspec.AsksForSidenote(m.logURL) || slices.ContainsFunc(m.pods, asksForSidenote)
	m.addAgents(s, func(pod *metav1.ObjectMeta) bool {
		if m.deployment != nil {
			return isSelected(m.deployment.Spec.Selector, pod)
		}
		return pod.Labels[serviceLabelKey] == m.Workload
	})
	isKServes := func(agent *Agent) bool { return isKServeImage(agentImage(agent.Pod)) }
	m.Agents, m.terminating = slices.DeleteFunc(m.Agents, isKServes), slices.DeleteFunc(m.terminating, isKServes)

	m.Settings = m.config.SettingsFor(nil)
	m.Logger = "the InferenceService"
	m.formatRemedy = "End " + m.urlSource() + " in #sidenote, without profile: kserve."
	m.kserveFormatRemedy = "Add profile: kserve to " + m.urlSource() + ", as in #sidenote={profile: kserve}."
	m.rules = []rule{
		{step: StepLogger, run: m.checkLogger},
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
}

func (m *kserveModel) urlSource() string {
	if m.running.Annotations[kserveURLKey] == "" {
		return "the defaultUrl in " + kserveConfigName
	}
	return "the logger's url"
}

func asksForSidenote(pod *corev1.Pod) bool {
	agent := findContainer(&pod.Spec, kserveAgentContainer)
	return agent != nil && loggerspec.AsksForSidenote(loggerspec.LogURL(agent.Args))
}

// isLeftToKServe reports whether the model is meant for KServe's own agent. An image without that agent logs unasked,
// and then answers on its status port.
func (m *kserveModel) isLeftToKServe() bool {
	return !m.asksForSidenote && len(m.reportedSettings()) == 0
}

// runsKServeAgent reports whether KServe's own agent, which knows no restrictions, runs in a pod or will in the next.
func (m *kserveModel) runsKServeAgent() bool {
	hasKServeImage := func(pod *corev1.Pod) bool { return isKServeImage(agentImage(pod)) }
	return m.isLeftToKServe() || slices.ContainsFunc(m.pods, hasKServeImage) ||
		(len(m.pods) == 0 && isKServeImage(m.kserve.image))
}

// predictArguments returns the arguments that KServe's webhook will give the agent of the next pod.
func (m *kserveModel) predictArguments(s *Snapshot) []string {
	annotations := m.template.Annotations
	var pairs []string
	for _, key := range listedAnnotations(m.template) {
		if value, exists := annotations[key]; exists {
			pairs = append(pairs, key+"="+value)
		}
	}
	port := 8080
	for _, name := range []string{"kserve-container", "transformer-container"} {
		if container := findContainer(&m.template.Spec, name); container != nil && len(container.Ports) > 0 {
			port = int(container.Ports[0].ContainerPort)
		}
	}
	return []string{
		"--log-url=" + cmp.Or(annotations[kserveURLKey], m.kserve.defaultURL),
		"--log-mode=" + annotations[kserveModeKey],
		"--inference-service=" + m.Name,
		"--namespace=" + s.Namespace,
		"--component=" + cmp.Or(m.Component, "predictor"),
		"--metadata-headers=" + annotations[kserveHeadersKey],
		"--metadata-annotations=" + strings.Join(pairs, ","),
		"--component-port=" + strconv.Itoa(port),
	}
}

// listedAnnotations returns the logger's metadataAnnotations.
func listedAnnotations(pod *corev1.PodTemplateSpec) []string {
	return strings.FieldsFunc(pod.Annotations[kserveAnnotationsKey], func(r rune) bool { return r == ',' })
}

func agentImage(pod *corev1.Pod) string {
	if agent := findContainer(&pod.Spec, kserveAgentContainer); agent != nil {
		return agent.Image
	}
	return ""
}

// restartRemedy tells the user to restart the pods by changing an annotation of the component, which KServe copies to
// the pod template in both Knative and Standard mode. selection.KServeRemedy explains why no other annotation will do.
func (m *kserveModel) restartRemedy(s *Snapshot) string {
	return fmt.Sprintf("Restart the model by changing spec.%[1]s.annotations:\n"+
		`kubectl -n %[2]s patch %[3]s %[4]s --type=merge -p "spec: {%[1]s: {annotations: {restart: '$RANDOM'}}}"`,
		cmp.Or(m.Component, "predictor"), s.Namespace, kserveResource, modelName)
}

func (m *kserveModel) editConfig() string {
	return fmt.Sprintf("kubectl -n %s edit configmap %s", m.kserve.namespace, kserveConfigName)
}

// checkLogger decides whether the logger has a URL that the agent can use.
func (m *kserveModel) checkLogger(s *Snapshot, _ *Model) []Result {
	field := fmt.Sprintf("spec.%s.logger", cmp.Or(m.Component, "predictor"))
	hasOwnURL := m.running.Annotations[kserveURLKey] != ""
	sinkURL := m.Settings.Sink.URL
	setURL := fmt.Sprintf("Set %s.url to the URL of a Broker or a table server.", field)

	if !hasOwnURL && m.kserve.err == nil {
		usesDefault := m.running != m.template && m.template.Annotations[kserveURLKey] == ""
		if usesDefault && m.logURL != m.kserve.defaultURL {
			return []Result{
				warningf("the pod is older than the defaultUrl in %s, and has another sink or settings",
					kserveConfigName).
					withRemedy("%s", m.restartRemedy(s)),
			}
		}
	}

	services := s.objectsIn(s.Namespace).Services
	lacksPlaceholder := services.Err == nil && findNamed(services.Items, kservePlaceholderSink) == nil
	switch {
	case sinkURL == "" && !hasOwnURL && m.running == m.template && m.kserve.err != nil:
		return []Result{unread(m.kserve.err).conclude()}
	case sinkURL == "" && !m.isLeftToKServe():
		return []Result{failuref("%s has no http or https URL", field).withRemedy("%s", setURL)}
	case sinkURL == "http://"+kservePlaceholderSink && !hasOwnURL && lacksPlaceholder:
		return []Result{
			failuref("%s has no url, and KServe's defaultUrl is still its placeholder", field).withRemedy("%s", setURL),
		}
	case hasOwnURL:
		return []Result{okf("%s of the InferenceService", field)}
	default:
		return []Result{okf("%s of the InferenceService, with KServe's defaultUrl", field)}
	}
}

// checkAgent decides whether every request passes Sidenote's agent, now and after the next restart.
func (m *kserveModel) checkAgent(s *Snapshot, _ *Model) []Result {
	if m.isLeftToKServe() {
		if services := m.checkServices(s, m.running); m.deployment != nil && hasFailure(services) {
			return services
		}
		return []Result{infof("KServe's own agent logs it, because %s does not include #sidenote", m.urlSource()).conclude()}
	}
	if results := firstFinding(s, m.checkImages, m.checkRoutes, m.checkUnasked); results != nil {
		return results
	}
	if results := m.checkInjected("Wait for the rollout to finish. " + m.restartRemedy(s)); results != nil {
		return results
	}

	results := m.checkRunning(s)
	if m.deployment != nil && !hasFailure(results) {
		services := m.checkServices(s, m.running)
		if hasFailure(services) {
			return services
		}
		results = append(results, services...)
	}
	if m.kserve.err != nil && len(m.pods) > 0 {
		results = append(results, skippedf("the image of new pods is unknown: %s", unread(m.kserve.err).Message))
	}
	return results
}

// checkImages reports a problem if KServe's ConfigMap or a pod uses KServe's agent image instead of Sidenote's.
func (m *kserveModel) checkImages(s *Snapshot) []Result {
	original := 0
	for _, pod := range m.pods {
		if isKServeImage(agentImage(pod)) {
			original++
		}
	}

	setImage := "Set image under the key agent to agent-kserve, then restart the models:\n" + m.editConfig()
	switch isConfigured := !isKServeImage(m.kserve.image); {
	case !isConfigured && original == 0 && len(m.Agents) > 0:
		return []Result{
			warningf("%s has KServe's own agent again, which the next pod will get", kserveConfigName).
				withRemedy("An upgrade of KServe can reset it. Set image under the key agent to agent-kserve:\n%s",
					m.editConfig()),
		}
	case !isConfigured, original > 0 && m.kserve.err != nil:
		effect := "ignores #sidenote and sends every body"
		if loggerspec.HasSidenoteScheme(m.logURL) {
			effect = "sends nothing to a URL that begins with sidenote+"
		}
		return []Result{failuref("KServe injects its own agent, which %s", effect).withRemedy("%s", setImage)}
	case original > 0:
		return []Result{
			failuref("KServe's own agent still runs in %s, from before %s changed",
				m.countPods(original), kserveConfigName).
				withRemedy("%s", m.restartRemedy(s)),
		}
	default:
		return nil
	}
}

// checkUnasked reports the pods that are left to KServe's agent while others are not, as under a canary.
func (m *kserveModel) checkUnasked(*Snapshot) []Result {
	unasked := 0
	for _, agent := range m.Agents {
		if agent.Status == nil && !asksForSidenote(agent.Pod) {
			unasked++
		}
	}
	if unasked == 0 || !m.asksForSidenote {
		return nil
	}
	return []Result{
		failuref("KServe's own agent logs %s, whose URL does not include #sidenote", m.countPods(unasked)).
			withRemedy("Deploy each serving version of the model with #sidenote."),
	}
}

// checkRoutes reports traffic that goes to a Revision without the logger.
func (m *kserveModel) checkRoutes(s *Snapshot) []Result {
	if m.knative == nil {
		return nil
	}
	if s.Revisions.Err != nil {
		return []Result{unread(s.Revisions.Err)}
	}
	if results := m.knative.checkServing(s); results != nil {
		return results
	}
	for _, r := range m.knative.routes {
		if !hasKServeLogger(r.revision) {
			remedy := "deploy that version of the model again with the logger"
			if r.Percent == 0 {
				remedy = "remove " + r.Source() + ", or else " + remedy
			}
			return []Result{
				failuref("%s goes to a Revision without the logger: %s", r.Source(), r.RevisionName).
					withRemedy("%s To see the Revisions:\nkubectl -n %s describe ksvc %s",
						sentence(remedy), s.Namespace, workloadName),
			}
		}
	}
	return nil
}

// checkRunning reports the state of the pods. checkImages has already ruled out KServe's own agent image.
func (m *kserveModel) checkRunning(s *Snapshot) []Result {
	const nextPod = "the logger asks for Sidenote's agent"
	switch {
	case s.Pods.Err != nil:
		return []Result{unread(s.Pods.Err)}
	case len(m.pods) == 0 && m.kserve.err != nil:
		return []Result{unread(m.kserve.err)}
	case len(m.pods) == 0 && m.deployment != nil:
		return []Result{explainNoPods(s, deploymentWorkload(m.deployment), "deployment", nextPod)}
	case len(m.pods) == 0:
		return []Result{infof("scaled to zero; %s", nextPod)}
	}
	if results := m.checkStarted(); results != nil {
		return results
	}

	if slices.ContainsFunc(m.Agents, func(agent *Agent) bool { return agent.Status != nil }) {
		return []Result{okf("Sidenote's agent logs it")}
	}
	agent := m.Agents[0]
	if agent.isReady() && errors.Is(agent.Err, syscall.ECONNREFUSED) {
		return []Result{
			failuref("the agent container is not Sidenote's: %s has no status port", agentImage(agent.Pod)).
				withRemedy("Set image under the key agent to agent-kserve, then restart the models:\n%s", m.editConfig()),
		}
	}
	return []Result{unread(agent.Err)}
}

// checkSettings reports the settings that the agent follows, and the parts of the logger that it ignores.
func (m *kserveModel) checkSettings(s *Snapshot, _ *Model) []Result {
	results := append([]Result{m.checkFollowed(s)}, m.checkScheme()...)
	for _, key := range listedAnnotations(m.running) {
		if _, exists := m.running.Annotations[key]; !exists {
			missing := warningf("metadataAnnotations lists %s, which is not an annotation of the model", key).
				withRemedy("Add the annotation to the InferenceService, or remove it from the list.")
			results = append(results, missing)
		}
	}
	for _, err := range m.argErrs {
		// Describe the problem in terms of the logger, which the user wrote, instead of KServe's generated flags.
		problem, isProblem := errors.AsType[loggerspec.Problem](err)
		if !isProblem {
			problem.Message = err.Error()
		}
		results = append(results,
			problemResult(Warning, &v1beta1.ProblemStatus{Message: problem.Message, Remedy: problem.Remedy}))
	}
	return results
}
