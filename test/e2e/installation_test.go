//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"uuid"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// buildCLI builds the sidenote command, once per process, and returns its path.
var buildCLI = sync.OnceValues(func() (string, error) {
	path, err := filepath.Abs(filepath.Join(repoRoot, "bin", "e2e", "sidenote"))
	if err != nil {
		return "", err
	}
	_, err = runCommand("", "go", "build", "-o", path, "./cmd/sidenote")
	return path, err
})

// checkReport is the outcome of "sidenote check -o json". The types of pkg/cli/check are not used, so that a renamed field
// or step fails the tests.
type checkReport struct {
	Status   string
	Results  []checkResult
	exitCode int
}

type checkResult struct {
	Step    string
	Status  string
	Models  []string
	Subject string
	Message string
	Remedy  string
	Link    string
}

// runCheck runs "sidenote check" for the namespace. A report with failures is not an error.
func (ns *testNamespace) runCheck(args ...string) (*checkReport, error) {
	ns.t.Helper()
	path, err := buildCLI()
	if err != nil {
		ns.t.Fatal(err)
	}

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ns.t.Context(), path, append([]string{"check", "-n", ns.name, "-o", "json"}, args...)...)
	cmd.Stderr = &stderr
	stdout, runErr := cmd.Output()

	report := &checkReport{exitCode: cmd.ProcessState.ExitCode()}
	if err := json.Unmarshal(stdout, report); err != nil {
		return nil, fmt.Errorf("decode the report: %w: %s%s", errors.Join(runErr, err), stdout, &stderr)
	}
	return report, nil
}

// waitForReport runs "sidenote check" until verify accepts its report, and returns that report. The status of an object
// lags behind a change, and an agent polls for its settings every ten seconds.
func (ns *testNamespace) waitForReport(verify func(*checkReport) error, args ...string) *checkReport {
	ns.t.Helper()
	var report *checkReport
	ns.waitFor("the report of sidenote check "+strings.Join(args, " "), func() (err error) {
		if report, err = ns.runCheck(args...); err != nil {
			return err
		}
		if err := verify(report); err != nil {
			return fmt.Errorf("%w:\n%s", err, report)
		}
		return nil
	})
	return report
}

// String returns one line for each result.
func (r *checkReport) String() string {
	var lines []string
	for _, result := range r.Results {
		lines = append(lines, fmt.Sprintf("%-7s %-10s %v %s", result.Status, result.Step, result.Models, result.text()))
	}
	return strings.Join(lines, "\n")
}

func (r checkResult) text() string {
	return strings.TrimSpace(r.Message + "\n" + r.Remedy)
}

// withStatus returns the results that have one of the statuses.
func (r *checkReport) withStatus(statuses ...string) []checkResult {
	return slices.DeleteFunc(slices.Clone(r.Results), func(result checkResult) bool {
		return !slices.Contains(statuses, result.Status)
	})
}

// expectResult returns an error unless a step has a result with the status and all of the words.
func (r *checkReport) expectResult(step, status string, words ...string) error {
	for _, result := range r.withStatus(status) {
		if result.Step == step && containsAll(result.text(), words) {
			return nil
		}
	}
	return fmt.Errorf("want step %s with status %s and the words %q", step, status, words)
}

// expectNoProblem returns an error if the report has a failure or a warning.
func (r *checkReport) expectNoProblem() error {
	isIncomplete := r.exitCode == 2 && r.Status == "skipped"
	if (r.exitCode != 0 && !isIncomplete) || len(r.withStatus("failure", "warning")) > 0 {
		return fmt.Errorf("got exit code %d, want no failure and no warning", r.exitCode)
	}
	return nil
}

// expectHealthy returns an error unless the report follows an event all the way to a subscriber.
func (r *checkReport) expectHealthy() error {
	errs := []error{r.expectNoProblem()}
	for _, result := range r.withStatus("skipped") {
		errs = append(errs, fmt.Errorf("step %s is skipped", result.Step))
	}
	for _, step := range []string{"controller", "webhook", "agent", "sink", "broker", "trigger", "subscriber"} {
		errs = append(errs, r.expectResult(step, "ok"))
	}
	return errors.Join(errs...)
}

// cause is the first failure that a report must have.
type cause struct {
	step string
	// message and remedy hold words that the fields of the same name must contain.
	message, remedy []string
}

// verify returns an error unless the report's first failure is the cause, and no other step fails.
func (c cause) verify(report *checkReport) error {
	failures := report.withStatus("failure")
	if len(failures) == 0 || report.Status != "failure" || report.exitCode != 1 {
		return fmt.Errorf("got status %s and exit code %d, want a failure and 1", report.Status, report.exitCode)
	}

	first := failures[0]
	switch {
	case first.Step != c.step:
		return fmt.Errorf("got the first failure at step %s, want %s", first.Step, c.step)
	case !containsAll(first.Message, c.message):
		return fmt.Errorf("got the message %q, want the words %q", first.Message, c.message)
	case first.Remedy == "" || !containsAll(first.Remedy, c.remedy):
		return fmt.Errorf("got the remedy %q, want one with the words %q", first.Remedy, c.remedy)
	case !strings.HasSuffix(first.Link, ".md#"+c.step):
		return fmt.Errorf("got the link %q, want one to the section %s", first.Link, c.step)
	}
	for _, failure := range failures {
		if failure.Step != c.step {
			return fmt.Errorf("step %s fails too, although it only follows from step %s", failure.Step, c.step)
		}
	}
	return nil
}

func containsAll(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// installation is a namespace in which events flow: the LoggerBinding "payloads" selects the Knative Service "fraud" by
// the label logged=yes, and the Trigger "risk" delivers the events with team=risk to the subscriber "risk".
type installation struct {
	*testNamespace
	model *testModel
}

// minScaleOne keeps a pod running, so that there is always an agent to ask.
const minScaleOne = "autoscaling.knative.dev/min-scale: '1'"

// newInstallation creates an installation in a new namespace.
func newInstallation(t *testing.T) *installation {
	t.Helper()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	ns.subscribe("risk", "exact: {team: risk}")
	ns.apply(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {matchLabels: {logged: "yes"}}}
  logger:
    metadataAnnotations: [team]
    metadata: [{attribute: tenant, header: X-Tenant}]
`)
	// Once the binding is Ready, the webhook has seen it too.
	ns.waitForReady("loggerbinding/payloads")

	model := ns.applyKnativeService(knativeServiceOptions{
		name:                "fraud",
		labels:              `logged: "yes"`,
		annotations:         "team: risk",
		templateAnnotations: minScaleOne,
	})
	model.waitUntilServing()
	return &installation{testNamespace: ns, model: model}
}

// forTest returns a copy that reports its errors to a subtest.
func (in *installation) forTest(t *testing.T) *installation {
	ns, model := *in.testNamespace, *in.model
	ns.t = t
	model.t, model.ns = t, &ns
	return &installation{testNamespace: &ns, model: &model}
}

// waitUntilHealthy waits until events really arrive, and "sidenote check" agrees.
func (in *installation) waitUntilHealthy() {
	in.t.Helper()
	in.model.sendUntilReceived("risk", []string{"request", "response"}, in.model.tryPrediction)
	in.waitForReport((*checkReport).expectHealthy)
}

// fault is one way to break an installation.
type fault struct {
	name string
	// inject breaks the installation, and returns once the fault has taken effect. It registers the repair with
	// t.Cleanup.
	inject func(*installation)
	// args are further arguments of "sidenote check".
	args []string
	want cause
}

// testFaults injects one fault at a time. The installation must be healthy before each fault and after its repair.
func (in *installation) testFaults(faults ...fault) {
	in.t.Helper()
	in.waitUntilHealthy()
	for _, fault := range faults {
		in.t.Run(fault.name, func(t *testing.T) {
			broken := in.forTest(t)
			fault.inject(broken)
			report := broken.waitForReport(fault.want.verify, fault.args...)
			t.Log(report.withStatus("failure")[0].text())
		})
		in.waitUntilHealthy()
	}
}

// patchUntilRepair applies a merge patch to an object, and another one when the test ends.
func (in *installation) patchUntilRepair(object, patch, repair string) {
	in.t.Helper()
	in.t.Cleanup(func() { in.kubectl("patch", object, "--type=merge", "--patch", repair) })
	in.kubectl("patch", object, "--type=merge", "--patch", patch)
}

// stopUntilRepair scales a Deployment to zero until start is called or the test ends. It returns when the pods are
// gone. start does not wait.
func (ns *testNamespace) stopUntilRepair(namespace, name string) (start func()) {
	ns.t.Helper()
	deployment, err := ns.kubeClient.AppsV1().Deployments(namespace).Get(ns.t.Context(), name, metav1.GetOptions{})
	if err != nil {
		ns.t.Fatal(err)
	}
	start = func() {
		ns.kubectlIn(namespace, "scale", "deployment/"+name, fmt.Sprint("--replicas=", *deployment.Spec.Replicas))
	}
	ns.t.Cleanup(func() {
		start()
		ns.kubectlIn(namespace, "rollout", "status", "deployment/"+name, "--timeout=4m")
	})

	ns.kubectlIn(namespace, "scale", "deployment/"+name, "--replicas=0")
	ns.waitForNoPods(namespace, metav1.FormatLabelSelector(deployment.Spec.Selector))
	return start
}

// waitForNoPods waits until the selected pods are gone. It shortens their grace period, because a webhook and a model
// keep serving for half a minute or more.
func (ns *testNamespace) waitForNoPods(namespace, selector string) {
	ns.t.Helper()
	podClient := ns.kubeClient.CoreV1().Pods(namespace)
	ns.waitFor("the pods with "+selector+" to end", func() error {
		pods, err := podClient.List(ns.t.Context(), metav1.ListOptions{LabelSelector: selector})
		if err != nil || len(pods.Items) == 0 {
			return err
		}
		for _, pod := range pods.Items {
			if pod.DeletionTimestamp != nil {
				// A controller needs a moment to release its lease.
				ns.kubectlIn(namespace, "delete", "pod", pod.Name,
					"--grace-period=3", "--wait=false", "--ignore-not-found")
			}
		}
		return fmt.Errorf("pod %s remains", pods.Items[0].Name)
	})
}

// tryPrediction sends one prediction, which may fail while pods are replaced, and returns its request ID.
func (m *testModel) tryPrediction() string {
	requestID := uuid.New().String()
	if err := m.sendPrediction(requestID); err != nil {
		m.t.Logf("ignoring a failed prediction: %v", err)
	}
	return requestID
}

// waitForAgent sends predictions until the status of the model's agent satisfies a condition.
func (m *testModel) waitForAgent(description string, isMet func(admin.Status) bool) {
	m.t.Helper()
	m.ns.waitFor("the agent to report "+description, func() error {
		m.tryPrediction()
		status, err := m.agentStatus()
		if err == nil && !isMet(status) {
			return fmt.Errorf("got status %+v", status)
		}
		return err
	})
}

// agentStatus reads the status of the sidecar in the model's only pod.
func (m *testModel) agentStatus() (admin.Status, error) {
	var status admin.Status
	request := m.ns.kubeClient.CoreV1().Pods(m.ns.name).ProxyGet("http", m.podName(), "9082", "/status", nil)
	body, err := request.DoRaw(m.t.Context())
	if err != nil {
		return status, fmt.Errorf("read the agent's status: %w", err)
	}
	err = json.Unmarshal(body, &status)
	return status, err
}

// waitForQueueProxy waits until the model has one pod that is not terminating, and its queue-proxy runs an image.
func (m *testModel) waitForQueueProxy(image string) {
	m.t.Helper()
	m.ns.waitFor("queue-proxy to run "+image, func() error {
		options := metav1.ListOptions{LabelSelector: m.serviceSelector()}
		pods, err := m.ns.kubeClient.CoreV1().Pods(m.ns.name).List(m.t.Context(), options)
		if err != nil {
			return err
		}

		var images []string
		for _, pod := range pods.Items {
			i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == "queue-proxy" })
			if pod.DeletionTimestamp == nil && i >= 0 {
				images = append(images, pod.Spec.Containers[i].Image)
			}
		}
		if !slices.Equal(images, []string{image}) {
			return fmt.Errorf("got pods with the images %v", images)
		}
		return nil
	})
}
