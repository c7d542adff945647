//go:build e2e && kserve

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestKServePage(t *testing.T) {
	runKServePage(t, "docs/install/kserve.md")
}

// runKServePage runs a page that replaces the image of KServe's agent, and restores the image after the test. That is
// cluster-wide configuration, so the test must not run in parallel.
func runKServePage(t *testing.T, path string) {
	t.Helper()
	cluster := &testNamespace{t: t}
	cluster.preserveConfig(kserveNamespace, "inferenceservice-config", "agent")
	t.Run("preflight", func(t *testing.T) { testPreflight(t, path) })
	runPage(t, path)
}

// testPreflight runs the first commands of a page, which must list exactly the models that would lose a feature.
func testPreflight(t *testing.T, path string) {
	ns := reserveNamespace(t)
	ns.kubectl("create", "namespace", ns.name)
	// The images do not exist, because no pod has to run.
	const containers = `containers: [{name: kserve-container, image: "registry.invalid/none@sha256:%064d"}]`
	predictors := map[string]string{
		"plain":   "",
		"logged":  `logger: {mode: all, url: "http://subscriber"},`,
		"default": `logger: {mode: all},`,
		"batched": `batcher: {maxBatchSize: 8},`,
		"bucket":  `logger: {mode: all, url: "s3://logs"},`,
	}
	for name, fields := range predictors {
		ns.applyKServeInferenceService(name, "", "predictor: {"+fields+fmt.Sprintf(containers, 0)+"}")
	}
	// KServe sets this annotation itself for a runtime that serves several models.
	ns.applyKServeInferenceService("pulled", `internal.serving.kserve.io/agent: "true"`,
		"predictor: {"+fmt.Sprintf(containers, 0)+"}")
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
	if want := []string{"batched: batcher", "bucket: bucket", "pulled: model puller"}; !slices.Equal(got, want) {
		t.Errorf("got the models %q, want %q", got, want)
	}
}
