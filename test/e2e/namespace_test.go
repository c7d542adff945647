//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package e2e contains the end-to-end tests. They run against the cluster in KUBECONFIG, which must have Knative
// Serving, Knative Eventing and Sidenote installed.
package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	repoRoot        = "../.."
	systemNamespace = "sidenote-system"
	kserveNamespace = "kserve"

	pollInterval = 500 * time.Millisecond
	pollTimeout  = 4 * time.Minute
)

// testNamespace is a namespace that belongs to one test. Its methods fail that test on error, except those that return
// an error.
type testNamespace struct {
	t             *testing.T
	name          string
	dynamicClient dynamic.Interface
	kubeClient    kubernetes.Interface
}

// newTestNamespace creates a namespace that has opted in to sidecar injection.
func newTestNamespace(t *testing.T) *testNamespace {
	t.Helper()
	ns := reserveNamespace(t)
	ns.kubectl("create", "namespace", ns.name)
	ns.kubectl("label", "namespace", ns.name, "bindings.sidenote.dev/include=true")
	return ns
}

// reserveNamespace names a namespace that the caller creates. It is deleted after the test, unless the test fails.
func reserveNamespace(t *testing.T) *testNamespace {
	t.Helper()
	// Without the variable, kubectl's default context could be a cluster that matters.
	rules := &clientcmd.ClientConfigLoadingRules{Precedence: filepath.SplitList(os.Getenv("KUBECONFIG"))}
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil).ClientConfig()
	if err != nil {
		t.Fatalf("load kubeconfig: %v", err)
	}
	config.QPS = -1 // Disables client-side rate limiting.

	ns := &testNamespace{
		t:             t,
		name:          "e2e-" + rand.String(5),
		dynamicClient: dynamic.NewForConfigOrDie(config),
		kubeClient:    kubernetes.NewForConfigOrDie(config),
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("keeping namespace %s for debugging", ns.name)
			return
		}
		ns.kubectl("delete", "namespace", ns.name, "--wait=false")
	})
	return ns
}

// runCommand runs a program in the repository root and returns its standard output.
func runCommand(stdin, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = repoRoot
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = &stderr

	stdout, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s%s", program, strings.Join(args, " "), err, stdout, &stderr)
	}
	return string(stdout), err
}

// testImageBuilders builds and pushes an image of test/test_images, by directory name, at most once per process.
var testImageBuilders = map[string]func() (ref string, err error){
	"batch":         newImageBuilder("batch"),
	"crash":         newImageBuilder("crash"),
	"dump":          newImageBuilder("dump"),
	"event-display": newImageBuilder("event-display"),
	"model":         newImageBuilder("model"),
	"one-sender":    newImageBuilder("one-sender"),
	"recorder":      newImageBuilder("recorder"),
	"transformer":   newImageBuilder("transformer"),
}

func newImageBuilder(name string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		ref, err := runCommand("", "ko", "build", "--sbom=none", "-B", "./test/test_images/"+name)
		return strings.TrimSpace(ref), err
	})
}

// buildManifests writes the manifests of this checkout as a release has them, once per process, and returns their
// directory.
var buildManifests = sync.OnceValues(func() (string, error) {
	const dir = "bin/e2e/manifests"
	if _, err := runCommand("", "env", "VERSION=devel", "hack/release/manifests.sh", dir); err != nil {
		return "", err
	}
	return filepath.Abs(filepath.Join(repoRoot, dir))
})

// applyManifest applies a file of buildManifests, such as table-server.yaml. It does not wait for the pods.
func (ns *testNamespace) applyManifest(name string) {
	ns.t.Helper()
	dir, err := buildManifests()
	if err != nil {
		ns.t.Fatal(err)
	}
	ns.kubectl("apply", "-f", filepath.Join(dir, name))
}

// imageRef returns the reference of the image that is built from test/test_images/<name>.
func (ns *testNamespace) imageRef(name string) string {
	ns.t.Helper()
	ref, err := testImageBuilders[name]()
	if err != nil {
		ns.t.Fatal(err)
	}
	return ref
}

// apply applies YAML manifests to the namespace, after resolving short image names such as ko://model.
func (ns *testNamespace) apply(manifests string) {
	ns.t.Helper()
	for name := range testImageBuilders {
		if strings.Contains(manifests, "ko://"+name) {
			manifests = strings.ReplaceAll(manifests, "ko://"+name, ns.imageRef(name))
		}
	}
	ns.runKubectl(manifests, "--namespace="+ns.name, "apply", "-f", "-")
}

// kubectl runs kubectl in the test's namespace and returns its standard output.
func (ns *testNamespace) kubectl(args ...string) string {
	ns.t.Helper()
	return ns.kubectlIn(ns.name, args...)
}

// kubectlIn runs kubectl in another namespace and returns its standard output.
func (ns *testNamespace) kubectlIn(namespace string, args ...string) string {
	ns.t.Helper()
	return ns.runKubectl("", append([]string{"--namespace=" + namespace}, args...)...)
}

// runKubectl runs kubectl and returns its standard output. It retries a request that a webhook of Knative or KServe
// did not answer in time: the tests share two cores with the cluster, and such a request has changed nothing. A
// timeout of any other webhook, such as Sidenote's, fails the test.
func (ns *testNamespace) runKubectl(stdin string, args ...string) string {
	ns.t.Helper()
	const maxAttempts = 3
	for attempt := 1; ; attempt++ {
		stdout, err := runCommand(stdin, "kubectl", args...)
		if err == nil {
			return stdout
		}
		if attempt == maxAttempts || !isUpstreamTimeout(err.Error()) {
			ns.t.Fatal(err)
		}
		ns.t.Logf("retrying: %v", err)
	}
}

var upstreamWebhookTimeout = regexp.MustCompile(
	`failed calling webhook "[^"]*(\.knative\.dev|\.kserve-webhook-server\.[^"]+)".*` +
		`(deadline exceeded|Timeout exceeded|handshake timeout)`)

// isUpstreamTimeout reports whether each webhook call that failed is a timeout of Knative or KServe. kubectl reports
// one error for each object of a file.
func isUpstreamTimeout(message string) bool {
	timeouts := len(upstreamWebhookTimeout.FindAllString(message, -1))
	return timeouts > 0 && timeouts == strings.Count(message, "failed calling webhook")
}

func TestOnlyUpstreamTimeoutsAreRetried(t *testing.T) {
	for webhooks, want := range map[string]bool{
		"":                            false,
		"webhook.serving.knative.dev": true,
		"inferenceservice.kserve-webhook-server.defaulter": true,
		"webhook.sidenote.dev":                             false,
		"validation.webhook.serving.kubeflow.org":          false,
		"webhook.serving.knative.dev webhook.sidenote.dev": false,
	} {
		var message strings.Builder
		for _, name := range strings.Fields(webhooks) {
			fmt.Fprintf(&message, "failed calling webhook %q: failed to call webhook: context deadline exceeded\n", name)
		}
		if got := isUpstreamTimeout(message.String()); got != want {
			t.Errorf("timeouts of %q: got a retry %t, want %t", webhooks, got, want)
		}
	}
}

// agentConfigMapValue returns the value of a key in the ConfigMap config-agent.
func (ns *testNamespace) agentConfigMapValue(key string) string {
	ns.t.Helper()
	return ns.kubectlIn(systemNamespace, "get", "configmap", "config-agent", "--output=jsonpath={.data."+key+"}")
}

// waitFor polls check until it returns nil. After pollTimeout it fails the test with the last error.
func (ns *testNamespace) waitFor(description string, check func() error) {
	ns.t.Helper()
	deadline := time.Now().Add(pollTimeout)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			ns.t.Fatalf("timed out waiting for %s: %v", description, err)
		}
		time.Sleep(pollInterval)
	}
}

// waitForReady waits for the Ready condition of an object. The name is in kubectl's format, such as "broker/default".
func (ns *testNamespace) waitForReady(object string) {
	ns.t.Helper()
	// kubectl does not wait for the condition of an object that a controller has yet to create, such as a Revision.
	ns.kubectl("wait", object, "--for=create", "--timeout=5m")
	ns.kubectl("wait", object, "--for=condition=Ready", "--timeout=5m")
}

func (ns *testNamespace) getObject(gvr schema.GroupVersionResource, name string) (*unstructured.Unstructured, error) {
	return ns.dynamicClient.Resource(gvr).Namespace(ns.name).Get(ns.t.Context(), name, metav1.GetOptions{})
}

// nestedString returns the string at a field path, or "" if there is none.
func nestedString(object *unstructured.Unstructured, path ...string) string {
	value, _, _ := unstructured.NestedString(object.Object, path...)
	return value
}

// checkCondition returns an error unless the object has a condition with the given type and status.
func checkCondition(object *unstructured.Unstructured, conditionType, status string) error {
	conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
	for _, item := range conditions {
		condition := item.(map[string]any)
		if condition["type"] == conditionType && condition["status"] == status {
			return nil
		}
	}
	return fmt.Errorf("got conditions %v, want %s=%s", conditions, conditionType, status)
}

// createBroker creates the Broker "default" of samples/quickstart, which is the default sink of a logger.
func (ns *testNamespace) createBroker() {
	ns.t.Helper()
	ns.apply(strings.ReplaceAll(readPage(ns.t, "samples/quickstart/200-broker.yaml"), "sidenote-quickstart", ns.name))
	ns.waitForReady("broker/default")
}

// createAsyncBroker creates the Broker "default" so that it answers before it delivers, as a durable Broker does.
func (ns *testNamespace) createAsyncBroker() {
	ns.t.Helper()
	ns.apply(`
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default, annotations: {messaging.knative.dev/async-handler: "true"}}`)
	ns.waitForReady("broker/default")
}

// createSubscriber creates a Deployment and a Service that log every event they receive. See receivedEvents.
func (ns *testNamespace) createSubscriber(name string) {
	ns.t.Helper()
	ns.createSubscriberFromImage(name, "event-display")
}

// createSubscriberFromImage creates a Deployment and a Service for test/test_images/<image>.
func (ns *testNamespace) createSubscriberFromImage(name, image string) {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      containers:
      - name: %[2]s
        image: "ko://%[2]s"
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec: {selector: {app: %[1]s}, ports: [{port: 80, targetPort: 8080}]}
`, name, image))
	ns.kubectl("rollout", "status", "deployment/"+name, "--timeout=4m")
}

// subscribe creates a subscriber and a Trigger for it. The filter is YAML such as "exact: {team: risk}". An empty
// filter matches every event.
func (ns *testNamespace) subscribe(name, filter string) {
	ns.t.Helper()
	ns.createSubscriber(name)
	ns.apply(fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: %[1]s}
spec:
  broker: default
  filters: [{%[2]s}]
  subscriber: {ref: {apiVersion: v1, kind: Service, name: %[1]s}}
`, name, filter))
	ns.waitForReady("trigger/" + name)
}

// receivedEvents returns the events that a subscriber has received so far.
func (ns *testNamespace) receivedEvents(subscriber string) []agenttest.Event {
	ns.t.Helper()
	var events []agenttest.Event
	decoder := json.NewDecoder(bytes.NewReader(ns.subscriberLog(subscriber)))
	for decoder.More() {
		var event agenttest.Event
		err := decoder.Decode(&event.Event)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break // The last event is still being written.
		}
		if err != nil {
			ns.t.Fatalf("decode log of subscriber %s: %v", subscriber, err)
		}

		// The subscriber pretty-prints JSON data.
		var compactData bytes.Buffer
		if err := json.Compact(&compactData, event.DataEncoded); err == nil {
			event.DataEncoded = compactData.Bytes()
		}
		events = append(events, event)
	}
	return events
}

func (ns *testNamespace) subscriberLog(subscriber string) []byte {
	ns.t.Helper()
	podClient := ns.kubeClient.CoreV1().Pods(ns.name)
	pods, err := podClient.List(ns.t.Context(), metav1.ListOptions{LabelSelector: "app=" + subscriber})
	if err != nil {
		ns.t.Fatalf("list pods of subscriber %s: %v", subscriber, err)
	}
	if len(pods.Items) != 1 {
		ns.t.Fatalf("subscriber %s: got %d pods, want 1: %v", subscriber, len(pods.Items), pods)
	}

	log, err := podClient.GetLogs(pods.Items[0].Name, &corev1.PodLogOptions{}).DoRaw(ns.t.Context())
	if err != nil {
		ns.t.Fatalf("get log of subscriber %s: %v", subscriber, err)
	}
	return log
}

// assertAttributes checks attributes of an event. An empty value in want matches a missing attribute.
func assertAttributes(t *testing.T, event agenttest.Event, want map[string]string) {
	t.Helper()
	for name, wantValue := range want {
		if got := event.Attribute(name); got != wantValue {
			t.Errorf("%s event: got %s=%q, want %q", event.Kind(), name, got, wantValue)
		}
	}
}
