//go:build scale

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package scale measures the controller on a real API server with many objects and without a node.
package scale

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	sidenoteclientset "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	"github.com/sidenote-dev/sidenote/test/apiserver"

	_ "knative.dev/pkg/system/testing"
)

// TestManyServices has ten thousand Knative Services with an agent, in a hundred namespaces with a binding each.
func TestManyServices(t *testing.T) {
	const namespaces, services = 100, 100
	w := newWorld(t)
	var agents agents
	for i := range namespaces {
		namespace := fmt.Sprintf("team-%d", i)
		w.include(namespace)
		w.bind(namespace)
		w.addServices(namespace, services)
		for i := range services {
			agents = append(agents, &agent{service: namespace + "/" + serviceName(i)})
		}
	}
	controller := w.startController()
	agents.await(t, "sink:")
	agents.ask(t, 2) // Until the controller has nothing else to do.
	before, _ := controller.statistics(t)
	const rounds = 3
	agents.ask(t, rounds)
	after, memory := controller.statistics(t)
	t.Logf("%d Knative Services: the controller has %d MiB, and takes %.1f %% of a core", len(agents), memory, 100*(after-before).Seconds()/(rounds*askEvery).Seconds())

	start := time.Now()
	none := &v1alpha1.ClusterLoggerBinding{ObjectMeta: metav1.ObjectMeta{Name: "without-bodies"}}
	none.Spec.Logger = &v1beta1.LoggerSpec{EventSpec: loggerspec.EventSpec{Payload: agentconfig.PayloadNone}, URL: apis.HTTP("collector.example")}
	if _, err := w.sidenote.BindingsV1alpha1().ClusterLoggerBindings().Create(t.Context(), none, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	agents.await(t, "payload: None")
	t.Logf("payload None has reached all agents after %s", time.Since(start).Round(time.Second))
}

type world struct {
	*testing.T
	kube       *kubernetes.Clientset
	serving    *servingclientset.Clientset
	sidenote   *sidenoteclientset.Clientset
	kubeconfig string
}

// newWorld has the kinds that the controller reads, and its configuration.
func newWorld(t *testing.T) *world {
	t.Helper()
	server := apiserver.Start(t)
	w := &world{
		t, kubernetes.NewForConfigOrDie(server.Config), servingclientset.NewForConfigOrDie(server.Config),
		sidenoteclientset.NewForConfigOrDie(server.Config), server.Kubeconfig(t, ""),
	}
	for _, namespace := range []string{systemNamespace, "knative-serving", "knative-eventing"} {
		w.include(namespace)
	}
	serving, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "knative.dev/serving").Output()
	if err != nil {
		t.Fatal(err)
	}
	server.Create(t, nil, "../../config/300-*.yaml", "../../config/400-config-*.yaml",
		filepath.Join(strings.TrimSpace(string(serving)), "config/core/300-resources/service.yaml"))
	client := dynamic.NewForConfigOrDie(server.Config)
	for _, kind := range []schema.GroupVersionResource{
		servingv1.SchemeGroupVersion.WithResource("services"),
		v1alpha1.SchemeGroupVersion.WithResource("loggerbindings"), v1alpha1.SchemeGroupVersion.WithResource("clusterloggerbindings"),
	} {
		apiserver.Eventually(t, "the API server to serve "+kind.Resource, func() error {
			_, err := client.Resource(kind).List(t.Context(), metav1.ListOptions{})
			return err
		})
	}
	return w
}

const systemNamespace = "sidenote-system"

func (w *world) include(namespace string) {
	w.Helper()
	if _, err := w.kube.CoreV1().Namespaces().Create(w.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name: namespace, Labels: map[string]string{bindings.IncludeLabelKey: "true"},
	}}, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
}

// loggerSpec sends to a URI, which needs no Eventing.
func loggerSpec() *v1beta1.LoggerSpec {
	return &v1beta1.LoggerSpec{EventSpec: loggerspec.EventSpec{Mode: agentconfig.ModeAll, MetadataAnnotations: []string{"team", "owner"}}, URL: apis.HTTP("collector.example")}
}

// bind makes a LoggerBinding of all Knative Services of a namespace.
func (w *world) bind(namespace string) {
	w.Helper()
	subject := tracker.Reference{APIVersion: servingv1.SchemeGroupVersion.String(), Kind: "Service", Selector: &metav1.LabelSelector{}}
	if _, err := w.sidenote.BindingsV1alpha1().LoggerBindings(namespace).Create(w.Context(), &v1alpha1.LoggerBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "all"},
		Spec:       v1alpha1.LoggerBindingSpec{Subject: subject, Binding: v1alpha1.Binding{Logger: loggerSpec(), Rollout: v1alpha1.RolloutOnNextChange}},
	}, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
}

func serviceName(i int) string { return fmt.Sprintf("model-%03d", i) }

// model is a template as owners write them.
const model = `
metadata: {annotations: {autoscaling.knative.dev/min-scale: "1", autoscaling.knative.dev/target: "10"}}
spec:
  serviceAccountName: models
  timeoutSeconds: 300
  containers:
  - name: model
    image: registry.example/models/iris:v1.2.3
    args: [--model_name=iris, --model_dir=/mnt/models, --http_port=8080]
    env: [{name: STORAGE_URI, value: "s3://models/iris/v1.2.3"}, {name: LOG_LEVEL, value: info}, {name: WORKERS, value: "4"}]
    ports: [{containerPort: 8080}]
    resources: {requests: {cpu: "1", memory: 2Gi}, limits: {cpu: "2", memory: 4Gi, nvidia.com/gpu: "1"}}
    readinessProbe: {httpGet: {path: /v1/models/iris}, periodSeconds: 5}
`

// addServices makes ready Knative Services whose templates have the agent, as admission leaves them.
func (w *world) addServices(namespace string, count int) {
	w.Helper()
	owner := new(sidecar.Template)
	if err := yaml.Unmarshal([]byte(model), owner); err != nil {
		w.Fatal(err)
	}
	var group errgroup.Group
	group.SetLimit(32)
	for i := range count {
		group.Go(func() error {
			subject := sidecar.Subject{Namespace: namespace, Service: serviceName(i), InferenceService: serviceName(i), Component: v1beta1.PredictorComponent, Logger: loggerSpec()}
			service := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{
				Name: serviceName(i), Labels: map[string]string{"team": namespace},
				Annotations: map[string]string{"team": namespace, "owner": "ml-ops", corev1.LastAppliedConfigAnnotation: model + model},
			}}
			service.Spec.Template = *sidecar.Inject(owner, subject.DesiredAgent(w.Context(), config.FromContextOrDefaults(w.Context())))
			if _, err := w.serving.ServingV1().Services(namespace).Create(w.Context(), service, metav1.CreateOptions{}); err != nil {
				return err
			}
			return apiserver.MarkServiceReady(w.Context(), w.serving, namespace, serviceName(i))
		})
	}
	if err := group.Wait(); err != nil {
		w.Fatal(err)
	}
}

// startController runs the controller as a process, with the limits of its Deployment.
func (w *world) startController() process {
	w.Helper()
	program := filepath.Join(w.TempDir(), "controller")
	if output, err := exec.Command("go", "build", "-o", program, "../../cmd/controller").CombinedOutput(); err != nil {
		w.Fatalf("%v: %s", err, output)
	}
	return process{apiserver.Run(w.T, []string{
		"KUBECONFIG=" + w.kubeconfig, "SYSTEM_NAMESPACE=" + systemNamespace, "POD_NAME=controller-0", "GOMAXPROCS=1", "GOMEMLIMIT=400MiB", "GOGC=50",
		"CONFIG_LOGGING_NAME=config-logging", "CONFIG_OBSERVABILITY_NAME=config-observability", "CONFIG_LEADERELECTION_NAME=config-leader-election",
		"KUBE_API_QPS=1000", "KUBE_API_BURST=1000",
	}, program)}
}

// process is the controller.
type process struct{ *exec.Cmd }

// statistics returns the processor time that a process has used, and the memory that it has, in MiB.
func (p process) statistics(t *testing.T) (cpu time.Duration, memory int) {
	t.Helper()
	of, err := procfs.NewProc(p.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	stat, err := of.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(stat.CPUTime() * float64(time.Second)), stat.ResidentMemory() >> 20
}
