//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

const (
	// oldestServedRelease is the first whose sidecars have a key, and the last without rollout: Always.
	oldestServedRelease = "15bcf52580b819cd21ff5f5188b587b999999b7e"
	// keylessRelease is the one before it.
	keylessRelease = "07a63289502a210d8099b695234c209c95dacb49"
)

// buildEarlierAgent pushes the sidecar image of a commit, and returns its reference.
func buildEarlierAgent(t *testing.T, commit string) string {
	t.Helper()
	ref, err := runCommand("", "bash", "-o", "pipefail", "-c",
		`git archive "$1" | tar -x -C "$2" && cd "$2" && ko build --sbom=none -B --tags="$1" ./cmd/agent`,
		"-", commit, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(ref)
}

// outdatedServices returns the gauge sidenote_outdated_services of one replica of the controller.
func (ns *testNamespace) outdatedServices() (count int, err error) {
	pod := ns.kubectlIn(systemNamespace, "get", "pods", "--selector=app.kubernetes.io/component=controller",
		"--output=jsonpath={.items[0].metadata.name}")
	metrics, err := ns.kubeClient.CoreV1().Pods(systemNamespace).ProxyGet("http", pod, "9090", "/metrics", nil).
		DoRaw(ns.t.Context())
	if err != nil {
		return 0, err
	}
	match := regexp.MustCompile(`(?m)^sidenote_outdated_services\S* (\d+)$`).FindSubmatch(metrics)
	if match == nil {
		return 0, fmt.Errorf("%s does not report sidenote_outdated_services", pod)
	}
	_, err = fmt.Sscan(string(match[1]), &count)
	return count, err
}

// TestAlwaysReplacesEarlierSidecars upgrades the sidecars of an earlier release under traffic, with the guide's
// commands. It changes cluster-wide configuration, so it must not run in parallel.
func TestAlwaysReplacesEarlierSidecars(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("rollout: Now")

	earlierImage, currentImage := buildEarlierAgent(t, oldestServedRelease), ns.agentConfigMapValue("image")
	// setImage returns once the webhook injects the image.
	setImage := func(image string) {
		ns.kubectlIn(systemNamespace, "patch", "configmap", "config-agent", `--patch={"data": {"image": "`+image+`"}}`)
		ns.waitFor("the webhook to inject "+image, func() error {
			return expectText(ns.runKubectl(`{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: probe},
  spec: {template: {spec: {containers: [{image: example.com/probe}]}}}}`,
				"--namespace="+ns.name, "create", "--dry-run=server", "--output=yaml", "-f", "-"), image)
		})
	}
	t.Cleanup(func() {
		ns.kubectlIn(systemNamespace, "patch", "configmap", "config-agent", `--patch={"data": {"image": "`+currentImage+`"}}`)
	})
	setImage(earlierImage)

	var models []*testModel
	for _, name := range []string{"fraud", "churn"} {
		models = append(models, ns.applyKnativeService(knativeServiceOptions{
			name: name, annotations: "team: risk", templateAnnotations: minScaleOne,
		}))
	}
	digests := func(revision string) []string {
		return strings.Fields(ns.kubectl("get", "revision/"+revision,
			"--output=jsonpath={.status.containerStatuses[*].imageDigest}"))
	}
	var stops []func() []string
	for _, model := range models {
		model.waitUntilServing()
		model.predictUntilReceived("all")
		// The load lasts for minutes, and all its events must fit into the subscriber's log, which is rotated at 10 MiB.
		stop := model.startLoad(1, 500*time.Millisecond)
		defer stop()
		stops = append(stops, stop)
	}

	// The upgrade alone replaces nothing. Other tests' services may still exist, and may be outdated too.
	setImage(currentImage)
	ns.kubectl("wait", payloadsBinding, "--for=condition=AgentCurrent=false", "--timeout=4m")
	var outdated int
	ns.waitFor("the gauge to count the services", func() (err error) {
		if outdated, err = ns.outdatedServices(); err == nil && outdated < len(models) {
			return fmt.Errorf("got %d outdated services", outdated)
		}
		return err
	})

	// The earlier sidecars follow their settings, even beside a field that they do not know.
	ns.kubectl("patch", payloadsBinding, "--type=merge", "--patch",
		"spec: {logger: {metadata: [{attribute: site, value: berlin}], redact: {fields: [salary]}, delivery: {maxInFlight: 8}}}")
	for _, model := range models {
		request := strings.Replace(predictRequest, "{", `{"salary":98765,`, 1)
		send := func() string {
			requestID := rand.Text()
			if err := model.sendBody(requestID, request); err != nil {
				t.Error(err)
			}
			return requestID
		}
		ns.waitFor("a redacted event of "+model.name+" with the new attribute", func() error {
			event := model.sendUntilReceived("all", []string{"request", "response"}, send)["request"]
			data := string(event.Data())
			if event.Attribute("site") != "berlin" || !strings.Contains(data, "instances") || strings.Contains(data, "98765") {
				return fmt.Errorf("got event %v", event)
			}
			return nil
		})
		model.assertRevisionCount(1)
	}
	ns.waitForReady(payloadsBinding)

	commands := strings.ReplaceAll(findBlock(t, "docs/guides/bind-services.md", "Always"), "team-a", ns.name)
	if _, err := runCommand("", "bash", "-e", "-c", commands); err != nil {
		t.Fatal(err)
	}
	ns.waitFor("the gauge to fall", func() error {
		count, err := ns.outdatedServices()
		if err == nil && count > outdated-len(models) {
			return fmt.Errorf("got %d outdated services, and %d before", count, outdated)
		}
		return err
	})

	for i, model := range models {
		// The load goes on until the old pod has ended.
		ns.kubectl("wait", "pods", "--selector=serving.knative.dev/revision="+model.name+"-00001", "--for=delete", "--timeout=4m")
		assertAttributes(t, model.predictUntilReceived("all")["response"],
			map[string]string{"revision": model.name + "-00002", "team": "risk"})
		requestIDs := stops[i]()
		ns.waitForExchanges("all", requestIDs)
		t.Logf("%s: all %d requests were answered and logged", model.name, len(requestIDs))

		model.assertRevisionCount(2)
		before, after := digests(model.name+"-00001"), digests(model.name+"-00002")
		if len(before) != 2 || len(after) != 2 || after[0] != before[0] || after[1] == before[1] {
			t.Errorf("%s: got the images %q after %q, want the same model and another sidecar", model.name, after, before)
		}
	}
}

// deployWithoutKey deploys a model as the control plane of keylessRelease would have left it: with that release's
// image, and a settings URL without a key. The namespace must have a binding that selects the model.
func (ns *testNamespace) deployWithoutKey(name string) *testModel {
	ns.t.Helper()
	manifest := fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: %s, annotations: {team: risk}}
spec: {template: {metadata: {annotations: {%s}}, spec: {containers: [{image: %q}]}}}
`, name, minScaleOne, ns.imageRef("model"))
	create := func(manifest string, args ...string) string {
		return ns.runKubectl(manifest, append([]string{"--namespace=" + ns.name, "create", "-f", "-"}, args...)...)
	}
	currentImage, keylessImage := ns.agentConfigMapValue("image"), buildEarlierAgent(ns.t, keylessRelease)
	// waitForInjection returns the result of a dry run, once that has the sidecar or lacks it.
	waitForInjection := func(want bool) (result string) {
		ns.waitFor(fmt.Sprint("the webhook's injection to be ", want), func() error {
			if result = create(manifest, "--dry-run=server", "--output=json"); strings.Contains(result, currentImage) != want {
				return fmt.Errorf("got %s", result)
			}
			return nil
		})
		return result
	}

	injected := strings.ReplaceAll(waitForInjection(true), currentImage, keylessImage)
	keyless := regexp.MustCompile(`//sidecar:[0-9a-f]+@`).ReplaceAllString(injected, "//")
	if keyless == injected {
		ns.t.Fatalf("found no key in %s", injected)
	}

	// The webhook would replace the sidecar, so it must not see this creation.
	const path = "/webhooks/0/matchConditions/0"
	patchWebhook := func(patch string) {
		ns.kubectl("patch", "mutatingwebhookconfiguration/webhook.sidenote.dev", "--type=json", "--patch", patch)
	}
	patchWebhook(fmt.Sprintf(`[{"op": "add", "path": %q, "value": {"name": %[2]q, "expression": "object.metadata.namespace != '%[2]s'"}}]`,
		path, ns.name))
	restoreWebhook := sync.OnceFunc(func() { patchWebhook(fmt.Sprintf(`[{"op": "remove", "path": %q}]`, path)) })
	defer restoreWebhook()
	waitForInjection(false)
	create(keyless)
	restoreWebhook()

	model := &testModel{t: ns.t, ns: ns, gvr: knativeServiceGVR, name: name, serviceName: name}
	model.waitUntilServing()
	return model
}

// TestSidecarWithoutAKey verifies that a sidecar which the controller no longer serves still serves its model, logs
// nothing, is named by the status and by check, and is replaced by rollout: Always alone. It changes the webhook's
// configuration, so it must not run in parallel.
func TestSidecarWithoutAKey(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("rollout: Now")
	ns.waitForReady(payloadsBinding)
	model := ns.deployWithoutKey("fraud")

	ns.waitFor("the status to name the Revision", func() error {
		got := ns.kubectl("get", payloadsBinding, `--output=jsonpath={.status.conditions[?(@.type=="Ready")]}`)
		return errors.Join(expectText(got, `"status":"False"`), expectText(got, "fraud-00001"), expectText(got, "log nothing"))
	})
	report := ns.waitForReport(func(r *checkReport) error {
		return r.expectResult("agent", "failure", "fraud-00001", "too old", "rollout: Always")
	})
	if report.exitCode != 1 {
		t.Errorf("got the exit code %d, want 1", report.exitCode)
	}

	// The arguments have the sink and allow bodies, so only the controller's answer turns logging off.
	model.waitForAgent("that logging is off", func(status admin.Status) bool {
		return status.Settings.Source == admin.SourceDynamic && status.Settings.Off
	})
	var unlogged []string
	for range 10 {
		unlogged = append(unlogged, model.predict())
	}
	model.assertRevisionCount(1)

	commands := strings.ReplaceAll(findBlock(t, "docs/guides/bind-services.md", "Always"), "team-a", ns.name)
	if _, err := runCommand("", "bash", "-e", "-c", commands); err != nil {
		t.Fatal(err)
	}
	ns.waitForReady(payloadsBinding)
	ns.kubectl("wait", "pods", "--selector=serving.knative.dev/revision=fraud-00001", "--for=delete", "--timeout=4m")
	assertAttributes(t, model.predictUntilReceived("all")["response"],
		map[string]string{"revision": "fraud-00002", "team": "risk"})
	model.assertRevisionCount(2)

	// The old pod has ended, so all that it has sent has arrived.
	received := string(ns.subscriberLog("all"))
	for _, requestID := range unlogged {
		if strings.Contains(received, requestID) {
			t.Errorf("request %s was logged by a sidecar without a key", requestID)
		}
	}
}
