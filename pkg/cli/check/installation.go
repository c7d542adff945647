/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/version"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	nameLabelKey    = "app.kubernetes.io/name"
	versionLabelKey = "app.kubernetes.io/version"

	// The Deployments of the control plane.
	bindingController          = "controller"
	inferenceServiceController = "inferenceservice-controller"
	webhook                    = "webhook"

	// kserveController is the value of nameLabelKey on the Deployment of KServe.
	kserveController = "kserve-controller-manager"
	// llmController is the value of nameLabelKey on the Deployment and the pods of KServe's LLM controller.
	llmController = "llmisvc-controller-manager"

	// minKubernetes is the oldest version on which the control plane starts, unless minKubernetesVariable is set.
	minKubernetes         = "1.34"
	minKubernetesVariable = "KUBERNETES_MIN_VERSION"
	// maxListedNames is the number of models that a remedy suggests.
	maxListedNames = 5
)

// project is software that Sidenote works with.
type project struct {
	step  Step
	title string
	group string
	// label is the value of nameLabelKey on the project's Deployments.
	label string
	// tested is the version that Sidenote is tested with, as docs/install/README.md states it.
	tested string
}

var projects = []project{
	{StepServing, "Knative Serving", "serving.knative.dev", "knative-serving", "1.23"},
	{StepEventing, "Knative Eventing", "eventing.knative.dev", "knative-eventing", "1.23"},
	{StepKServe, "KServe", kserveGroup, kserveController, "0.20"},
}

// llmProject is KServe's controller for LLMInferenceServices, which is installed independently of the main controller.
var llmProject = project{StepKServe, "KServe's LLM controller", kserveGroup, llmController, "0.20"}

// systemSelector returns a label selector for the Deployments of Sidenote, Knative and KServe.
func systemSelector() string {
	labels := []string{"sidenote", llmController}
	for _, p := range projects {
		labels = append(labels, p.label)
	}
	return nameLabelKey + " in (" + strings.Join(labels, ",") + ")"
}

// checkInstallation runs the checks that are not specific to one model, such as the Kubernetes version.
func checkInstallation(s *Snapshot) []Result {
	var results []Result
	add := func(step Step, found ...Result) {
		for _, result := range found {
			result.Step = step
			results = append(results, result)
		}
	}

	add(StepKubernetes, checkKubernetes(s))
	for _, p := range projects {
		isReplaced := p.step == llmProject.step && s.runs(llmProject) && !s.runs(p)
		if isReplaced {
			p = llmProject
		}
		add(p.step, checkProject(s, p))

		needsBoth := p.step == llmProject.step && !isReplaced && len(s.LLMServices.Items) > 0
		if needsBoth && s.runs(llmProject) {
			add(p.step, checkProject(s, llmProject))
		}
	}
	add(StepController, checkControllers(s)...)
	add(StepWebhook, checkWebhook(s)...)
	add(StepModels, checkModels(s)...)
	return results
}

func checkKubernetes(s *Snapshot) Result {
	if s.Version.Err != nil {
		return unread(s.Version.Err)
	}
	name := s.Version.Value.GitVersion
	parsed, err := version.ParseGeneric(name)
	isOld := err == nil && parsed.LessThan(version.MustParseGeneric(minKubernetes))
	// Warn of an old Kubernetes version only if the controller is down. If the controller runs on such a cluster, the
	// user has already overridden its minimum version.
	controller := s.component(bindingController)
	if isOld && controller != nil && controller.Status.ReadyReplicas == 0 {
		return warningf("Kubernetes %s may be too old for the control plane", name).
			withRemedy("Upgrade to %s or later. From 1.30 on, you can instead set %s in its Deployments, "+
				"or the chart's value kubernetesMinVersion.", minKubernetes, minKubernetesVariable)
	}
	return okf("Kubernetes %s", name)
}

func checkProject(s *Snapshot, p project) Result {
	if !s.serves(p.group) {
		return infof("%s is not installed", p.title)
	}
	if s.System.Err != nil {
		return unread(s.System.Err)
	}

	installed := ""
	for _, deployment := range s.System.Items {
		if deployment.Labels[nameLabelKey] != p.label {
			continue
		}
		if desiredReplicas(deployment.Spec.Replicas) > 0 && deployment.Status.ReadyReplicas == 0 {
			return warningf("Deployment %s of %s has no ready pod", deployment.Name, p.title).
				withRemedy("See why:\nkubectl -n %s describe deploy %s", deployment.Namespace, deployment.Name)
		}
		installed = cmp.Or(installed, findVersion(&deployment))
	}

	switch {
	case installed == "":
		return infof("%s is installed, and does not state its version", p.title)
	case !strings.HasPrefix(installed+".", p.tested+"."):
		return infof("%s %s; Sidenote is tested with %s", p.title, installed, p.tested)
	default:
		return okf("%s %s", p.title, installed)
	}
}

// findVersion returns the version in the label of a Deployment or in the tag of an image, or "".
func findVersion(deployment *appsv1.Deployment) string {
	candidates := []string{deployment.Labels[versionLabelKey]}
	if containers := deployment.Spec.Template.Spec.Containers; len(containers) > 0 {
		image, _, _ := strings.Cut(containers[0].Image, "@")
		candidates = append(candidates, image[strings.LastIndexAny(image, ":/")+1:])
	}
	for _, candidate := range candidates {
		if _, err := version.ParseGeneric(candidate); err == nil {
			return strings.TrimPrefix(candidate, "v")
		}
	}
	return ""
}

func checkControllers(s *Snapshot) []Result {
	if !s.serves(bindings.GroupName) {
		return []Result{infof("Sidenote's control plane is not installed")}
	}
	if s.System.Err != nil {
		return []Result{unread(s.System.Err)}
	}

	results := []Result{checkComponent(s, bindingController)}
	// Check the InferenceService controller only if it is deployed, or a model needs it. The presence of its API group
	// does not mean that it should be running, because KFServing uses the same group.
	if s.component(inferenceServiceController) != nil || s.isNeeded(inferenceServiceController) {
		results = append(results, checkComponent(s, inferenceServiceController))
	}
	return results
}

func checkWebhook(s *Snapshot) []Result {
	switch {
	case !s.serves(bindings.GroupName):
		return nil
	case s.System.Err != nil:
		return []Result{unread(s.System.Err)}
	default:
		return []Result{checkComponent(s, webhook)}
	}
}

// checkComponent decides whether a Deployment of the control plane runs.
func checkComponent(s *Snapshot, name string) Result {
	var result Result
	switch deployment := s.component(name); {
	case deployment == nil:
		result = failuref("Sidenote's Deployment %s does not exist", name).
			withRemedy("Install the control plane again.")
	case desiredReplicas(deployment.Spec.Replicas) == 0:
		result = failuref("%s/%s is scaled to zero", deployment.Namespace, name).
			withRemedy("kubectl -n %s scale deploy %s --replicas=2", deployment.Namespace, name).
			editing(deployment)
	case deployment.Status.ReadyReplicas == 0:
		result = failuref("%s/%s has no ready pod", deployment.Namespace, name).
			withRemedy("See why:\nkubectl -n %s describe pods -l app.kubernetes.io/component=%s",
				deployment.Namespace, name)
	default:
		result = okf("%s/%s %s, %d of %s ready", deployment.Namespace, name, deployment.Labels[versionLabelKey],
			deployment.Status.ReadyReplicas, strutil.Count(int(desiredReplicas(deployment.Spec.Replicas)), "pod"))
	}

	if result.Status == Failure && len(s.Models) > 0 && !s.isNeeded(name) {
		result.Status = Warning
		result.Message += "; these models do not depend on it"
	}
	return result.about(name)
}

// checkModels reports what was found in the namespace.
func checkModels(s *Snapshot) []Result {
	if s.NamespaceObject.Value == nil && s.NamespaceObject.Err == nil {
		return []Result{failuref("namespace %s does not exist", s.Namespace).withRemedy("Choose another with -n.")}
	}

	var results []Result
	for _, err := range []error{s.InferenceServices.Err, s.KnativeServices.Err, s.Deployments.Err} {
		if err != nil {
			results = append(results, unread(err))
		}
	}
	// Report a failure to list these resources only if no model was found. Most LLMInferenceServices and StatefulSets are
	// also found through their pods, and listing LLMInferenceServices can return 403 even if their CRD is not installed.
	if err := cmp.Or(s.LLMServices.Err, s.StatefulSets.Err, s.Pods.Err); err != nil && len(s.Models) == 0 {
		results = append(results, unread(err))
	}
	isComplete := len(results) == 0

	names := modelNames(s.Models)
	switch {
	case len(names) == 0 && !isComplete:
	case len(names) == 0 && s.Name != "":
		remedy := "It has no models. Choose another namespace with -n."
		if len(s.otherNames) > 0 {
			remedy = "It has " + joinNames(s.otherNames, maxListedNames) + "."
		}
		results = append(results, failuref("namespace %s has no model %s", s.Namespace, s.Name).
			withRemedy("%s", remedy))
	case len(names) == 0:
		results = append(results, infof("namespace %s has no models; choose another with -n", s.Namespace))
	case len(names) == 1:
		results = append(results, okf("%s in namespace %s", names[0], s.Namespace))
	case s.Name != "":
		results = append(results, infof("%s is ambiguous, so all of these are checked: %s",
			s.Name, strings.Join(names, ", ")))
	default:
		results = append(results, okf("%d models in namespace %s", len(names), s.Namespace))
	}

	if s.Name == "" {
		results = append(results, checkIdleBindings(s)...)
	}
	return results
}

// serves reports whether the cluster has an API group. If that is unknown, it assumes so.
func (s *Snapshot) serves(group string) bool {
	return s.Groups == nil || slices.Contains(s.Groups, group)
}

// runs reports whether the cluster is known to have a Deployment of a project.
func (s *Snapshot) runs(p project) bool {
	return slices.ContainsFunc(s.System.Items, func(d appsv1.Deployment) bool {
		return d.Labels[nameLabelKey] == p.label
	})
}

// component returns a Deployment of the control plane, or nil.
func (s *Snapshot) component(name string) *appsv1.Deployment {
	isNamed := func(d *appsv1.Deployment) bool { return d.Labels[nameLabelKey] == "sidenote" && d.Name == name }
	// Another namespace may have a copy that does not run.
	isReady := func(d *appsv1.Deployment) bool { return isNamed(d) && d.Status.ReadyReplicas > 0 }
	return cmp.Or(findFunc(s.System.Items, isReady), findFunc(s.System.Items, isNamed))
}

// isDown reports whether a Deployment of the control plane is known not to run.
func (s *Snapshot) isDown(name string) bool {
	deployment := s.component(name)
	isUp := deployment != nil && desiredReplicas(deployment.Spec.Replicas) > 0 && deployment.Status.ReadyReplicas > 0
	return s.System.Err == nil && !isUp
}

// isNeeded reports whether a model depends on a Deployment of the control plane.
func (s *Snapshot) isNeeded(name string) bool {
	return slices.ContainsFunc(s.Models, func(m *Model) bool {
		return m.controller == name || (m.controller != "" && name == webhook)
	})
}

// systemNamespace returns the namespace of the control plane, or the default one if it is unknown.
func (s *Snapshot) systemNamespace() string {
	if deployment := s.component(bindingController); deployment != nil {
		return deployment.Namespace
	}
	return "sidenote-system"
}

// servingNamespace returns the namespace of Knative Serving, or the default one if it is unknown.
func (s *Snapshot) servingNamespace() string {
	const name = "knative-serving"
	for _, deployment := range s.System.Items {
		if deployment.Labels[nameLabelKey] == name {
			return deployment.Namespace
		}
	}
	return name
}

// findSinkRef returns the object that a logger names as its sink, or else the cluster's default. It returns nil for a
// URL, and if the default cannot be read.
func (s *Snapshot) findSinkRef(logger *v1beta1.LoggerSpec) *duckv1.KReference {
	switch {
	case logger.URL != nil:
		return nil
	case logger.Sink != nil:
		return logger.Sink.Ref
	case s.LoggerConfig.Value == nil:
		return nil
	}
	return s.LoggerConfig.Value.DefaultSink.Ref
}
