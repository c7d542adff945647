//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingv1client "knative.dev/serving/pkg/client/clientset/versioned/typed/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

const (
	// bindingName is the name of a tenant's LoggerBinding.
	bindingName = "payloads"
	// settingsServerURL is where the controller serves the agents' dynamic settings.
	settingsServerURL = "http://127.0.0.1:8081"
)

// deployTools maps each deployment tool to the kubectl arguments that reproduce it. kubectl computes a three-way merge
// on the client. Flux uses server-side apply, which Argo CD can also be configured to use.
var deployTools = map[string][]string{
	"kubectl": {"apply", "-f", "-"},
	"flux":    {"apply", "-f", "-", "--server-side", "--field-manager=kustomize-controller", "--force-conflicts"},
}

// serviceCheck returns an error if a Knative Service is not in the expected state.
type serviceCheck func(*servingv1.Service) error

// tenant is a namespace with a user who may edit it. The user deploys the same model once with each of deployTools, as
// a Knative Service that is named after the tool.
type tenant struct {
	t         *testing.T
	cluster   *testCluster
	namespace string
	user      string

	// containerFields is YAML that is added to the model's container.
	containerFields string
	// imageVersion is the tag of the model's image. Every deployment increments it.
	imageVersion int
	// loggerFields is the content of spec.logger in the tenant's binding, in YAML flow style.
	loggerFields string
}

// newTenant creates a namespace with a user and a Broker. The namespace has not opted in to sidecar injection.
func (c *testCluster) newTenant(t *testing.T, namespace string) *tenant {
	t.Helper()
	tn := &tenant{
		t:               t,
		cluster:         c,
		namespace:       namespace,
		user:            namespace + "-owner",
		containerFields: "resources: {limits: {cpu: 500m, memory: 100Mi}}",
		loggerFields:    "metadataAnnotations: [team]",
	}

	object := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	if _, err := c.kubeClient.CoreV1().Namespaces().Create(t.Context(), object, metav1.CreateOptions{}); err != nil {
		t.Fatalf("create namespace %s: %v", namespace, err)
	}
	c.createDefaultServiceAccount(t, namespace)
	tn.grantClusterRole("edit")
	tn.grantClusterRole("view")
	tn.createBroker()
	return tn
}

// grantClusterRole grants the tenant's user a ClusterRole within the namespace.
func (tn *tenant) grantClusterRole(role string) {
	tn.t.Helper()
	roleBinding := &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: role},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: tn.user}},
	}
	client := tn.cluster.kubeClient.RbacV1().RoleBindings(tn.namespace)
	if _, err := client.Create(tn.t.Context(), roleBinding, metav1.CreateOptions{}); err != nil {
		tn.t.Fatalf("create RoleBinding %s: %v", role, err)
	}
}

// createBroker creates the default Broker and sets its address, as Eventing's controller would.
func (tn *tenant) createBroker() {
	tn.t.Helper()
	tn.kubectlAsAdmin(`
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default}
`, "apply", "-f", "-")
	statusPatch := fmt.Sprintf(`{"status":{"address":{"url":"http://broker.%s.svc.cluster.local"}}}`, tn.namespace)
	tn.kubectlAsAdmin("", "patch", "broker", "default", "--subresource=status", "--type=merge", "-p", statusPatch)
}

// createQuota creates a ResourceQuota whose usage is zero.
func (tn *tenant) createQuota(hard corev1.ResourceList) {
	tn.t.Helper()
	client := tn.cluster.kubeClient.CoreV1().ResourceQuotas(tn.namespace)
	quota, err := client.Create(tn.t.Context(), &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "team"},
		Spec:       corev1.ResourceQuotaSpec{Hard: hard},
	}, metav1.CreateOptions{})
	if err != nil {
		tn.t.Fatalf("create ResourceQuota: %v", err)
	}

	// In a real cluster, kube-controller-manager writes the status.
	quota.Status = corev1.ResourceQuotaStatus{Hard: hard, Used: corev1.ResourceList{}}
	for name := range hard {
		quota.Status.Used[name] = resource.Quantity{}
	}
	if _, err := client.UpdateStatus(tn.t.Context(), quota, metav1.UpdateOptions{}); err != nil {
		tn.t.Fatalf("update ResourceQuota status: %v", err)
	}
}

// kubectl runs kubectl in the tenant's namespace as the tenant's user.
func (tn *tenant) kubectl(stdin string, args ...string) error {
	return tn.cluster.runKubectl(tn.t, tn.user, tn.namespace, stdin, args...)
}

// mustKubectl is like kubectl, but fails the test on error.
func (tn *tenant) mustKubectl(stdin string, args ...string) {
	tn.t.Helper()
	if err := tn.kubectl(stdin, args...); err != nil {
		tn.t.Fatal(err)
	}
}

// kubectlAsAdmin is like mustKubectl, but runs as the cluster administrator.
func (tn *tenant) kubectlAsAdmin(stdin string, args ...string) {
	tn.t.Helper()
	if err := tn.cluster.runKubectl(tn.t, clusterAdmin, tn.namespace, stdin, args...); err != nil {
		tn.t.Fatal(err)
	}
}

// serviceClient returns an administrator's client for the tenant's Knative Services.
func (tn *tenant) serviceClient() servingv1client.ServiceInterface {
	return tn.cluster.servingClient.ServingV1().Services(tn.namespace)
}

// optIn labels the namespace for sidecar injection.
func (tn *tenant) optIn() {
	tn.t.Helper()
	tn.kubectlAsAdmin("", "label", "--overwrite", "namespace", tn.namespace, bindings.IncludeLabelKey+"=true")
}

// optOut reverts optIn.
func (tn *tenant) optOut() {
	tn.t.Helper()
	tn.kubectlAsAdmin("", "label", "--overwrite", "namespace", tn.namespace, bindings.IncludeLabelKey+"=false")
}

// serviceManifest returns a Knative Service as the tenant keeps it in Git, without the agent.
func (tn *tenant) serviceManifest(name string) string {
	return fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: %s, annotations: {team: ai-platform}}
spec:
  template:
    spec:
      containers:
      - image: ko.local/model:v%d
        ports: [{containerPort: 8080}]
        %s
`, name, tn.imageVersion, tn.containerFields)
}

// bindingManifest returns a LoggerBinding that selects every Knative Service in the namespace.
func (tn *tenant) bindingManifest() string {
	return fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: %s}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {%s}
`, bindingName, tn.loggerFields)
}

func (tn *tenant) applyBinding() {
	tn.t.Helper()
	tn.mustKubectl(tn.bindingManifest(), "apply", "-f", "-")
}

// deploy deploys a new version of the model with every tool.
func (tn *tenant) deploy() {
	tn.t.Helper()
	tn.imageVersion++
	for tool, args := range deployTools {
		if err := tn.kubectl(tn.serviceManifest(tool), args...); err != nil {
			tn.t.Fatalf("deploy with %s: %v", tool, err)
		}
	}
}

// deployUntil deploys new versions until every service passes check. One deployment is not enough, because the API
// server and the webhook see a change to the cluster only after their caches have been updated.
func (tn *tenant) deployUntil(description string, check serviceCheck) {
	tn.t.Helper()
	apiserver.Eventually(tn.t, description, func() error {
		tn.deploy()
		return tn.forEachService(check)
	})
}

// deployWithAgent opts in, applies the binding and deploys until every service has the agent.
func (tn *tenant) deployWithAgent() {
	tn.t.Helper()
	tn.optIn()
	tn.applyBinding()
	tn.deployUntil("the agent to be injected", checkHasAgent)
}

// deployWithoutAgent opts in, applies the binding and deploys. Every service must be stored unchanged, and the binding
// must explain that with a message that contains wantMessage.
func (tn *tenant) deployWithoutAgent(wantMessage string) {
	tn.t.Helper()
	tn.optIn()
	tn.applyBinding()
	tn.waitForBindingStatus()
	tn.deploy()
	tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, wantMessage)
	tn.assertServices(tn.checkUnmodified)
}

// deployUntilAgentRemoved deploys until every service is stored as it would be without Sidenote.
func (tn *tenant) deployUntilAgentRemoved() {
	tn.t.Helper()
	tn.deployUntil("the agent to be removed", tn.checkUnmodified)
}

// waitForDeployRejected deploys with every tool until the error contains wantErr. No deployment may succeed.
func (tn *tenant) waitForDeployRejected(wantErr string) {
	tn.t.Helper()
	tn.imageVersion++
	for tool, args := range deployTools {
		apiserver.Eventually(tn.t, fmt.Sprintf("an error containing %q", wantErr), func() error {
			err := tn.kubectl(tn.serviceManifest(tool), args...)
			if err == nil {
				tn.t.Fatalf("deploy with %s: got no error, want one containing %q", tool, wantErr)
			}
			if strings.Contains(err.Error(), wantErr) {
				return nil
			}
			return err
		})
	}
}

// markServicesReady sets the status of every service as if its latest Revision were running.
func (tn *tenant) markServicesReady() {
	tn.t.Helper()
	for name := range deployTools {
		if err := apiserver.MarkServiceReady(tn.t.Context(), tn.cluster.servingClient, tn.namespace, name); err != nil {
			tn.t.Fatal(err)
		}
	}
}

// forEachService fetches each of the tenant's Knative Services and calls fn with it. It stops at the first error.
func (tn *tenant) forEachService(fn func(*servingv1.Service) error) error {
	for name := range deployTools {
		service, err := tn.serviceClient().Get(tn.t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := fn(service); err != nil {
			return err
		}
	}
	return nil
}

// assertServices fails the test unless every service passes check.
func (tn *tenant) assertServices(check serviceCheck) {
	tn.t.Helper()
	if err := tn.forEachService(check); err != nil {
		tn.t.Error(err)
	}
}

func checkHasAgent(service *servingv1.Service) error {
	if !sidecar.HasAgent(&service.Spec.Template) {
		return fmt.Errorf("service %s has no agent", service.Name)
	}
	return nil
}

// checkUnmodified returns an error unless the service has the pod spec that it would have without Sidenote.
func (tn *tenant) checkUnmodified(service *servingv1.Service) error {
	manifest := new(servingv1.Service)
	if err := yaml.Unmarshal([]byte(tn.serviceManifest(service.Name)), manifest); err != nil {
		return err
	}

	// The default namespace never opts in, so a dry run there applies only Knative's defaults.
	want, err := tn.cluster.servingClient.ServingV1().Services(metav1.NamespaceDefault).
		Create(tn.t.Context(), manifest, dryRunCreate)
	if err != nil {
		return err
	}
	if diff := cmp.Diff(want.Spec.Template.Spec, service.Spec.Template.Spec); diff != "" {
		return fmt.Errorf("service %s differs from its manifest (-want, +got): %s", service.Name, diff)
	}
	return nil
}

// waitForBindingStatus waits until the controller has observed the latest generation of the tenant's binding, and
// returns the binding.
func (tn *tenant) waitForBindingStatus() *bindingsv1beta1.LoggerBinding {
	tn.t.Helper()
	client := tn.cluster.sidenoteClient.BindingsV1beta1().LoggerBindings(tn.namespace)
	var binding *bindingsv1beta1.LoggerBinding
	apiserver.Eventually(tn.t, "the binding to be reconciled", func() error {
		var err error
		binding, err = client.Get(tn.t.Context(), bindingName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if binding.Status.ObservedGeneration != binding.Generation {
			return fmt.Errorf("got status %+v, want observedGeneration %d", binding.Status, binding.Generation)
		}
		return nil
	})
	return binding
}

// waitForBindingReady waits for the binding's Ready condition, as Flux does.
func (tn *tenant) waitForBindingReady() {
	tn.t.Helper()
	apiserver.Eventually(tn.t, "the binding to be ready", func() error {
		if binding := tn.waitForBindingStatus(); !binding.IsReady() {
			return fmt.Errorf("got status %+v", binding.Status)
		}
		return nil
	})
}

// waitForSubjects waits until the binding reports every service with the given state and a message that contains
// wantMessage.
func (tn *tenant) waitForSubjects(wantState bindingsv1beta1.SubjectState, wantMessage string) {
	tn.t.Helper()
	description := fmt.Sprintf("subjects in state %s with a message containing %q", wantState, wantMessage)
	apiserver.Eventually(tn.t, description, func() error {
		status := tn.waitForBindingStatus().Status
		if len(status.Subjects) != len(deployTools) {
			return fmt.Errorf("got status %+v, want %d subjects", status, len(deployTools))
		}
		for _, subject := range status.Subjects {
			if subject.State != wantState || !strings.Contains(subject.Message, wantMessage) {
				return fmt.Errorf("got subject %+v", subject)
			}
		}
		return nil
	})
}

// pollSettings returns the dynamic settings that the settings server serves to the agents of a service. It
// verifies them with the root key in the agent's arguments.
func (tn *tenant) pollSettings(service *servingv1.Service) (string, error) {
	poll := agentconfig.Poll{Service: tn.namespace + "/" + service.Name, Nonce: rand.Text()}
	req, err := http.NewRequestWithContext(tn.t.Context(), http.MethodGet, settingsServerURL+"/"+poll.Service, nil)
	if err != nil {
		return "", err
	}
	containers := service.Spec.Template.Spec.Containers
	config, _ := agentconfig.Parse(containers[len(containers)-1].Args)
	settingsURL, err := url.Parse(config.SettingsURL)
	if err != nil {
		return "", err
	}
	req.URL.User = settingsURL.User
	req.Header.Set(agentconfig.NonceHeader, poll.Nonce)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	signed := agentconfig.SignedSettings{
		YAML:      body,
		ETag:      resp.Header.Get("ETag"),
		Signature: resp.Header.Get(agentconfig.SignatureHeader),
	}
	return string(body), signed.Verify(config.SettingsRoot, poll)
}
