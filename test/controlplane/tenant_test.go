//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	"github.com/sidenote-dev/sidenote/test/apiserver"
)

// team may edit one namespace. It deploys each model twice: one Knative Service has the name of each tool.
type team struct {
	testing.TB
	*cluster
	namespace, user string
	// model has more fields of the model's container, and version is that of its image.
	model   string
	version int
	// logger has the fields of its binding's logger.
	logger string
}

// tools are how owners deploy. kubectl compares three states of a manifest. Flux has the API server merge it, and so
// does Argo CD if it is told to.
var tools = map[string][]string{
	"kubectl": {"apply", "-f", "-"},
	"flux":    {"apply", "-f", "-", "--server-side", "--field-manager=kustomize-controller", "--force-conflicts"},
}

// newTeam makes a namespace that isn't included, with a Broker.
func (c *cluster) newTeam(t testing.TB, namespace string) *team {
	t.Helper()
	w := &team{TB: t, cluster: c, namespace: namespace, user: "owner-of-" + namespace, model: "resources: {limits: {cpu: 500m, memory: 100Mi}}", logger: "metadataAnnotations: [team]"}
	if _, err := c.kube.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	c.addServiceAccount(t, namespace)
	for _, role := range []string{"edit", "view"} {
		if _, err := c.kube.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role}, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects: []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: w.user}},
		}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	w.platform(`
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default}
`, "apply", "-f", "-")
	w.platform("", "patch", "broker", "default", "--subresource=status", "--type=merge",
		"-p", fmt.Sprintf(`{"status":{"address":{"url":"http://broker.%s.svc.cluster.local"}}}`, namespace))
	return w
}

// kubectl runs kubectl in the team's namespace, as its user.
func (w *team) kubectl(input string, arguments ...string) error {
	return w.kubectlAs(w.user, input, arguments)
}

// platform does the same as the cluster's administrator.
func (w *team) platform(input string, arguments ...string) {
	w.Helper()
	if err := w.kubectlAs("", input, arguments); err != nil {
		w.Fatal(err)
	}
}

func (w *team) kubectlAs(user, input string, arguments []string) error {
	command := exec.CommandContext(w.Context(), apiserver.BinaryPath(w, "kubectl"), append([]string{"--kubeconfig=" + w.kubeconfig, "--as=" + user, "--namespace=" + w.namespace}, arguments...)...)
	command.Stdin = strings.NewReader(input)
	if output, err := command.CombinedOutput(); err != nil {
		// Warnings come first.
		return fmt.Errorf("kubectl %s: %w: %s", strings.Join(arguments, " "), err, output[max(0, len(output)-500):])
	}
	return nil
}

// include lets Sidenote change the services of the namespace, or not.
func (w *team) include(isIncluded bool) {
	w.Helper()
	w.platform("", "label", "--overwrite", "namespace", w.namespace, fmt.Sprintf("%s=%t", bindings.IncludeLabelKey, isIncluded))
}

// manifest is what the owner of a model has in Git. It doesn't know the agent.
func (w *team) manifest(name string) string {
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
`, name, w.version, w.model)
}

// deploy deploys a new version of the model by all tools.
func (w *team) deploy() {
	w.Helper()
	w.version++
	for tool, arguments := range tools {
		if err := w.kubectl(w.manifest(tool), arguments...); err != nil {
			w.Fatalf("the owner's deployment fails: %v", err)
		}
	}
}

// bind has the owner bind all services of the namespace.
func (w *team) bind() {
	w.Helper()
	if err := w.kubectl(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1alpha1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {%s}
`, w.logger), "apply", "-f", "-"); err != nil {
		w.Fatal(err)
	}
}

// bound has services with an agent.
func (w *team) bound() {
	w.Helper()
	w.include(true)
	w.bind()
	w.deployUntil("the agent to come", hasAgent)
}

func hasAgent(service *servingv1.Service) error {
	if !sidecar.HasAgent(&service.Spec.Template) {
		return fmt.Errorf("%s has no agent", service.Name)
	}
	return nil
}

// run has the latest Revision of each service run, as a node and Serving's controller do.
func (w *team) run() {
	w.Helper()
	if err := w.each(func(service *servingv1.Service) error {
		return apiserver.MarkServiceReady(w.Context(), w.serving, w.namespace, service.Name)
	}); err != nil {
		w.Fatal(err)
	}
}

// awaitReady waits as Flux does.
func (w *team) awaitReady() {
	w.Helper()
	apiserver.Eventually(w.TB, "the binding to be ready", func() error {
		if binding := w.binding(); !binding.IsReady() {
			return fmt.Errorf("it says %+v", binding.Status)
		}
		return nil
	})
}

// deployUntil deploys until all services are as they should. The first deployment after a change of the cluster may come
// before the API server and the webhook know of the change.
func (w *team) deployUntil(what string, check func(*servingv1.Service) error) {
	w.Helper()
	apiserver.Eventually(w.TB, what, func() error {
		w.deploy()
		return w.each(check)
	})
}

// each calls a function with each service, as it is stored.
func (w *team) each(check func(*servingv1.Service) error) error {
	for tool := range tools {
		service, err := w.serving.ServingV1().Services(w.namespace).Get(w.Context(), tool, metav1.GetOptions{})
		if err == nil {
			err = check(service)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isAsDeployed returns an error if a service isn't stored as in a cluster without Sidenote.
func (w *team) isAsDeployed(service *servingv1.Service) error {
	deployed := new(servingv1.Service)
	if err := yaml.Unmarshal([]byte(w.manifest(service.Name)), deployed); err != nil {
		return err
	}
	// Nobody includes this namespace.
	want, err := w.serving.ServingV1().Services(metav1.NamespaceDefault).Create(w.Context(), deployed, dryRun)
	if err != nil {
		return err
	}
	if difference := cmp.Diff(want.Spec.Template.Spec, service.Spec.Template.Spec); difference != "" {
		return fmt.Errorf("%s isn't as deployed (-want, +got): %s", service.Name, difference)
	}
	return nil
}

// settings returns what the controller tells the agents of a service.
func (w *team) settings(service string) (string, error) {
	request, err := http.NewRequestWithContext(w.Context(), http.MethodGet, "http://127.0.0.1:8081/"+w.namespace+"/"+service, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// binding returns the LoggerBinding once its status is that of its specification.
func (w *team) binding() *v1alpha1.LoggerBinding {
	w.Helper()
	var binding *v1alpha1.LoggerBinding
	apiserver.Eventually(w.TB, "the status of the binding", func() (err error) {
		binding, err = w.sidenote.BindingsV1alpha1().LoggerBindings(w.namespace).Get(w.Context(), "payloads", metav1.GetOptions{})
		if err == nil && binding.Status.ObservedGeneration != binding.Generation {
			err = fmt.Errorf("it is %+v", binding.Status)
		}
		return err
	})
	return binding
}

// as returns the configuration of a client of another user.
func (w *team) as(user string) *rest.Config {
	config := *w.Config
	config.Impersonate.UserName = user
	return &config
}
