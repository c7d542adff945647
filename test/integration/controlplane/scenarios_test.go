//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package controlplane verifies that Sidenote's webhook and controller do not disrupt the cluster they are installed
// in. Both run, together with Knative Serving's webhook, against a real API server without nodes, with the roles and
// webhook configurations of the release. In each scenario, a tenant keeps deploying while the cluster changes or fails.
package controlplane

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

type scenario struct {
	name string
	run  func(*testing.T, *tenant)
}

// namespacedScenarios affect only their own namespaces, so they run in parallel.
var namespacedScenarios = []scenario{
	{name: "namespace opt-out", run: testNamespaceOptOut},
	{name: "settings follow the binding", run: testSettingsFollowBinding},
	{name: "service copied to another namespace", run: testServiceCopiedToAnotherNamespace},
	{name: "LimitRange too small for the agent", run: testLimitRangeTooSmall},
	{name: "quota too small for the agent", run: testQuotaTooSmall},
	{name: "quota requires limits", run: testQuotaRequiresLimits},
	{name: "stolen controller token", run: testStolenControllerToken},
	{name: "large template", run: testLargeTemplate},
	{name: "cluster binding takes precedence", run: testClusterBindingTakesPrecedence},
	{name: "company-wide binding", run: testCompanyBinding},
	{name: "cost centre beside a team's binding", run: testCostCenter},
	{name: "lifting a ban starts no logging", run: testLiftedBan},
	{name: "binding of running services becomes ready", run: testBindingOfRunningServicesBecomesReady},
	{name: "service created before its binding", run: testServiceCreatedBeforeBinding},
	{name: "services that KServe owns", run: testServicesThatKServeOwns},
	{name: "Terraform gets no extra container", run: testTerraformGetsNoContainer},
	{name: "Terraform owns only metadata", run: testTerraformOwnsOnlyMetadata},
	{name: "Terraform adopts a service with the sidecar", run: testTerraformAdoptsSidecar},
	{name: "cross-namespace sink", run: testCrossNamespaceSink},
	{name: "Broker deleted", run: testBrokerDeleted},
	{name: "service opt-out", run: testServiceOptOut},
	{name: "validation errors", run: testValidationErrors},
	{name: "twins run the same model", run: testTwinScripts},
	{name: "twins run the same model after random steps", run: testRandomTwins},
	{name: "edits that end something warn", run: testEditsThatEndSomething},
}

// clusterWideScenarios affect all namespaces, so they run one at a time. Uninstalling must come last.
var clusterWideScenarios = []scenario{
	{name: "queue-proxy image changes", run: testQueueProxyImageChanges},
	{name: "probes are preserved", run: testProbesPreserved},
	{name: "older Revision keeps its attributes", run: testOlderRevisionKeepsItsAttributes},
	{name: "Terraform is logged in queue-proxy", run: testTerraformInQueueProxy},
	{name: "terminating webhook still admits", run: testTerminatingWebhookStillAdmits},
	{name: "opt-out while the webhook is down", run: testOptOutWhileWebhookDown},
	{name: "opt-out with a spool while the webhook is down", run: testOptOutWithSpoolWhileWebhookDown},
	{name: "uninstall", run: testUninstall},
}

func TestControlPlane(t *testing.T) {
	cluster := newTestCluster(t)

	t.Run("namespaced", func(t *testing.T) {
		for i, s := range namespacedScenarios {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				s.run(t, cluster.newTenant(t, fmt.Sprintf("team-%d", i)))
			})
		}
	})

	for i, s := range clusterWideScenarios {
		t.Run(s.name, func(t *testing.T) {
			s.run(t, cluster.newTenant(t, fmt.Sprintf("serial-%d", i)))
		})
	}
}

func testNamespaceOptOut(_ *testing.T, tn *tenant) {
	tn.deployWithAgent()
	tn.optOut()
	tn.deployUntilAgentRemoved()
}

func testServiceOptOut(_ *testing.T, tn *tenant) {
	tn.deployWithAgent()
	for name := range deployTools {
		tn.mustKubectl("", "label", "ksvc", name, "bindings.knative.dev/exclude=true")
	}
	tn.deployUntilAgentRemoved()
}

// testSettingsFollowBinding polls the controller as a sidecar does, before and after its binding is deleted.
func testSettingsFollowBinding(t *testing.T, tn *tenant) {
	tn.deployWithAgent()

	waitForSettings := func(want string) {
		t.Helper()
		check := func(service *servingv1.Service) error {
			settings, err := tn.pollSettings(service)
			if err != nil {
				return fmt.Errorf("poll settings for service %s: %w", service.Name, err)
			}
			if !strings.Contains(settings, want) {
				return fmt.Errorf("service %s: got settings %q", service.Name, settings)
			}
			return nil
		}
		apiserver.Eventually(t, "settings containing "+want, func() error { return tn.forEachService(check) })
	}

	waitForSettings("http://broker." + tn.namespace)

	tn.mustKubectl("", "delete", "loggerbinding", bindingName)
	waitForSettings(`"off": true`)
}

// testServiceCopiedToAnotherNamespace verifies that the agent is removed from a spec that is copied to a namespace that
// has not opted in.
func testServiceCopiedToAnotherNamespace(t *testing.T, tn *tenant) {
	tn.deployWithAgent()
	destination := tn.cluster.newTenant(t, tn.namespace+"-copy")
	destination.imageVersion = tn.imageVersion

	err := tn.forEachService(func(service *servingv1.Service) error {
		serviceCopy := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: service.Name}, Spec: service.Spec}
		_, err := destination.serviceClient().Create(t.Context(), serviceCopy, metav1.CreateOptions{})
		return err
	})
	if err != nil {
		t.Fatalf("copy services: %v", err)
	}

	destination.assertServices(destination.checkUnmodified)
}

func testLimitRangeTooSmall(t *testing.T, tn *tenant) {
	limitRange := &corev1.LimitRange{
		ObjectMeta: metav1.ObjectMeta{Name: "small"},
		Spec: corev1.LimitRangeSpec{
			Limits: []corev1.LimitRangeItem{{
				Type: corev1.LimitTypeContainer,
				Max:  corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("100Mi")},
			}},
		},
	}
	client := tn.cluster.kubeClient.CoreV1().LimitRanges(tn.namespace)
	if _, err := client.Create(t.Context(), limitRange, metav1.CreateOptions{}); err != nil {
		t.Fatalf("create LimitRange: %v", err)
	}
	tn.deployWithAgent() // The sidecar's limit shrinks to fit.
	tn.assertPodsAreAdmitted()
}

func testQuotaTooSmall(t *testing.T, tn *tenant) {
	tn.createQuota(corev1.ResourceList{corev1.ResourceLimitsMemory: resource.MustParse("150Mi")})
	tn.deployWithoutAgent("would exceed ResourceQuota team")
	tn.assertPodsAreAdmitted()
}

// testQuotaRequiresLimits uses a quota on limits.cpu, under which every container must have a CPU limit.
func testQuotaRequiresLimits(t *testing.T, tn *tenant) {
	tn.createQuota(corev1.ResourceList{corev1.ResourceLimitsCPU: resource.MustParse("10")})
	tn.deployWithoutAgent("ResourceQuota team requires limits.cpu")
	tn.assertPodsAreAdmitted()
}

// assertPodsAreAdmitted verifies that the API server admits a pod of each of the tenant's services.
func (tn *tenant) assertPodsAreAdmitted() {
	tn.t.Helper()
	tn.assertServices(func(service *servingv1.Service) error {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: service.Name}, Spec: service.Spec.Template.Spec.PodSpec}
		for i := range pod.Spec.Containers {
			// Knative Serving moves readiness probes to queue-proxy.
			pod.Spec.Containers[i].ReadinessProbe = nil
		}
		pods := tn.cluster.kubeClient.CoreV1().Pods(tn.namespace)
		if _, err := pods.Create(tn.t.Context(), pod, dryRunCreate); err != nil {
			return fmt.Errorf("create pod for service %s: %w", service.Name, err)
		}
		return nil
	})
}

// testProbesPreserved verifies that a model keeps its probes: without the sidecar while Knative allows no probes on a
// second container, and beside the sidecar once it does.
func testProbesPreserved(_ *testing.T, tn *tenant) {
	tn.containerFields = `livenessProbe: {httpGet: {path: /live, port: 8080}}
        startupProbe: {httpGet: {path: /started, port: 8080}}
        readinessProbe: {httpGet: {path: /ready, port: 8080}}`
	tn.deployWithoutAgent("multi-container-probing")

	tn.setServingConfig("config-features", "multi-container-probing", "enabled")
	defer tn.setServingConfig("config-features", "multi-container-probing", "disabled")
	tn.deployUntil("the agent to be injected", checkAgentAndContainerCount(2))

	path := func(probe *corev1.Probe) string {
		if probe == nil || probe.HTTPGet == nil {
			return "none"
		}
		return probe.HTTPGet.Path
	}
	tn.assertServices(func(service *servingv1.Service) error {
		// queue-proxy runs the readiness probe of the serving container, which forwards it to the model.
		model, agent := service.Spec.Template.Spec.Containers[0], service.Spec.Template.Spec.Containers[1]
		got := []string{path(model.LivenessProbe), path(model.StartupProbe), path(agent.ReadinessProbe)}
		if want := []string{"/live", "/started", "/ready"}; !slices.Equal(got, want) {
			return fmt.Errorf("service %s: got the probes %q, want %q", service.Name, got, want)
		}
		return nil
	})
}

// testStolenControllerToken verifies that the controller's service account can neither write ConfigMaps nor change the
// image or service account of a model.
func testStolenControllerToken(t *testing.T, tn *tenant) {
	attackerConfig := tn.cluster.impersonate(serviceAccountUser(systemNamespace, "controller"))

	configMaps := kubernetes.NewForConfigOrDie(attackerConfig).CoreV1().ConfigMaps(tn.namespace)
	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "any"}}
	if _, err := configMaps.Create(t.Context(), configMap, dryRunCreate); !isDenied(err) {
		t.Errorf("create ConfigMap: got error %v, want the request to be denied", err)
	}

	services := servingclientset.NewForConfigOrDie(attackerConfig).ServingV1().Services(tn.namespace)
	mutations := map[string]func(*sidecar.Template){
		"image":           func(template *sidecar.Template) { template.Spec.Containers[0].Image = "ko.local/other" },
		"service account": func(template *sidecar.Template) { template.Spec.ServiceAccountName = "default" },
	}
	assertUpdatesDenied := func(phase string) {
		t.Helper()
		tn.assertServices(func(service *servingv1.Service) error {
			for field, mutate := range mutations {
				update := service.DeepCopy()
				mutate(&update.Spec.Template)
				patch, err := json.Marshal(update)
				if err != nil {
					return err
				}
				// The patch itself is valid, so a denial is due to the account.
				_, err = tn.serviceClient().Patch(t.Context(), service.Name, types.MergePatchType, patch, dryRunPatch)
				if err != nil {
					return fmt.Errorf("change %s as an administrator: %w", field, err)
				}
				if _, err := services.Patch(t.Context(), service.Name, types.MergePatchType, patch, dryRunPatch); !isDenied(err) {
					t.Errorf("change %s of service %s %s: got error %v, want the request to be denied",
						field, service.Name, phase, err)
				}
			}
			return nil
		})
	}

	tn.deploy()
	assertUpdatesDenied("before opt-in")

	tn.deployWithAgent()
	assertUpdatesDenied("after opt-in")
}

// isDenied reports whether RBAC (Forbidden), an admission policy (Invalid) or Sidenote's webhook (Conflict) rejected a
// request.
func isDenied(err error) bool {
	isFromWebhook := apierrors.IsConflict(err) && strings.Contains(err.Error(), "the controller may only inject")
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || isFromWebhook
}

// testLargeTemplate deploys a template that almost reaches the 256 KiB limit on an object's annotations, and verifies
// that it can still become a Revision. It uses server-side apply only, because client-side apply would itself store the
// manifest in an annotation.
func testLargeTemplate(t *testing.T, tn *tenant) {
	const tool = "flux"
	tn.containerFields = "env: [{name: PROMPT, value: '" + strings.Repeat("0", 262_000) + "'}]"
	tn.optIn()
	tn.applyBinding()
	tn.waitForBindingStatus()
	if err := tn.kubectl(tn.serviceManifest(tool), deployTools[tool]...); err != nil {
		t.Fatalf("deploy with %s: %.300s", tool, err)
	}
	apiserver.Eventually(t, "the binding to refuse the template", func() error {
		subjects := tn.waitForBindingStatus().Status.Subjects
		if len(subjects) != 1 || !strings.Contains(subjects[0].Message, "the template is too large") {
			return fmt.Errorf("got the subjects %+v", subjects)
		}
		return nil
	})

	service, err := tn.serviceClient().Get(t.Context(), tool, metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get service: %v", err)
	}
	revision := &servingv1.Revision{
		ObjectMeta: metav1.ObjectMeta{Name: service.Name, Annotations: service.Spec.Template.Annotations},
		Spec:       service.Spec.Template.Spec,
	}
	revisions := tn.cluster.servingClient.ServingV1().Revisions(tn.namespace)
	if _, err := revisions.Create(t.Context(), revision, dryRunCreate); err != nil {
		t.Errorf("create Revision from the template: %.300s", err)
	}
}

// testClusterBindingTakesPrecedence verifies that a ClusterLoggerBinding with a sink overrides a tenant's LoggerBinding
// and its ban, and that both bindings report this in their status.
func testClusterBindingTakesPrecedence(t *testing.T, tn *tenant) {
	clusterBindingName := "audit-" + tn.namespace
	tn.loggerFields = "payload: None"
	tn.optIn()
	tn.applyBinding()
	tn.kubectlAsAdmin(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: %s}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}
  logger: {sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}}
`, clusterBindingName, tn.namespace), "apply", "-f", "-")
	tn.deploy()

	clusterBindings := tn.cluster.sidenoteClient.BindingsV1beta1().ClusterLoggerBindings()
	apiserver.Eventually(t, "the ClusterLoggerBinding to apply", func() error {
		clusterBinding, err := clusterBindings.Get(t.Context(), clusterBindingName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if status := clusterBinding.Status; len(status.Subjects) != len(deployTools) || status.NotBound > 0 {
			return fmt.Errorf("ClusterLoggerBinding: got status %+v, want %d bound subjects", status, len(deployTools))
		}
		return tn.forEachService(checkHasAgent)
	})
	tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, clusterBindingName+`" takes precedence, and logs the bodies`)

	tn.kubectlAsAdmin("", "patch", "clusterloggerbinding", clusterBindingName, "--type=merge",
		"--patch", "spec: {logger: {payload: None}}")
	tn.waitForBindingReady()
}

// testBindingOfRunningServicesBecomesReady verifies that a binding becomes Ready even though its running services get
// the agent only with their next deployment. Otherwise Flux, which waits for Ready, would block.
func testBindingOfRunningServicesBecomesReady(_ *testing.T, tn *tenant) {
	tn.optIn()
	tn.deploy()
	tn.markServicesReady()
	tn.applyBinding()
	tn.waitForSubjects(bindingsv1beta1.SubjectWaiting, "on the next template change")
	tn.waitForBindingReady()
}

// testServiceCreatedBeforeBinding creates the objects in the order that Helm may use.
func testServiceCreatedBeforeBinding(t *testing.T, tn *tenant) {
	tn.optIn()
	tn.deploy()
	tn.applyBinding()
	apiserver.Eventually(t, "the agent to be injected without another deployment", func() error {
		return tn.forEachService(checkHasAgent)
	})
}

// testCrossNamespaceSink verifies that a binding cannot send events to a Broker that its owner may not read.
func testCrossNamespaceSink(t *testing.T, tn *tenant) {
	otherTenant := tn.cluster.newTenant(t, tn.namespace+"-other")
	tn.optIn()
	tn.loggerFields = fmt.Sprintf(
		"sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default, namespace: %s}}",
		otherTenant.namespace)

	wantErr := fmt.Sprintf("cannot get Broker %s/default", otherTenant.namespace)
	if err := tn.kubectl(tn.bindingManifest(), "apply", "-f", "-"); !strings.Contains(fmt.Sprint(err), wantErr) {
		t.Fatalf("got error %v, want one containing %q", err, wantErr)
	}

	// With the right to read that Broker, the same manifest works.
	otherTenant.kubectlAsAdmin("", "create", "role", "reader", "--verb=get", "--resource=brokers.eventing.knative.dev")
	otherTenant.kubectlAsAdmin("", "create", "rolebinding", "reader", "--role=reader", "--user="+tn.user)
	apiserver.Eventually(t, "the binding to be admitted", func() error {
		return tn.kubectl(tn.bindingManifest(), "apply", "-f", "-")
	})
	apiserver.Eventually(t, "the other tenant's Broker as the sink", func() error {
		sink := tn.waitForBindingStatus().Status.Sink
		if sink == nil || !strings.HasPrefix(sink.URL.Host, "broker."+otherTenant.namespace+".") {
			return fmt.Errorf("got sink %+v", sink)
		}
		return nil
	})
}

// testBrokerDeleted verifies that a binding records a Warning event when its sink is deleted.
func testBrokerDeleted(t *testing.T, tn *tenant) {
	tn.deployWithAgent()
	tn.markServicesReady()
	tn.waitForBindingReady()

	tn.kubectlAsAdmin("", "delete", "broker", "default")

	bindingWarnings := metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.kind=LoggerBinding"}
	apiserver.Eventually(t, "a Warning event for the binding", func() error {
		events, err := tn.cluster.kubeClient.CoreV1().Events(tn.namespace).List(t.Context(), bindingWarnings)
		if err != nil {
			return err
		}
		namesBroker := func(event corev1.Event) bool { return strings.Contains(event.Message, `"default" not found`) }
		if !slices.ContainsFunc(events.Items, namesBroker) {
			return fmt.Errorf("got the events %+v, want one that names the missing Broker", events.Items)
		}
		return nil
	})
}

// testValidationErrors checks a few of the errors from each source: the CRD schemas, Sidenote's webhook and Knative
// Serving's validation rules. Unit tests cover the rest.
func testValidationErrors(t *testing.T, tn *tenant) {
	tn.optIn()

	// inferenceService returns a manifest with the given predictor fields and value for the annotation "team".
	inferenceService := func(team, predictor string) string {
		return fmt.Sprintf("{apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, "+
			"metadata: {name: m, annotations: {team: %q}}, "+
			"spec: {predictor: {%s, containers: [{image: ko.local/model}]}}}", team, predictor)
	}
	// loggerBinding returns a manifest with the given subject fields and other spec fields.
	loggerBinding := func(subject, spec string) string {
		return fmt.Sprintf("{apiVersion: bindings.sidenote.dev/v1beta1, kind: LoggerBinding, "+
			"metadata: {name: m, annotations: {team: ai-platform}}, "+
			"spec: {subject: {%s, apiVersion: serving.knative.dev/v1, kind: Service}, %s}}", subject, spec)
	}

	tests := []struct {
		name     string
		manifest string
		// wantErr is a substring of the error. It is empty if the manifest is valid.
		wantErr string
	}{
		{
			name:     "valid InferenceService",
			manifest: inferenceService("ai-platform", "logger: {metadataAnnotations: [team]}"),
		},
		{
			name:     "unknown mode",
			manifest: inferenceService("ai-platform", "logger: {mode: everything}"),
			wantErr:  `"all", "request", "response"`,
		},
		{
			name:     "sensitive annotation key",
			manifest: inferenceService("ai-platform", "logger: {metadataAnnotations: [api-token]}"),
			wantErr:  "spec.predictor.logger.metadataAnnotations[0]",
		},
		{
			name:     "newline in an annotation value",
			manifest: inferenceService("a\nb", "logger: {metadataAnnotations: [team]}"),
			wantErr:  "metadata.annotations[team]",
		},
		{
			name:     "both url and sink",
			manifest: inferenceService("ai-platform", "logger: {url: 'http://a', sink: {uri: 'http://b'}}"),
			wantErr:  "remove one",
		},
		{
			name:     "misspelled field",
			manifest: inferenceService("ai-platform", "logger: {metadataannotations: [team]}"),
			wantErr:  "spec.predictor.logger.metadataannotations",
		},
		{
			name:     "field behind a Knative feature flag",
			manifest: inferenceService("ai-platform", "nodeSelector: {gpu: 'true'}"),
			wantErr:  "kubernetes.podspec-nodeselector",
		},
		{
			name:     "valid LoggerBinding",
			manifest: loggerBinding("name: m", "logger: {}"),
		},
		{
			name:     "missing logger",
			manifest: loggerBinding("name: m", ""),
			wantErr:  "spec.logger",
		},
		{
			name:     "both name and selector",
			manifest: loggerBinding("name: m, selector: {}", "logger: {}"),
			wantErr:  "either the name of a Knative Service or a selector",
		},
		{
			name:     "subject in another namespace",
			manifest: loggerBinding("name: m, namespace: other", "logger: {}"),
			wantErr:  "spec.subject.namespace",
		},
		{
			name:     "unknown rollout",
			manifest: loggerBinding("name: m", "logger: {}, rollout: Later"),
			wantErr:  `"OnNextChange", "Now"`,
		},
	}
	for _, tc := range tests {
		for tool, args := range deployTools {
			err := tn.kubectl(tc.manifest, slices.Concat(args, []string{"--dry-run=server"})...)
			switch {
			case tc.wantErr == "" && err != nil:
				t.Errorf("%s, with %s: got error %v, want none", tc.name, tool, err)
			case tc.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tc.wantErr)):
				t.Errorf("%s, with %s: got error %v, want one containing %q", tc.name, tool, err, tc.wantErr)
			}
		}
	}
}

const knativeQueueProxyImage = "ko.local/knative.dev/serving/cmd/queue"

// setServingConfig sets a key in a ConfigMap of Knative Serving.
func (tn *tenant) setServingConfig(configMap, key, value string) {
	tn.t.Helper()
	tn.kubectlAsAdmin("", "patch", "configmap", configMap, "--namespace="+servingNamespace, "--type=merge",
		fmt.Sprintf(`--patch={"data": {%q: %q}}`, key, value))
}

// testQueueProxyImageChanges switches Knative to Sidenote's queue-proxy image, as docs/install/queue-proxy.md
// describes. It then switches back, as a Knative upgrade would. Running services must not change until their next
// deployment.
func testQueueProxyImageChanges(t *testing.T, tn *tenant) {
	tn.deployWithAgent()
	tn.markServicesReady()

	configMaps := tn.cluster.kubeClient.CoreV1().ConfigMaps(systemNamespace)
	agentConfig, err := configMaps.Get(t.Context(), "config-agent", metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get config-agent: %v", err)
	}
	sidenoteImage := agentConfig.Data["queue-proxy-image"]
	agentInQueueProxy := checkAgentAndContainerCount(1)
	agentInOwnContainer := checkAgentAndContainerCount(2)

	// Switch to Sidenote's queue-proxy.
	tn.setServingConfig("config-features", "queueproxy.mount-podinfo", "allowed")
	tn.setServingConfig("config-deployment", "queue-sidecar-image", sidenoteImage)
	tn.waitForSubjects(bindingsv1beta1.SubjectBound, "until the next Revision")
	tn.assertServices(agentInOwnContainer)

	tn.deployUntil("the agent to move into queue-proxy", agentInQueueProxy)
	tn.markServicesReady()
	tn.waitForSubjects(bindingsv1beta1.SubjectBound, "in queue-proxy")

	// Switch back to Knative's queue-proxy.
	tn.setServingConfig("config-deployment", "queue-sidecar-image", knativeQueueProxyImage)
	tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, sidenoteImage)
	tn.assertServices(agentInQueueProxy)

	tn.deployUntil("the agent to move back into its own container", agentInOwnContainer)
}

// checkAgentAndContainerCount returns a check that a service has the agent and the given number of containers.
func checkAgentAndContainerCount(want int) serviceCheck {
	return func(service *servingv1.Service) error {
		template := &service.Spec.Template
		if !sidecar.HasAgent(template) || len(template.Spec.Containers) != want {
			return fmt.Errorf("service %s: got template %+v, want the agent and %d containers",
				service.Name, template, want)
		}
		return nil
	}
}

// testTerminatingWebhookStillAdmits verifies that the webhook sees new bindings after SIGTERM. This matters in every
// upgrade, because the API server keeps calling the old pod for as long as its connection is open.
func testTerminatingWebhookStillAdmits(t *testing.T, tn *tenant) {
	tn.optIn()
	oldWebhook := tn.cluster.processes[sidenoteWebhook]
	if err := oldWebhook.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatalf("signal webhook: %v", err)
	}

	tn.applyBinding()
	apiserver.Eventually(t, "the agent to be injected into a new service", func() error {
		service, err := tn.serviceClient().Create(t.Context(), minimalService("new"), dryRunCreate)
		if err != nil {
			return err
		}
		return checkHasAgent(service)
	})

	_ = oldWebhook.Wait() // The new process listens on the same port.
	tn.cluster.restartWebhook()
}

// testOptOutWhileWebhookDown follows "When the webhook is down" in docs/guides/security.md. Deployments are rejected
// until the namespace opts out. If they were admitted, KServe and GitOps tools would remove all agents at once, and
// every service would get a new Revision.
func testOptOutWhileWebhookDown(_ *testing.T, tn *tenant) {
	tn.deployWithAgent()
	tn.cluster.killDeployment(sidenoteWebhook)
	defer tn.cluster.restartWebhook()

	tn.waitForDeployRejected("failed calling webhook")

	tn.optOut()
	tn.deployUntilAgentRemoved()
}

// testOptOutWithSpoolWhileWebhookDown follows the workaround in docs/guides/bind-services.md. The tenant's manifest
// removes the agent but not its spool volume, and Knative rejects a volume that is not mounted.
func testOptOutWithSpoolWhileWebhookDown(t *testing.T, tn *tenant) {
	tn.loggerFields = "spool: {sizeLimit: 64Mi}"
	tn.deployWithAgent()
	tn.cluster.killDeployment(sidenoteWebhook)
	defer tn.cluster.restartWebhook()

	tn.optOut()
	tn.waitForDeployRejected("not mounted")

	for name := range deployTools {
		manifest := tn.serviceManifest(name) + "      volumes: []\n"
		if err := tn.kubectl(manifest, deployTools["kubectl"]...); err != nil {
			t.Fatalf("apply service %s with an empty list of volumes: %v", name, err)
		}
	}
	tn.deployUntilAgentRemoved()
}

// testUninstall deletes Sidenote's manifests but skips the other uninstall steps in docs/install/uninstall.md.
// Tenants must still be able to deploy.
func testUninstall(t *testing.T, tn *tenant) {
	tn.deployWithAgent()

	err := tn.cluster.runKubectl(t, clusterAdmin, metav1.NamespaceNone, "",
		"delete", "--wait=false", "-f", repoRoot+"/config")
	if err != nil {
		t.Fatal(err)
	}
	tn.cluster.killDeployment(sidenoteWebhook)
	tn.cluster.killDeployment(sidenoteController)

	tn.deployUntilAgentRemoved()
}
