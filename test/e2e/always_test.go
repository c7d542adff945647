//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// earlierRelease is the last commit without rollout: Always.
const earlierRelease = "15bcf52580b819cd21ff5f5188b587b999999b7e"

// buildEarlierAgent pushes the sidecar image of earlierRelease, and returns its reference.
func buildEarlierAgent(t *testing.T) string {
	t.Helper()
	ref, err := runCommand("", "bash", "-o", "pipefail", "-c",
		`git archive "$1" | tar -x -C "$2" && cd "$2" && ko build --sbom=none -B --tags="$1" ./cmd/agent`,
		"-", earlierRelease, t.TempDir())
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

	earlierImage, currentImage := buildEarlierAgent(t), ns.agentConfigMapValue("image")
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
	for _, model := range models {
		model.assertRevisionCount(1)
	}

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
