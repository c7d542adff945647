//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const deployToolsPage = "docs/guides/deploy-tools.md"

// findBlock returns the block of a page that contains a word. The block must be outside a list.
func findBlock(t *testing.T, path, word string) string {
	t.Helper()
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(readPage(t, path), -1) {
		if strings.Contains(block[1], word) {
			return block[1]
		}
	}
	t.Fatalf("%s has no command with %q", path, word)
	return ""
}

// TestRestore follows the guide's steps. A namespace with another name stands in for the new cluster. The test is not
// parallel, because the backup holds the ClusterLoggerBindings of all tests.
func TestRestore(t *testing.T) {
	const binding = `
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: %s}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, %s}
  logger: {%s}
`
	old := newTestNamespace(t)
	old.createBroker()
	old.subscribe("all", "")
	old.apply(fmt.Sprintf(binding, "patients", "name: triage", "payload: None, metadataAnnotations: [team]"))
	old.apply(fmt.Sprintf(binding, "all", "selector: {}", ""))

	// Both models are rolled back, but only the rollback of the InferenceService is ended.
	version := func(name string) string { return "env: [{name: VERSION, value: " + name + "}]" }
	for _, name := range []string{"good", "rejected"} {
		options := knativeServiceOptions{name: "triage", annotations: "team: care", container: version(name)}
		old.applyKnativeService(options).waitUntilServing()
	}
	old.kubectl("patch", "ksvc/triage", "--type=merge",
		"--patch=spec: {traffic: [{revisionName: triage-00001, percent: 100}]}")
	const pinned = "logger: {}, canaryTrafficPercent: 0"
	for _, options := range []inferenceServiceOptions{
		{name: "own", predictor: "logger: {}", container: version("good")},
		{name: "own", predictor: pinned, container: version("rejected")},
		{name: "own", predictor: pinned, container: version("good")},
		{name: "own", predictor: "logger: {}, canaryTrafficPercent: 100", container: version("good")},
	} {
		old.deployInferenceService(options)
	}

	steps := parseSection(t, deployToolsPage, "Restore a cluster")
	if len(steps) != 5 {
		t.Fatalf("got %d steps, want 5", len(steps))
	}
	backup := newCheckoutShell(t)
	backup.mustRun(strings.ReplaceAll(steps[0].commands, "team-a", old.name))

	// The backup lists the bindings last, by name.
	for name, order := range map[string]string{"all first": ".", "patients first": ".[:-2] + [.[-1], .[-2]]"} {
		t.Run(name, func(t *testing.T) {
			ns := reserveNamespace(t)
			shell := newCheckoutShell(t)
			shell.mustRun(fmt.Sprintf(`cp %[1]s/cluster.json .
				jq --slurp '%[2]s | .[]' %[1]s/bindings.json | sed s/%[3]s/%[4]s/g >bindings.json
				sed s/%[3]s/%[4]s/g %[1]s/models.json >models.json`, backup.dir, order, old.name, ns.name))
			command := func(step int) string { return strings.ReplaceAll(steps[step-1].commands, "team-a", ns.name) }
			shell.mustRun(command(2))
			shell.mustRun(command(3))
			ns.createSubscriber("all")
			shell.mustRun(command(4))

			triage := &testModel{t: t, ns: ns, gvr: knativeServiceGVR, name: "triage", serviceName: "triage"}
			triage.waitUntilServing()
			for kind, event := range triage.predictUntilReceived("all") {
				if len(event.Data()) > 0 || event.Attribute("omitted") != "policy" || event.Attribute("team") != "care" {
					t.Errorf("got the %s event %v, want the team of the binding patients, and no body", kind, event)
				}
			}
			ns.waitFor("the last step", func() error {
				_, err := shell.execute(command(5))
				return err
			})

			got := ns.kubectl("get", "revisions", `--output=jsonpath={.items[*].spec.containers[*].env[?(@.name=="VERSION")].value}`)
			if got != "good rejected" {
				t.Errorf("got the versions %q of own and triage, want what the guide predicts: good and rejected", got)
			}
		})
	}
}

// TestPolicyRequiresCPULimits denies each container without a CPU limit, in updates of Knative Services and in
// Deployments. The test is not parallel, because the guide's remedy changes config-agent.
func TestPolicyRequiresCPULimits(t *testing.T) {
	const (
		denial   = "each container needs a CPU limit"
		cpuLimit = "resources: {limits: {cpu: '1'}}"
	)
	ns := newTestNamespace(t)
	ns.createBroker()
	running := ns.applyKnativeService(knativeServiceOptions{name: "running", container: cpuLimit})
	running.waitUntilServing()

	t.Cleanup(func() { ns.kubectl("delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", ns.name) })
	ns.apply(fmt.Sprintf(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: %[1]s}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
    resourceRules:
    - {apiGroups: [serving.knative.dev], apiVersions: [v1], operations: [UPDATE], resources: [services]}
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}
  validations:
  - expression: >-
      object.spec.template.spec.containers.all(c, c.?name.orValue('') == 'queue-proxy' || c.?resources.?limits.?cpu.hasValue())
    message: %[2]s
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: %[1]s}
spec: {policyName: %[1]s, validationActions: [Deny]}
`, ns.name, denial))
	ns.waitFor("the policy", func() error {
		_, err := runCommand("", "kubectl", "--namespace="+ns.name, "create", "deployment", "a", "--image=a", "--dry-run=server")
		if !strings.Contains(fmt.Sprint(err), denial) {
			return errors.Join(errors.New("the Deployment was not denied"), err)
		}
		return nil
	})

	ns.applyLoggerBinding("rollout: Now")
	ns.waitForReport(func(report *checkReport) error { return report.expectResult("agent", "failure", denial) })
	status := ns.kubectl("get", "loggerbinding/payloads", "--output=jsonpath={.status}")
	if !strings.Contains(status, denial) || strings.Contains(status, "queued") {
		t.Errorf("got the status %s, want the refusal and nothing queued", status)
	}
	running.assertRevisionCount(1)

	ns.applyKnativeService(knativeServiceOptions{name: "new", container: cpuLimit})
	ns.waitFor("the Revision to name the policy", func() error {
		description, err := runCommand("", "kubectl", "--namespace="+ns.name, "describe", "revision", "new-00001")
		if !strings.Contains(description, denial) {
			return errors.Join(fmt.Errorf("got %s", description), err)
		}
		return nil
	})

	ns.preserveConfig(systemNamespace, "config-agent", "cpu-limit")
	newCheckoutShell(t).mustRun(findBlock(t, deployToolsPage, "cpu-limit"))
	ns.waitForReport(func(report *checkReport) error { return report.expectResult("agent", "ok") }, "running")
	running.assertRevisionCount(2)
}

// TestResizeInPlace runs the command of the sizing guide.
func TestResizeInPlace(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	model := ns.deployInferenceService(inferenceServiceOptions{name: "resized", predictor: "minReplicas: 1, logger: {}"})
	pod := model.podName()

	command := findBlock(t, "docs/guides/sizing.md", "resize")
	newCheckoutShell(t).mustRun(strings.NewReplacer("team-a", ns.name, "POD", pod).Replace(command))

	ns.waitFor("a buffer of 256 MiB", func() error {
		status := ns.kubectl("get", "--raw", fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:9082/proxy/status", ns.name, pod))
		if !regexp.MustCompile(`"memoryLimit": ?268435456\b`).MatchString(status) {
			return fmt.Errorf("got the status %s", status)
		}
		return nil
	})
	if restarts := ns.kubectl("get", "pod", pod, "--output=jsonpath={..restartCount}"); strings.Trim(restarts, "0 ") != "" {
		t.Errorf("got the restart counts %s, want none", restarts)
	}
	model.assertRevisionCount(1)
}
