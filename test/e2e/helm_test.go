//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestHelmUpgradeAndRollback deploys a chart with a Knative Service, its LoggerBinding and a plain twin. Helm 4 uses
// server-side apply, and never gets --force-conflicts here. After each step, both twins must serve the same version.
func TestHelmUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	logged := &testModel{t: t, ns: ns, gvr: knativeServiceGVR, name: "logged", serviceName: "logged"}
	plain := &testModel{t: t, ns: ns, gvr: knativeServiceGVR, name: "plain", serviceName: "plain"}

	helmPath := buildHelm(t, t.TempDir())
	wantKinds := []string{"request", "response"}
	helm := func(command, wantVersion string, wantGeneration int64) {
		t.Helper()
		t.Log("helm", command)
		args := append(strings.Fields(command), "--namespace="+ns.name, "--server-side=true", "--wait", "--timeout=4m")
		if _, err := runCommand("", helmPath, args...); err != nil {
			t.Fatal(err)
		}
		plain.waitForVersion(wantVersion, wantGeneration)
		// The one extra generation is the controller's injection after the installation.
		logged.waitForVersion(wantVersion, wantGeneration+1)
		logged.predictUntilReceived("all", wantKinds...)
	}
	release := "model test/e2e/testdata/model-chart --set=image=" + ns.imageRef("model")

	helm("install "+release+" --set=version=v1", "v1", 1)
	helm("upgrade "+release+" --set=version=v1", "v1", 1)
	helm("upgrade "+release+" --set=version=v2", "v2", 2)
	helm("rollback model 1", "v1", 3)

	// Knative reuses the name of a Revision only for an equal spec, and the edit changes the arguments of a new sidecar.
	helm("upgrade "+release+" --set=version=v3,nameRevision=true", "v3", 4)
	helm("upgrade "+release+" --set=version=v4,nameRevision=true", "v4", 5)
	ns.kubectl("patch", "loggerbinding", "payloads", "--type=merge", `--patch={"spec": {"logger": {"mode": "response"}}}`)
	ns.kubectl("wait", "loggerbinding/payloads", "--for=jsonpath={.status.observedGeneration}=2", "--timeout=4m")
	wantKinds = []string{"response"}
	helm("rollback model 5", "v3", 6)

	// The injection replaced the first Revision, and the last rollback reused one.
	plain.assertRevisionCount(5)
	logged.assertRevisionCount(5)
}

// buildHelm builds the Helm 4 that hack/release/go.mod pins into dir, and returns the path of the program.
func buildHelm(t *testing.T, dir string) string {
	t.Helper()
	if _, err := runCommand("", "go", "-C", "hack/release", "build", "-o", dir, "helm.sh/helm/v4/cmd/helm"); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "helm")
}

// waitForVersion waits until a Knative Service is ready at the given generation, and routes its traffic to a Revision
// whose variable VERSION has the given value.
func (m *testModel) waitForVersion(version string, generation int64) {
	m.t.Helper()
	m.ns.waitFor(m.name+" to serve "+version, func() error {
		const statusPath = "{.metadata.generation} {.status.observedGeneration} {.status.traffic[*].revisionName}"
		status := m.ns.kubectl("get", m.kubectlName(), "--output=jsonpath="+statusPath)
		revision, isCurrent := strings.CutPrefix(status, fmt.Sprintf("%[1]d %[1]d ", generation))
		if !isCurrent || revision == "" {
			return fmt.Errorf("got generations and Revision %q, want generation %d", status, generation)
		}
		if err := checkCondition(m.getObject(), "Ready", "True"); err != nil {
			return err
		}

		const versionPath = `{.spec.containers[0].env[?(@.name=="VERSION")].value}`
		if got := m.ns.kubectl("get", "revision", revision, "--output=jsonpath="+versionPath); got != version {
			return fmt.Errorf("got Revision %s with version %q", revision, got)
		}
		return nil
	})
}
