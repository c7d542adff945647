//go:build e2e && kserve

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

func TestKServePage(t *testing.T) {
	testPreflight(t, "docs/install/kserve.md")
	runKServePage(t, "docs/install/kserve.md")
}

// TestKServePageOnKubeflow follows the page for Kubeflow. The cluster has neither Kubeflow nor Istio, so a namespace
// with a profile's Pod Security level stands for the profile.
func TestKServePageOnKubeflow(t *testing.T) {
	const createProfile = "   ```sh\n" +
		"   kubectl create namespace team-a\n" +
		"   kubectl label namespace team-a pod-security.kubernetes.io/enforce=baseline\n" +
		"   ```\n"
	const reference = "1. Take steps 1 to 3 of "
	kserveSteps, _, _ := strings.Cut(readPage(t, "docs/install/kserve.md"), "\n4. ")

	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	runKServePage(t, "docs/install/kubeflow.md", reference, kserveSteps+createProfile+reference, "8000", port)
}

// runKServePage runs a page that replaces the image of KServe's agent, and restores the image after the test. That is
// cluster-wide configuration, so the test must not run in parallel.
func runKServePage(t *testing.T, path string, replacements ...string) {
	t.Helper()
	cluster := &testNamespace{t: t}
	cluster.preserveConfig(kserveNamespace, "inferenceservice-config", "agent")
	runPage(t, path, replacements...)
}

// testPreflight runs the first commands of a page, which must list exactly the models that would lose a feature.
func testPreflight(t *testing.T, path string) {
	t.Helper()
	ns := reserveNamespace(t)
	ns.kubectl("create", "namespace", ns.name)
	// Their pods would take the CPU that the page needs.
	defer ns.kubectl("delete", "inferenceservices.serving.kserve.io", "--all")
	// The image does not exist, because no pod has to run.
	const containers = `containers: [{name: kserve-container, image: "registry.invalid/none@sha256:%064d"}]`
	predictors := map[string]string{
		"plain":   "",
		"logged":  `logger: {mode: all, url: "http://subscriber"},`,
		"default": `logger: {mode: all},`,
		"batched": `batcher: {maxBatchSize: 8},`,
		"bucket":  `logger: {mode: all, url: "s3://logs"},`,
		"basic":   `logger: {mode: all, url: "http://user:password@subscriber"},`,
	}
	for name, fields := range predictors {
		ns.applyKServeInferenceService(name, "", "predictor: {"+fields+fmt.Sprintf(containers, 0)+"}")
	}
	// KServe sets this annotation itself for a runtime that serves several models.
	ns.applyKServeInferenceService("pulled", `internal.serving.kserve.io/agent: "true"`,
		"predictor: {"+fmt.Sprintf(containers, 0)+"}")
	// KServe has no setting for a proxy. A cluster's own webhook adds the variable to the pod.
	ns.kubectl("run", "proxied-predictor", "--image=registry.invalid/none", "--env=HTTP_PROXY=http://proxy.invalid",
		"--labels=serving.kserve.io/inferenceservice=proxied", "--override-type=json",
		`--overrides=[{"op":"replace","path":"/spec/containers/0/name","value":"agent"}]`)
	defer ns.kubectl("delete", "pod", "proxied-predictor")
	ns.waitFor("a Deployment for each model", func() error {
		if got := strings.Count(ns.kubectl("get", "deployments", "--output=name"), "\n"); got <= len(predictors) {
			return fmt.Errorf("got %d", got)
		}
		return nil
	})

	output, err := newPageShell(t, t.TempDir()).execute(parsePage(readPage(t, path))[0].commands)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, match := range regexp.MustCompile(ns.name+`/(\w+)-predictor\S*(: .*)`).FindAllStringSubmatch(output, -1) {
		got = append(got, match[1]+match[2])
	}
	slices.Sort(got)
	want := []string{
		"basic: credentials in the URL", "batched: batcher", "bucket: bucket",
		"proxied: HTTP_PROXY", "pulled: model puller",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the models %q, want %q", got, want)
	}
}
