//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	sidenoteclientset "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

const (
	repoRoot         = "../../.."
	systemNamespace  = "sidenote-system"
	servingNamespace = "knative-serving"

	// clusterAdmin is the empty user name. It disables impersonation, so requests run as the cluster administrator.
	clusterAdmin = ""
	// maxKubectlErrorBytes is how much of kubectl's output an error includes.
	maxKubectlErrorBytes = 500
)

// The Deployments that the test cluster runs as local processes.
var (
	servingWebhook     = types.NamespacedName{Namespace: servingNamespace, Name: "webhook"}
	sidenoteWebhook    = types.NamespacedName{Namespace: systemNamespace, Name: "webhook"}
	sidenoteController = types.NamespacedName{Namespace: systemNamespace, Name: "controller"}
)

var (
	dryRunCreate = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	dryRunPatch  = metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
)

// testCluster is an API server with Sidenote and Knative Serving's webhook installed. It has no nodes: the programs of
// the Deployments run as local processes on loopback.
type testCluster struct {
	// t is the top-level test. It owns all processes, so a process that a subtest restarts keeps running after that
	// subtest.
	t               *testing.T
	server          *apiserver.Server
	adminKubeconfig string

	kubeClient     *kubernetes.Clientset
	servingClient  *servingclientset.Clientset
	sidenoteClient *sidenoteclientset.Clientset

	// webhookPorts maps a namespace to the port of its webhook.
	webhookPorts map[string]int
	// processes maps a Deployment to its process.
	processes map[types.NamespacedName]*exec.Cmd
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	server := apiserver.Start(t)
	ports := apiserver.FreePorts(t, 2)
	c := &testCluster{
		t:               t,
		server:          server,
		adminKubeconfig: server.WriteKubeconfig(t, clusterAdmin),
		kubeClient:      kubernetes.NewForConfigOrDie(server.Config),
		servingClient:   servingclientset.NewForConfigOrDie(server.Config),
		sidenoteClient:  sidenoteclientset.NewForConfigOrDie(server.Config),
		webhookPorts:    map[string]int{servingNamespace: ports[0], systemNamespace: ports[1]},
		processes:       make(map[types.NamespacedName]*exec.Cmd),
	}

	c.installManifests()
	c.aggregateClusterRoles()
	c.createDefaultServiceAccount(t, metav1.NamespaceDefault)

	c.startDeployment(servingWebhook)
	c.startDeployment(sidenoteWebhook)
	c.startDeployment(sidenoteController)
	c.waitForWebhooks()
	return c
}

// installManifests installs Sidenote's release manifests, and the parts of Knative that Sidenote depends on.
func (c *testCluster) installManifests() {
	c.t.Helper()
	servingConfig := apiserver.ModuleDir(c.t, "knative.dev/serving") + "/config/core"
	eventingConfig := apiserver.ModuleDir(c.t, "knative.dev/eventing") + "/config/core"
	c.server.CreateObjects(c.t, c.adaptToLoopback,
		servingConfig+"/100-*.yaml",
		servingConfig+"/200-*.yaml",
		servingConfig+"/200-roles/*.yaml",
		servingConfig+"/300-resources/*.yaml",
		servingConfig+"/configmaps/*.yaml",
		servingConfig+"/deployments/webhook.yaml",

		// Brokers serve as sinks. Eventing itself does not run.
		eventingConfig+"/resources/broker.yaml",
		eventingConfig+"/roles/addressable-resolvers-clusterrole.yaml",

		repoRoot+"/config/*.yaml",

		servingConfig+"/webhooks/*.yaml",
	)
}

// adaptToLoopback rewrites an object so that the API server reaches the webhooks on loopback. It also disables metrics,
// because all processes would otherwise use the same metrics port.
func (c *testCluster) adaptToLoopback(object *unstructured.Unstructured) {
	switch {
	case object.GetKind() == "Service":
		object.Object["spec"] = map[string]any{"type": "ExternalName", "externalName": "localhost"}

	case object.GetName() == "config-observability":
		object.Object["data"] = map[string]any{"metrics-protocol": "none"}

	case strings.HasSuffix(object.GetKind(), "WebhookConfiguration"):
		webhooks, _, _ := unstructured.NestedSlice(object.Object, "webhooks")
		for _, webhook := range webhooks {
			field, _, _ := unstructured.NestedFieldNoCopy(webhook.(map[string]any), "clientConfig", "service")
			serviceRef := field.(map[string]any)
			serviceRef["port"] = int64(c.webhookPorts[serviceRef["namespace"].(string)])
		}
		object.Object["webhooks"] = webhooks
	}
}

// createDefaultServiceAccount stands in for the service account controller of kube-controller-manager.
func (c *testCluster) createDefaultServiceAccount(t *testing.T, namespace string) {
	t.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	_, err := c.kubeClient.CoreV1().ServiceAccounts(namespace).Create(t.Context(), account, metav1.CreateOptions{})
	if err != nil {
		t.Fatalf("create default service account in %s: %v", namespace, err)
	}
}

// aggregateClusterRoles stands in for the ClusterRole aggregation controller of kube-controller-manager.
func (c *testCluster) aggregateClusterRoles() {
	t := c.t
	t.Helper()
	client := c.kubeClient.RbacV1().ClusterRoles()
	roles, err := client.List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatalf("list ClusterRoles: %v", err)
	}

	for _, role := range roles.Items {
		if role.AggregationRule == nil {
			continue
		}
		role.Rules = aggregateRules(role.AggregationRule, roles.Items)
		if _, err := client.Update(t.Context(), &role, metav1.UpdateOptions{}); err != nil {
			t.Fatalf("update ClusterRole %s: %v", role.Name, err)
		}
	}
}

// aggregateRules returns the rules of the roles that an aggregation rule selects.
func aggregateRules(aggregation *rbacv1.AggregationRule, roles []rbacv1.ClusterRole) []rbacv1.PolicyRule {
	var rules []rbacv1.PolicyRule
	for _, selector := range aggregation.ClusterRoleSelectors {
		for _, role := range roles {
			if labels.SelectorFromSet(selector.MatchLabels).Matches(labels.Set(role.Labels)) {
				rules = append(rules, role.Rules...)
			}
		}
	}
	return rules
}

// startDeployment builds the program of a Deployment and starts it with the Deployment's arguments, environment and
// service account.
func (c *testCluster) startDeployment(key types.NamespacedName) {
	t := c.t
	t.Helper()
	deployment, err := c.kubeClient.AppsV1().Deployments(key.Namespace).Get(t.Context(), key.Name, metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get Deployment %s: %v", key, err)
	}
	podSpec := deployment.Spec.Template.Spec
	container := podSpec.Containers[0]

	env := []string{
		"KUBECONFIG=" + c.server.WriteKubeconfig(t, serviceAccountUser(key.Namespace, podSpec.ServiceAccountName)),
		"PROFILING_PORT=" + strconv.Itoa(apiserver.FreePorts(t, 1)[0]),
	}
	downwardAPI := map[string]string{"metadata.name": key.Name + "-0", "metadata.namespace": key.Namespace}
	for _, envVar := range container.Env {
		switch {
		case envVar.Name == "WEBHOOK_PORT":
			envVar.Value = strconv.Itoa(c.webhookPorts[key.Namespace])
		case envVar.ValueFrom != nil:
			envVar.Value = downwardAPI[envVar.ValueFrom.FieldRef.FieldPath]
		}
		env = append(env, envVar.Name+"="+envVar.Value)
	}

	c.processes[key] = apiserver.StartProcess(t, env, buildBinary(t, container.Image), container.Args...)
}

// killDeployment kills the process of a Deployment, as a node failure would.
func (c *testCluster) killDeployment(key types.NamespacedName) {
	_ = c.processes[key].Process.Kill()
	_ = c.processes[key].Wait() // The error only reports the kill.
}

// restartWebhook starts Sidenote's webhook after its process has exited, and waits until it handles requests.
func (c *testCluster) restartWebhook() {
	c.t.Helper()
	c.startDeployment(sidenoteWebhook)
	c.waitForWebhooks()
}

// buildBinary builds the Go package that a ko image name refers to, and returns the path of the binary.
func buildBinary(t *testing.T, image string) string {
	t.Helper()
	importPath := strings.TrimPrefix(image, apiserver.LocalImagePrefix)
	moduleDir := repoRoot
	if !strings.HasPrefix(importPath, "github.com/sidenote-dev/") {
		moduleDir = filepath.Join(repoRoot, "third_party/knative")
	}

	// The binary is kept in bin/, so that the next run does not have to link it again.
	binary, err := filepath.Abs(filepath.Join(repoRoot, "bin", importPath))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "-C", moduleDir, "build", "-o", binary, importPath)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v: %s", importPath, err, output)
	}
	return binary
}

// waitForWebhooks waits until both Knative Serving's webhook and Sidenote's handle admission requests.
func (c *testCluster) waitForWebhooks() {
	c.t.Helper()
	apiserver.Eventually(c.t, "the webhooks", func() error {
		if err := c.probeServingWebhook(); err != nil {
			return err
		}
		return c.probeSidenoteWebhook()
	})
}

// probeServingWebhook returns an error unless a new Knative Service is defaulted.
func (c *testCluster) probeServingWebhook() error {
	service, err := c.servingClient.ServingV1().Services(metav1.NamespaceDefault).
		Create(c.t.Context(), minimalService("probe"), dryRunCreate)
	if err != nil {
		return fmt.Errorf("create Knative Service: %w", err)
	}
	if service.Spec.Template.Spec.TimeoutSeconds == nil {
		return errors.New("the Knative Service was not defaulted")
	}
	return nil
}

// probeSidenoteWebhook returns an error unless a LoggerBinding with an invalid path is rejected.
func (c *testCluster) probeSidenoteWebhook() error {
	invalidBinding := &bindingsv1beta1.LoggerBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "probe"},
		Spec: bindingsv1beta1.LoggerBindingSpec{
			Subject: tracker.Reference{APIVersion: "serving.knative.dev/v1", Kind: "Service", Name: "probe"},
			CommonSpec: bindingsv1beta1.CommonSpec{
				Logger: &v1beta1.LoggerSpec{EventSpec: loggerspec.EventSpec{Paths: []string{"no-leading-slash"}}},
			},
		},
	}
	_, err := c.sidenoteClient.BindingsV1beta1().LoggerBindings(metav1.NamespaceDefault).
		Create(c.t.Context(), invalidBinding, dryRunCreate)
	if err == nil {
		return errors.New("an invalid LoggerBinding was admitted")
	}
	if !strings.Contains(err.Error(), "spec.logger.paths") {
		return fmt.Errorf("create invalid LoggerBinding: %w", err)
	}
	return nil
}

// minimalService returns a Knative Service that sets only an image.
func minimalService(name string) *servingv1.Service {
	service := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}}
	service.Spec.Template.Spec.Containers = []corev1.Container{{Image: apiserver.LocalImagePrefix + "model"}}
	return service
}

// runKubectl runs kubectl as the given user.
func (c *testCluster) runKubectl(t *testing.T, user, namespace, stdin string, args ...string) error {
	flags := []string{"--kubeconfig=" + c.adminKubeconfig, "--as=" + user, "--namespace=" + namespace}
	cmd := exec.CommandContext(t.Context(), apiserver.BinaryPath(t, "kubectl"), append(flags, args...)...)
	cmd.Stdin = strings.NewReader(stdin)

	output, err := cmd.CombinedOutput()
	if err != nil {
		// kubectl prints warnings first and the error last.
		tail := output[max(0, len(output)-maxKubectlErrorBytes):]
		return fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, tail)
	}
	return nil
}

// impersonate returns a client configuration that acts as the given user.
func (c *testCluster) impersonate(user string) *rest.Config {
	config := *c.server.Config
	config.Impersonate.UserName = user
	return &config
}

func serviceAccountUser(namespace, name string) string {
	return "system:serviceaccount:" + namespace + ":" + name
}
