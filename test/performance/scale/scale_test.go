//go:build scale

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package scale measures the controller's resource usage with many objects, on a real API server without nodes.
package scale

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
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
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/system"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	sidenoteclientset "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

const (
	systemNamespace = "sidenote-system"
	// sinkHost is used in a sink URL rather than a Broker, so that the test does not need Knative Eventing.
	sinkHost = "collector.example"
	// maxConcurrentCreates bounds the requests in flight while services are created.
	maxConcurrentCreates = 32
)

// userTemplateYAML is a typical Revision template of a model.
const userTemplateYAML = `
metadata: {annotations: {autoscaling.knative.dev/min-scale: "1", autoscaling.knative.dev/target: "10"}}
spec:
  serviceAccountName: models
  timeoutSeconds: 300
  containers:
  - name: model
    image: registry.example/models/iris:v1.2.3
    args: [--model_name=iris, --model_dir=/mnt/models, --http_port=8080]
    env:
    - {name: STORAGE_URI, value: "s3://models/iris/v1.2.3"}
    - {name: LOG_LEVEL, value: info}
    - {name: WORKERS, value: "4"}
    ports: [{containerPort: 8080}]
    resources: {requests: {cpu: "1", memory: 2Gi}, limits: {cpu: "2", memory: 4Gi, nvidia.com/gpu: "1"}}
    readinessProbe: {httpGet: {path: /v1/models/iris}, periodSeconds: 5}
`

// TestManyServices runs the controller with 10,000 bound Knative Services in 100 namespaces. It logs the controller's
// steady-state CPU and memory usage, and how long a cluster-wide change takes to reach every agent.
func TestManyServices(t *testing.T) {
	const (
		namespaceCount       = 100
		servicesPerNamespace = 100
		warmupRounds         = 2
		measuredRounds       = 3
	)
	cluster := newTestCluster(t)

	var agents []*fakeAgent
	for i := range namespaceCount {
		namespace := fmt.Sprintf("team-%d", i)
		cluster.createNamespace(namespace)
		cluster.createBinding(namespace)
		cluster.createServices(namespace, servicesPerNamespace)
		root := settingsroot.FromContext(cluster.rootStore.ToContext(t.Context()))
		for j := range servicesPerNamespace {
			agents = append(agents, &fakeAgent{serviceKey: namespace + "/" + serviceName(j), key: root.PollKey(namespace)})
		}
	}

	controllerPID := cluster.startController()
	waitForSettings(t, agents, "sink:")
	// Let the controller finish its initial reconciles.
	pollAll(agents, warmupRounds)

	before := readResourceUsage(t, controllerPID)
	pollAll(agents, measuredRounds)
	after := readResourceUsage(t, controllerPID)
	cores := (after.cpuTime - before.cpuTime).Seconds() / (measuredRounds * pollInterval).Seconds()
	t.Logf("%d Knative Services: the controller uses %d MiB and %.1f%% of a core", len(agents), after.rssMiB, 100*cores)

	start := time.Now()
	cluster.disablePayloadsClusterWide()
	waitForSettings(t, agents, "payload: None")
	t.Logf("payload: None reached all agents after %s", time.Since(start).Round(time.Second))
}

// testCluster is an API server with the CRDs and the configuration that the controller reads. It runs no webhook.
type testCluster struct {
	t              *testing.T
	kubeClient     *kubernetes.Clientset
	servingClient  *servingclientset.Clientset
	sidenoteClient *sidenoteclientset.Clientset
	kubeconfig     string
	rootStore      *settingsroot.Store
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	server := apiserver.Start(t)
	c := &testCluster{
		t:              t,
		kubeClient:     kubernetes.NewForConfigOrDie(server.Config),
		servingClient:  servingclientset.NewForConfigOrDie(server.Config),
		sidenoteClient: sidenoteclientset.NewForConfigOrDie(server.Config),
		kubeconfig:     server.WriteKubeconfig(t, ""),
	}

	for _, namespace := range []string{systemNamespace, "knative-serving", "knative-eventing"} {
		c.createNamespace(namespace)
	}
	server.CreateObjects(t, nil,
		"../../../config/300-*.yaml",
		"../../../config/400-config-*.yaml",
		"../../../config/400-settings-root.yaml",
		filepath.Join(apiserver.ModuleDir(t, "knative.dev/serving"), "config/core/300-resources/service.yaml"),
	)
	t.Setenv(system.NamespaceEnvKey, systemNamespace)
	c.rootStore = settingsroot.NewStore(context.WithValue(t.Context(), kubeclient.Key{}, c.kubeClient), func() {})

	dynamicClient := dynamic.NewForConfigOrDie(server.Config)
	customResources := []schema.GroupVersionResource{
		servingv1.SchemeGroupVersion.WithResource("services"),
		bindingsv1beta1.SchemeGroupVersion.WithResource("loggerbindings"),
		bindingsv1beta1.SchemeGroupVersion.WithResource("clusterloggerbindings"),
	}
	for _, gvr := range customResources {
		apiserver.Eventually(t, "the API server to serve "+gvr.Resource, func() error {
			_, err := dynamicClient.Resource(gvr).List(t.Context(), metav1.ListOptions{})
			return err
		})
	}
	return c
}

// createNamespace creates a namespace that has opted in to sidecar injection.
func (c *testCluster) createNamespace(name string) {
	c.t.Helper()
	namespace := &corev1.Namespace{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{bindings.IncludeLabelKey: "true"}},
	}
	client := c.kubeClient.CoreV1().Namespaces()
	if _, err := client.Create(c.t.Context(), namespace, metav1.CreateOptions{}); err != nil {
		c.t.Fatalf("create namespace %s: %v", name, err)
	}
}

func newLoggerSpec() *v1beta1.LoggerSpec {
	return &v1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{Mode: agentconfig.ModeAll, MetadataAnnotations: []string{"team", "owner"}},
		URL:       apis.HTTP(sinkHost),
	}
}

// createBinding creates a LoggerBinding that selects every Knative Service in the namespace.
func (c *testCluster) createBinding(namespace string) {
	c.t.Helper()
	binding := &bindingsv1beta1.LoggerBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "all"},
		Spec: bindingsv1beta1.LoggerBindingSpec{
			Subject: tracker.Reference{
				APIVersion: servingv1.SchemeGroupVersion.String(),
				Kind:       "Service",
				Selector:   &metav1.LabelSelector{},
			},
			CommonSpec: bindingsv1beta1.CommonSpec{Logger: newLoggerSpec(), Rollout: bindingsv1beta1.RolloutOnNextChange},
		},
	}
	client := c.sidenoteClient.BindingsV1beta1().LoggerBindings(namespace)
	if _, err := client.Create(c.t.Context(), binding, metav1.CreateOptions{}); err != nil {
		c.t.Fatalf("create LoggerBinding in %s: %v", namespace, err)
	}
}

// disablePayloadsClusterWide creates a ClusterLoggerBinding with "payload: None".
func (c *testCluster) disablePayloadsClusterWide() {
	c.t.Helper()
	binding := &bindingsv1beta1.ClusterLoggerBinding{ObjectMeta: metav1.ObjectMeta{Name: "no-payloads"}}
	binding.Spec.Logger = &v1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{Payload: agentconfig.PayloadNone},
		URL:       apis.HTTP(sinkHost),
	}
	client := c.sidenoteClient.BindingsV1beta1().ClusterLoggerBindings()
	if _, err := client.Create(c.t.Context(), binding, metav1.CreateOptions{}); err != nil {
		c.t.Fatalf("create ClusterLoggerBinding: %v", err)
	}
}

func serviceName(index int) string {
	return fmt.Sprintf("model-%03d", index)
}

// createServices creates count ready Knative Services in a namespace.
func (c *testCluster) createServices(namespace string, count int) {
	c.t.Helper()
	userTemplate := new(sidecar.Template)
	if err := yaml.Unmarshal([]byte(userTemplateYAML), userTemplate); err != nil {
		c.t.Fatal(err)
	}

	var group errgroup.Group
	group.SetLimit(maxConcurrentCreates)
	for i := range count {
		group.Go(func() error { return c.createService(namespace, serviceName(i), userTemplate) })
	}
	if err := group.Wait(); err != nil {
		c.t.Fatal(err)
	}
}

// createService creates a ready Knative Service with the agent already injected, as the webhook would have done.
func (c *testCluster) createService(namespace, name string, userTemplate *sidecar.Template) error {
	ctx := c.rootStore.ToContext(c.t.Context())
	loggedService := sidecar.LoggedService{
		Namespace:        namespace,
		Service:          name,
		InferenceService: name,
		Component:        v1beta1.PredictorComponent,
		Logger:           newLoggerSpec(),
	}
	service := &servingv1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Name:   name,
			Labels: map[string]string{"team": namespace},
			Annotations: map[string]string{
				"team":  namespace,
				"owner": "ml-ops",
				// Only the size of this annotation matters.
				corev1.LastAppliedConfigAnnotation: userTemplateYAML + userTemplateYAML,
			},
		},
	}
	agent := loggedService.DesiredAgent(ctx, config.FromContextOrDefaults(ctx))
	service.Spec.Template = *sidecar.Inject(userTemplate, agent)

	client := c.servingClient.ServingV1().Services(namespace)
	if _, err := client.Create(ctx, service, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create Knative Service %s/%s: %w", namespace, name, err)
	}
	return apiserver.MarkServiceReady(ctx, c.servingClient, namespace, name)
}

// startController builds the controller, starts it with the Go runtime limits of its Deployment, and returns its PID.
func (c *testCluster) startController() int {
	c.t.Helper()
	binary := filepath.Join(c.t.TempDir(), "controller")
	if output, err := exec.Command("go", "build", "-o", binary, "../../../cmd/controller").CombinedOutput(); err != nil {
		c.t.Fatalf("build controller: %v: %s", err, output)
	}

	env := []string{
		"KUBECONFIG=" + c.kubeconfig,
		"SYSTEM_NAMESPACE=" + systemNamespace,
		"POD_NAME=controller-0",
		"GOMAXPROCS=1",
		"GOMEMLIMIT=400MiB",
		"GOGC=50",
		"CONFIG_LOGGING_NAME=config-logging",
		"CONFIG_OBSERVABILITY_NAME=config-observability",
		"CONFIG_LEADERELECTION_NAME=config-leader-election",
		"KUBE_API_QPS=1000",
		"KUBE_API_BURST=1000",
	}
	return apiserver.StartProcess(c.t, env, binary).Process.Pid
}

// resourceUsage is a sample of a process's resource usage.
type resourceUsage struct {
	// cpuTime is the total since the process started.
	cpuTime time.Duration
	rssMiB  int
}

func readResourceUsage(t *testing.T, pid int) resourceUsage {
	t.Helper()
	proc, err := procfs.NewProc(pid)
	if err != nil {
		t.Fatal(err)
	}
	stat, err := proc.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return resourceUsage{
		cpuTime: time.Duration(stat.CPUTime() * float64(time.Second)),
		rssMiB:  stat.ResidentMemory() >> 20,
	}
}
