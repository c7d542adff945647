//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package e2e tests what Sidenote promises on a real cluster: that of KUBECONFIG, which has
// Knative Serving and Eventing, and Sidenote itself.
package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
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

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// namespace is that of one test, with all that a user of it does.
type namespace struct {
	*testing.T
	name    string
	objects dynamic.Interface
	kube    kubernetes.Interface
}

// newNamespace makes a namespace whose Knative Services Sidenote may change. It stays if the test fails.
func newNamespace(t *testing.T) *namespace {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	n := &namespace{t, "e2e-" + rand.String(5), dynamic.NewForConfigOrDie(config), kubernetes.NewForConfigOrDie(config)}
	n.kubectl("create", "namespace", n.name)
	n.kubectl("label", "namespace", n.name, "bindings.sidenote.dev/include=true")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the namespace %s stays for a look", n.name)
			return
		}
		n.kubectl("delete", "namespace", n.name, "--wait=false")
	})
	return n
}

// images are those of test/test_images by their names. ko pushes them once.
var images = sync.OnceValues(func() (map[string]string, error) {
	found := make(map[string]string)
	for _, name := range []string{"model", "transformer", "event-display", "crash"} {
		command := exec.Command("ko", "build", "--sbom=none", "-B", "./test/test_images/"+name)
		command.Dir = "../.."
		var log bytes.Buffer
		command.Stderr = &log
		image, err := command.Output()
		if err != nil {
			return nil, fmt.Errorf("ko: %w: %s", err, &log)
		}
		found[name] = strings.TrimSpace(string(image))
	}
	return found, nil
})

// image returns the reference of an image of test/test_images.
func (n *namespace) image(name string) string {
	n.Helper()
	found, err := images()
	if err != nil {
		n.Fatal(err)
	}
	return found[name]
}

// apply applies manifests, in which ko://model is an image of test/test_images.
func (n *namespace) apply(manifests string) {
	n.Helper()
	for _, name := range []string{"model", "transformer", "event-display"} {
		manifests = strings.ReplaceAll(manifests, "ko://"+name, n.image(name))
	}
	if _, err := n.run(manifests, "kubectl", "--namespace="+n.name, "apply", "-f", "-"); err != nil {
		n.Fatal(err)
	}
}

// kubectl runs kubectl in the namespace and returns what it prints.
func (n *namespace) kubectl(arguments ...string) string {
	n.Helper()
	output, err := n.run("", append([]string{"kubectl", "--namespace=" + n.name}, arguments...)...)
	if err != nil {
		n.Fatal(err)
	}
	return output
}

// run runs a command in the checkout's folder.
func (n *namespace) run(input string, arguments ...string) (string, error) {
	command := exec.Command(arguments[0], arguments[1:]...)
	command.Dir, command.Stdin = "../..", strings.NewReader(input)
	var log bytes.Buffer
	command.Stderr = &log
	output, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s%s", strings.Join(arguments, " "), err, output, &log)
	}
	return string(output), err
}

// await waits until a check gives no error.
func (n *namespace) await(what string, check func() error) {
	n.Helper()
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			n.Fatalf("waited in vain for %s: %v", what, err)
		}
	}
}

// awaitReady waits until an object, such as broker/default, is ready.
func (n *namespace) awaitReady(object string) {
	n.Helper()
	n.kubectl("wait", object, "--for=condition=Ready", "--timeout=5m")
}

// object reads an object.
func (n *namespace) object(resource schema.GroupVersionResource, name string) (*unstructured.Unstructured, error) {
	return n.objects.Resource(resource).Namespace(n.name).Get(n.Context(), name, metav1.GetOptions{})
}

// text returns a field of an object, or nothing.
func text(object *unstructured.Unstructured, fields ...string) string {
	value, _, _ := unstructured.NestedString(object.Object, fields...)
	return value
}

// condition returns an error unless an object's condition has this status.
func condition(object *unstructured.Unstructured, kind, status string) error {
	conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
	for _, c := range conditions {
		if c := c.(map[string]any); c["type"] == kind && c["status"] == status {
			return nil
		}
	}
	return fmt.Errorf("%s isn't %s: %v", kind, status, conditions)
}

// addBroker makes the Broker that loggers send to by default.
func (n *namespace) addBroker() {
	n.Helper()
	n.apply("{apiVersion: eventing.knative.dev/v1, kind: Broker, metadata: {name: default}}")
	n.awaitReady("broker/default")
}

// addSubscriber adds a Service that takes events.
func (n *namespace) addSubscriber(name string) {
	n.Helper()
	n.apply(strings.ReplaceAll(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      containers: [{name: event-display, image: "ko://event-display", readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}}]
---
apiVersion: v1
kind: Service
metadata: {name: NAME}
spec: {selector: {app: NAME}, ports: [{port: 80, targetPort: 8080}]}
`, "NAME", name))
	n.kubectl("rollout", "status", "deployment/"+name, "--timeout=4m")
}

// subscribe adds a subscriber behind a Trigger with a filter, such as exact: {team: risk}.
func (n *namespace) subscribe(name, filter string) {
	n.Helper()
	n.addSubscriber(name)
	n.apply(fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: %[1]s}
spec:
  broker: default
  filters: [{%[2]s}]
  subscriber: {ref: {apiVersion: v1, kind: Service, name: %[1]s}}
`, name, filter))
	n.awaitReady("trigger/" + name)
}

// events returns what a subscriber got so far.
func (n *namespace) events(subscriber string) (events []agenttest.Event) {
	n.Helper()
	pods, err := n.kube.CoreV1().Pods(n.name).List(n.Context(), metav1.ListOptions{LabelSelector: "app=" + subscriber})
	if err != nil || len(pods.Items) != 1 {
		n.Fatal("the pods of ", subscriber, pods, err)
	}
	log, err := n.kube.CoreV1().Pods(n.name).GetLogs(pods.Items[0].Name, &corev1.PodLogOptions{}).DoRaw(n.Context())
	if err != nil {
		n.Fatal(err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(log)); decoder.More(); {
		var e agenttest.Event
		if err := decoder.Decode(&e.Event); errors.Is(err, io.ErrUnexpectedEOF) {
			break // It is still being written.
		} else if err != nil {
			n.Fatalf("what %s prints: %v", subscriber, err)
		}
		var short bytes.Buffer
		if json.Compact(&short, e.DataEncoded) == nil { // It is printed with line ends.
			e.DataEncoded = short.Bytes()
		}
		events = append(events, e)
	}
	return events
}

// expect compares attributes of an event.
func (n *namespace) expect(e agenttest.Event, attributes map[string]string) {
	n.Helper()
	for name, want := range attributes {
		if got := e.Attribute(name); got != want {
			n.Errorf("%s of the %s is %q, want %q", name, e.Kind(), got, want)
		}
	}
}

// errNone is what a check says of something that isn't there yet.
var errNone = errors.New("there is none")
