//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The tests in this file run the same model with and without the sidecar, treat both alike, and compare what they
// observe. The twins that need no cluster are in pkg/reconciler.

const (
	alwaysOn    = "autoscaling.knative.dev/min-scale: '1', autoscaling.knative.dev/max-scale: '1'"
	scaleToZero = "autoscaling.knative.dev/window: 6s, autoscaling.knative.dev/scale-to-zero-pod-retention-period: 0s"
)

// twinRow is one comparison.
type twinRow struct {
	name string
	// annotations and container are lists of "key: value" pairs in YAML flow style. The first defaults to alwaysOn.
	annotations, container string
	// observe acts on a model that serves, and describes what happened.
	observe func(*twinModel) string
	// want is the observation without the sidecar. It keeps a row from passing because both twins are broken.
	want string
	// difference is the heading in docs/reference/pod.md that explains why the logged twins' observation is another.
	difference string
}

// TestTwinRestart restarts a model that has Knative's default probe, and that needs 60 s to listen.
// It must not run in parallel. While many pods start, the kubelet reports readiness so late that the plain twin fails.
func TestTwinRestart(t *testing.T) {
	runTwins(t, twinRow{
		name:      "restart",
		container: "env: [{name: MODEL_LISTEN_DELAY, value: 60s}]",
		observe:   observeRestart,
		want:      "turned unready: true, failures in the last 15 s: 0",
	})
}

// TestTwinLifecycle must not run in parallel, for the same reason as TestTwinRestart.
func TestTwinLifecycle(t *testing.T) {
	runTwins(t, twinRow{
		name:      "readiness",
		container: "readinessProbe: {httpGet: {path: /v2/health/ready, port: 8080}, periodSeconds: 2}",
		observe:   observeRedReadiness,
		want:      "restarts: 0, failures: 0",
	}, twinRow{
		name:    "rollout",
		observe: observeRollout,
		want:    "failures: 0, Revisions: 2",
	}, twinRow{
		name:        "scale from zero",
		annotations: scaleToZero,
		container:   "env: [{name: MODEL_LISTEN_DELAY, value: 5s}]",
		observe:     observeScaleFromZero,
		want:        "failures: 0",
	}, twinRow{
		name:    "metrics",
		observe: observeUserPort,
		want:    "model_up 1\n",
	}, twinRow{
		name:      "loopback",
		container: "env: [{name: MODEL_HOST, value: 127.0.0.1}]",
		observe:   observeUserPort,
		want:      "unreachable",
	}, twinRow{
		name:       "kubectl logs",
		observe:    observeDefaultLog,
		want:       "the model's log: true",
		difference: "kubectl logs and exec",
	})
}

// TestTwinProbes follows the installation's step for multi-container-probing. That step restarts all Knative pods, so
// the test must not run in parallel.
func TestTwinProbes(t *testing.T) {
	ns := newTestNamespace(t)
	ns.preserveConfig(servingNamespace, "config-features", "multi-container-probing")
	step := regexp.MustCompile(`(?m)^kubectl .*multi-container-probing.*$`)
	if _, err := runCommand(step.FindString(readPage(t, knativePage)), "bash"); err != nil {
		t.Fatal(err)
	}

	runTwins(t, twinRow{
		name:      "liveness",
		container: "livenessProbe: {httpGet: {path: /v2/health/live, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}",
		observe:   observeFailedLiveness,
		want:      "restarted: [model]",
	}, twinRow{
		name:        "exec probe from zero",
		annotations: scaleToZero,
		container: "env: [{name: MODEL_LOAD_DELAY, value: 10s}], " +
			"readinessProbe: {exec: {command: [/ko-app/model, ready]}, periodSeconds: 1, timeoutSeconds: 5}",
		observe: observeScaleFromZero,
		want:    "failures: 0",
	})
}

// runTwins runs the rows one after the other. In each, the three twins run at the same time.
func runTwins(t *testing.T, rows ...twinRow) {
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			if row.difference != "" && !strings.Contains(readPage(t, "docs/reference/pod.md"), "## "+row.difference+"\n") {
				t.Errorf("docs/reference/pod.md has no heading %q", row.difference)
			}
			ns := newTestNamespace(t)
			ns.createSubscriber("all")
			ns.apply(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: bound}
  logger: {url: "http://all.` + ns.name + `"}`)
			ns.waitFor("the binding's sink", func() error {
				binding, err := ns.getObject(loggerBindingGVR, "payloads")
				if err != nil {
					return err
				}
				return checkCondition(binding, "SinkResolved", "True")
			})

			var twins sync.WaitGroup
			for _, name := range []string{"plain", "bound", "inferenceservice"} {
				twins.Go(func() { t.Run(name, func(t *testing.T) { runTwin(t, *ns, name, row) }) })
			}
			twins.Wait()
		})
	}
}

func runTwin(t *testing.T, ns testNamespace, name string, row twinRow) {
	ns.t = t
	model := &twinModel{row: row}
	model.deploy(&ns, name, "")
	isLogged := name != "plain"
	if isLogged {
		model.predictUntilReceived("all")
	}

	got := row.observe(model)

	wantEqual := !isLogged || row.difference == ""
	if isEqual := got == row.want; isEqual != wantEqual {
		t.Errorf("got %q; want it to equal %q: %t", got, row.want, wantEqual)
	}
}

// twinModel is one of the twins of a row.
type twinModel struct {
	*testModel
	row twinRow
}

// deploy creates or updates the twin, and waits until it serves. extraFields are further fields of its container.
func (m *twinModel) deploy(ns *testNamespace, name, extraFields string) {
	ns.t.Helper()
	annotations := m.row.annotations
	if annotations == "" {
		annotations = alwaysOn
	}
	container := "name: model, " + withTrailingComma(m.row.container) + extraFields

	if name == "inferenceservice" {
		m.testModel = ns.deployInferenceService(inferenceServiceOptions{
			name:        name,
			annotations: annotations,
			predictor:   "logger: {url: 'http://all." + ns.name + "'}",
			container:   container,
		})
		return
	}
	m.testModel = ns.applyKnativeService(knativeServiceOptions{
		name:                name,
		templateAnnotations: annotations,
		container:           container,
	})
	m.waitUntilServing()
}

func (m *twinModel) pods() []corev1.Pod {
	m.t.Helper()
	options := metav1.ListOptions{LabelSelector: m.serviceSelector()}
	pods, err := m.ns.kubeClient.CoreV1().Pods(m.ns.name).List(m.t.Context(), options)
	if err != nil {
		m.t.Fatalf("list pods: %v", err)
	}
	return pods.Items
}

func (m *twinModel) isReady() bool {
	return slices.ContainsFunc(m.pods()[0].Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// restarted returns the names of the pod's containers that have restarted.
func (m *twinModel) restarted() []string {
	var names []string
	for _, status := range m.pods()[0].Status.ContainerStatuses {
		if status.RestartCount > 0 {
			names = append(names, status.Name)
		}
	}
	return names
}

func (m *twinModel) waitUntil(description string, condition func() bool) {
	m.t.Helper()
	m.ns.waitFor(description, func() error {
		if !condition() {
			return fmt.Errorf("got pods %+v", m.pods())
		}
		return nil
	})
}

// injectFault requests a fault of test/test_images/model.
func (m *twinModel) injectFault(fault string) {
	m.t.Helper()
	response, err := ingressClient.Post(m.url()+"/fault/"+fault, "", nil)
	if err != nil {
		m.t.Fatalf("request fault %s: %v", fault, err)
	}
	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()
}

// failuresDuring sends a prediction each second while action runs, without waiting for the previous one. It returns
// when each failure was seen.
func (m *twinModel) failuresDuring(action func()) []time.Time {
	var mu sync.Mutex
	var failures []time.Time
	var requests sync.WaitGroup
	model := m.testModel // The action may deploy the model again.
	predict := func() {
		if err := model.sendPrediction(uuid.New().String()); err != nil {
			mu.Lock()
			defer mu.Unlock()
			failures = append(failures, time.Now())
		}
	}

	stop := make(chan struct{})
	requests.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
				requests.Go(predict)
			}
		}
	})
	func() {
		defer requests.Wait()
		defer close(stop)
		action()
	}()
	return failures
}

func observeRestart(m *twinModel) string {
	var back time.Time
	unreadyWhileRunning := false
	failures := m.failuresDuring(func() {
		m.injectFault("exit")
		m.waitUntil("the restart", func() bool { return len(m.restarted()) > 0 })
		m.waitUntil("the model to listen again", func() bool {
			// The kubelet also marks a pod as unready for the moment in which a container is down.
			isUnready := func(s corev1.ContainerStatus) bool { return s.Name == "queue-proxy" && !s.Ready }
			if slices.ContainsFunc(m.pods()[0].Status.ContainerStatuses, isUnready) {
				unreadyWhileRunning = true
			}
			return strings.Contains(m.ns.kubectl("logs", m.podName(), "--container=model"), "listening")
		})
		back = time.Now()
	})

	total := len(failures)
	failures = slices.DeleteFunc(failures, func(at time.Time) bool { return back.Sub(at) > 15*time.Second })
	m.t.Logf("%d requests failed", total)
	return fmt.Sprintf("turned unready: %t, failures in the last 15 s: %d", unreadyWhileRunning, len(failures))
}

func observeRedReadiness(m *twinModel) string {
	failures := m.failuresDuring(func() {
		m.injectFault("unready")
		m.waitUntil("the pod to turn unready", func() bool { return !m.isReady() })
		m.waitUntil("the pod to turn ready", m.isReady)
	})
	return fmt.Sprintf("restarts: %d, failures: %d", len(m.restarted()), len(failures))
}

func observeFailedLiveness(m *twinModel) string {
	m.injectFault("dead")
	m.waitUntil("a restart", func() bool { return len(m.restarted()) > 0 })
	m.waitUntilServing()
	return fmt.Sprintf("restarted: %v", m.restarted())
}

func observeRollout(m *twinModel) string {
	oldPod := m.podName()
	failures := m.failuresDuring(func() {
		m.deploy(m.ns, m.name, "env: [{name: VERSION, value: '2'}]")
		m.waitUntil("the old pod to end", func() bool {
			return !slices.ContainsFunc(m.pods(), func(pod corev1.Pod) bool { return pod.Name == oldPod })
		})
	})
	revisions := m.ns.kubectl("get", "revisions", "--selector="+m.serviceSelector(), "--output=name")
	return fmt.Sprintf("failures: %d, Revisions: %d", len(failures), len(strings.Fields(revisions)))
}

func observeScaleFromZero(m *twinModel) string {
	m.waitUntil("no pod", func() bool { return len(m.pods()) == 0 })
	failures := m.failuresDuring(func() {
		m.waitUntil("a ready pod", func() bool { return len(m.pods()) > 0 && m.isReady() })
	})
	return fmt.Sprintf("failures: %d", len(failures))
}

// observeUserPort requests /metrics at the pod's IP address and the port named user-port, as a PodMonitor does.
func observeUserPort(m *twinModel) string {
	pod := m.pods()[0]
	var port int32
	for _, container := range pod.Spec.Containers {
		if len(container.Ports) > 0 && container.Ports[0].Name == "user-port" {
			port = container.Ports[0].ContainerPort
		}
	}

	if port == 0 {
		m.t.Fatalf("pod %s has no port named user-port", pod.Name)
	}
	var status int
	body, _ := m.ns.kubeClient.CoreV1().RESTClient().Get().
		AbsPath(fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:%d/proxy/metrics", pod.Namespace, pod.Name, port)).
		Do(m.t.Context()).StatusCode(&status).Raw()
	if status != http.StatusOK {
		return "unreachable"
	}
	return string(body)
}

func observeDefaultLog(m *twinModel) string {
	return fmt.Sprintf("the model's log: %t", strings.Contains(m.ns.kubectl("logs", m.podName()), `"loaded"`))
}
