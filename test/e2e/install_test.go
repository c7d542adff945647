//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// The pages do not run in parallel with other tests: their steps get one attempt, which a busy webhook could fail.

func TestLoggerBindingPage(t *testing.T) {
	runPage(t, knativePage+"#log-a-knative-service")
}

// TestRouteEventsPage follows the guide that continues the installation for Knative Services.
func TestRouteEventsPage(t *testing.T) {
	const page = "docs/guides/route-events.md"
	image, err := testImageBuilders["event-display"]()
	if err != nil {
		t.Fatal(err)
	}
	shell := newCheckoutShell(t)
	ns := shell.follow(knativePage + "#log-a-knative-service")
	shell.mustRun("export SUBSCRIBER_IMAGE=" + image)

	steps := parsePage(strings.ReplaceAll(readPage(t, page), "team-a", ns.name))
	setup, request, readLog := steps[:len(steps)-2], steps[len(steps)-2], steps[len(steps)-1]
	for _, step := range setup {
		// The reader builds the image in a clone, and the shell has only the files of a release.
		if !strings.Contains(step.commands, "ko build") {
			shell.mustRun(step.commands)
		}
	}
	// A Trigger reports that it is ready a moment before it works.
	ns.waitFor("the event that "+page+" shows", func() error {
		log, err := shell.execute(request.commands + readLog.commands)
		if want := strings.Split(strings.TrimSpace(readLog.output), "\n"); err == nil && !containsAll(log, want) {
			return fmt.Errorf("got the output %q, want %q", log, want)
		}
		return err
	})
}

func TestInferenceServicePage(t *testing.T) {
	runPage(t, knativePage+"#deploy-an-inferenceservice", withoutCheckSteps(t, knativePage, "opt-in")...)
}

// TestQueueProxyPage changes cluster-wide configuration, so it must not run in parallel.
func TestQueueProxyPage(t *testing.T) {
	cluster := &testNamespace{t: t}
	cluster.preserveConfig(servingNamespace, "config-features", "queueproxy.mount-podinfo")
	cluster.preserveConfig(servingNamespace, "config-deployment", "queue-sidecar-image")

	namespace := runPage(t, queueProxyPage+"#switch-to-sidenotes-queue-proxy")

	images := cluster.kubectlIn(namespace, "get", "ksvc/my-model",
		"--output=jsonpath={.spec.template.spec.containers[*].image}")
	if len(strings.Fields(images)) != 1 {
		t.Errorf("got the images %s, want only the model's", images)
	}
}
