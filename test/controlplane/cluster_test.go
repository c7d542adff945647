//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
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
	"k8s.io/client-go/kubernetes"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	sidenoteclientset "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/test/apiserver"
)

// cluster has Sidenote and the webhook of Knative Serving, and no node. What a Deployment would run is a process on
// loopback.
type cluster struct {
	*apiserver.Server
	// t is the test that the processes live as long as.
	t *testing.T
	// kubeconfig is that of the administrator.
	kubeconfig string
	kube       *kubernetes.Clientset
	serving    *servingclientset.Clientset
	sidenote   *sidenoteclientset.Clientset
	// ports are those of the webhooks, by namespace.
	ports map[string]int
	// running are the processes, by namespace and name of their Deployment.
	running map[string]*exec.Cmd
}

const (
	systemNamespace  = "sidenote-system"
	servingNamespace = "knative-serving"

	webhook    = systemNamespace + "/webhook"
	controller = systemNamespace + "/controller"
)

// manifests are those that somebody installs Sidenote with.
var manifests = []string{"../../config/*.yaml", "../../config/inferenceservice/*.yaml"}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	server := apiserver.Start(t)
	ports := apiserver.FreePorts(t, 2)
	c := &cluster{
		server, t, server.Kubeconfig(t, ""), kubernetes.NewForConfigOrDie(server.Config), servingclientset.NewForConfigOrDie(server.Config), sidenoteclientset.NewForConfigOrDie(server.Config),
		map[string]int{servingNamespace: ports[0], systemNamespace: ports[1]}, make(map[string]*exec.Cmd),
	}
	serving, eventing := moduleFolder(t, "knative.dev/serving"), moduleFolder(t, "knative.dev/eventing")
	c.Create(t, c.localize,
		serving+"/config/core/100-*.yaml", serving+"/config/core/200-*.yaml", serving+"/config/core/200-roles/*.yaml", serving+"/config/core/300-resources/*.yaml",
		serving+"/config/core/configmaps/*.yaml", serving+"/config/core/deployments/webhook.yaml",
		// Sinks are Brokers. Nobody runs them.
		eventing+"/config/core/resources/broker.yaml", eventing+"/config/core/roles/addressable-resolvers-clusterrole.yaml")
	c.Create(t, c.localize, manifests...)
	c.Create(t, c.localize, serving+"/config/core/webhooks/*.yaml")
	c.aggregateRoles()
	c.addServiceAccount(t, metav1.NamespaceDefault)
	for _, deployment := range []string{servingNamespace + "/webhook", webhook, controller} {
		c.start(deployment)
	}
	c.awaitWebhooks()
	return c
}

func moduleFolder(t testing.TB, module string) string {
	t.Helper()
	folder, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(folder))
}

// localize has the API server find the webhooks on loopback. They serve no metrics, because all would listen on the same port.
func (c *cluster) localize(object *unstructured.Unstructured) {
	switch {
	case object.GetKind() == "Service":
		object.Object["spec"] = map[string]any{"type": "ExternalName", "externalName": "localhost"}
	case object.GetName() == "config-observability":
		object.Object["data"] = map[string]any{"metrics-protocol": "none"}
	case strings.HasSuffix(object.GetKind(), "WebhookConfiguration"):
		webhooks, _, _ := unstructured.NestedSlice(object.Object, "webhooks")
		for _, webhook := range webhooks {
			service, _, _ := unstructured.NestedFieldNoCopy(webhook.(map[string]any), "clientConfig", "service")
			at := service.(map[string]any)
			at["port"] = int64(c.ports[at["namespace"].(string)])
		}
		object.Object["webhooks"] = webhooks
	}
}

// addServiceAccount does what a controller of Kubernetes does elsewhere.
func (c *cluster) addServiceAccount(t testing.TB, namespace string) {
	t.Helper()
	if _, err := c.kube.CoreV1().ServiceAccounts(namespace).Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
}

// aggregateRoles does what another one does.
func (c *cluster) aggregateRoles() {
	t := c.t
	t.Helper()
	client := c.kube.RbacV1().ClusterRoles()
	roles, err := client.List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	rulesOf := func(aggregation *rbacv1.AggregationRule) (rules []rbacv1.PolicyRule) {
		for _, selector := range aggregation.ClusterRoleSelectors {
			for _, role := range roles.Items {
				if labels.SelectorFromSet(selector.MatchLabels).Matches(labels.Set(role.Labels)) {
					rules = append(rules, role.Rules...)
				}
			}
		}
		return rules
	}
	for _, role := range roles.Items {
		if role.AggregationRule == nil {
			continue
		}
		role.Rules = rulesOf(role.AggregationRule)
		if _, err := client.Update(t.Context(), &role, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

// start builds and starts the program of a Deployment, with its arguments, its environment and the rights of its service
// account.
func (c *cluster) start(name string) {
	t := c.t
	t.Helper()
	namespace, short, _ := strings.Cut(name, "/")
	deployment, err := c.kube.AppsV1().Deployments(namespace).Get(t.Context(), short, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	pod := deployment.Spec.Template.Spec
	environment := []string{
		"KUBECONFIG=" + c.Kubeconfig(t, "system:serviceaccount:"+namespace+":"+pod.ServiceAccountName),
		"PROFILING_PORT=" + strconv.Itoa(apiserver.FreePorts(t, 1)[0]),
	}
	fields := map[string]string{"metadata.name": short + "-0", "metadata.namespace": namespace}
	for _, variable := range pod.Containers[0].Env {
		switch {
		case variable.Name == "WEBHOOK_PORT":
			variable.Value = strconv.Itoa(c.ports[namespace])
		case variable.ValueFrom != nil:
			variable.Value = fields[variable.ValueFrom.FieldRef.FieldPath]
		}
		environment = append(environment, variable.Name+"="+variable.Value)
	}
	c.running[name] = apiserver.Run(t, environment, build(t, pod.Containers[0].Image), pod.Containers[0].Args...)
}

// stop ends the program of a Deployment, as if its node was gone.
func (c *cluster) stop(name string) {
	_ = c.running[name].Process.Kill()
	_ = c.running[name].Wait() // It was killed.
}

// dryRun has the API server check an object, and not keep it.
var dryRun = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// model is a template of a Knative Service.
func model() servingv1.RevisionTemplateSpec {
	return servingv1.RevisionTemplateSpec{Spec: servingv1.RevisionSpec{PodSpec: corev1.PodSpec{Containers: []corev1.Container{{Image: apiserver.LocalImage + "model"}}}}}
}

// awaitWebhooks waits until Serving's webhook sets defaults, and ours refuses a path that is none.
func (c *cluster) awaitWebhooks() {
	c.t.Helper()
	apiserver.Eventually(c.t, "the webhooks", func() error {
		service, err := c.serving.ServingV1().Services(metav1.NamespaceDefault).Create(c.t.Context(), &servingv1.Service{
			ObjectMeta: metav1.ObjectMeta{Name: "probe"}, Spec: servingv1.ServiceSpec{ConfigurationSpec: servingv1.ConfigurationSpec{Template: model()}},
		}, dryRun)
		if err != nil || service.Spec.Template.Spec.TimeoutSeconds == nil {
			return fmt.Errorf("a Knative Service has no defaults: %w", err)
		}
		_, err = c.sidenote.BindingsV1alpha1().LoggerBindings(metav1.NamespaceDefault).Create(c.t.Context(), &v1alpha1.LoggerBinding{
			ObjectMeta: metav1.ObjectMeta{Name: "probe"}, Spec: v1alpha1.LoggerBindingSpec{
				Subject: tracker.Reference{APIVersion: "serving.knative.dev/v1", Kind: "Service", Name: "probe"},
				Binding: v1alpha1.Binding{Logger: &v1beta1.LoggerSpec{EventSpec: loggerspec.EventSpec{Paths: []string{"none"}}}},
			},
		}, dryRun)
		if err == nil || !strings.Contains(err.Error(), "spec.logger.paths") {
			return fmt.Errorf("a LoggerBinding isn't validated: %w", err)
		}
		return nil
	})
}

// build builds the program that ko would make an image of.
func build(t testing.TB, image string) string {
	t.Helper()
	pack := strings.TrimPrefix(image, apiserver.LocalImage)
	module := "../.."
	if !strings.HasPrefix(pack, "github.com/sidenote-dev/") {
		module = "../../third_party/knative"
	}
	// It is kept: the next run has it at once.
	program, err := filepath.Abs(filepath.Join("../../bin", pack))
	if err != nil {
		t.Fatal(err)
	}
	if output, err := exec.Command("go", "-C", module, "build", "-o", program, pack).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return program
}
