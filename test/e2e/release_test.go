//go:build e2e && kserve && release

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// hack/e2e-release.sh writes the files of v0.7.0 and v0.7.1 to these directories.
const (
	releaseDir = repoRoot + "/dist"
	upgradeDir = repoRoot + "/bin/e2e/upgrade"
)

const (
	upgradePage   = "docs/install/upgrade.md"
	uninstallPage = "docs/install/uninstall.md"
)

// withNextChart makes a command use the chart in upgradeDir. The pages show the chart of the current release.
func withNextChart(command string) string {
	return regexp.MustCompile(`-[\d.]+\.tgz`).ReplaceAllString(command, "-0.7.1.tgz")
}

// TestRelease follows the pages with nothing but the files of a release: one model is logged with the manifests, and
// one with the charts. It then upgrades and uninstalls both installations under load.
func TestRelease(t *testing.T) {
	shell := newPageShell(t, releaseDir)
	for _, step := range parsePage(readSection(t, installPage+"#get-the-release")) {
		shell.expect(step.commands, step.output)
	}
	checkReleaseFiles(shell)

	cluster := &testNamespace{t: t}
	cluster.preserveConfig(kserveNamespace, "inferenceservice-config", "agent")
	withManifests := shell.follow(kservePage + "#with-knative")
	withCharts := shell.follow(knativePage+"#log-a-knative-service",
		"kubectl apply -f release.yaml", findCommand(t, knativePage, "helm install sidenote "),
		findCommand(t, knativePage, "kubectl -n team-a apply -f table-volume.yaml "),
		findCommand(t, knativePage, "helm install table "),
		"kubectl -n team-a create -f sample-table-trigger.yaml", "")
	models := []*testModel{
		{t: t, ns: withManifests, gvr: knativeServiceGVR, name: "iris-predictor", serviceName: "iris-predictor"},
		{t: t, ns: withCharts, gvr: knativeServiceGVR, name: "my-model", serviceName: "my-model"},
	}
	shell.expect("sidenote check -n "+withCharts.name, "controller v0.7.0", "webhook v0.7.0")
	shell.expect("kubectl logs --tail=-1 -c agent -l component=predictor -n "+withManifests.name, `"version":"v0.7.0"`)
	agentVersion := "kubectl exec deployment/iris-predictor-00001-deployment -c agent -n " + withManifests.name +
		" -- /sidenote/agent --version"
	shell.expect(agentVersion, "v0.7.0")

	const listRevisions = "kubectl get revisions --all-namespaces --output=name"
	revisions := shell.mustRun(listRevisions)

	sent := underLoad(models, func() {
		next := newPageShell(t, upgradeDir)
		next.mustRun(withNextChart(findCommand(t, upgradePage, "helm upgrade sidenote ")))
		upgradeTable := withNextChart(findCommand(t, "docs/table/install.md", "helm upgrade table "))
		next.mustRun(strings.ReplaceAll(upgradeTable, "team-a", withCharts.name))
		next.mustRun("kubectl apply -f table-server.yaml -n " + withManifests.name)
		for _, step := range parsePage(readSection(t, kservePage+"#replace-the-image-of-kserves-agent")) {
			next.mustRun(step.commands)
		}

		withManifests.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
		// This shows that the new controller has judged the service, and has left its Revision alone.
		withCharts.kubectl("wait", payloadsBinding, "--for=condition=AgentCurrent=false", "--timeout=4m")
	})
	for _, model := range models {
		model.ns.waitForPredictions(sent[model])
		inServer := "kubectl exec " + tableDeployment + " -n " + model.ns.name + " -- /ko-app/sidenote-table "
		shell.expect(inServer+"version", "v0.7.1")
	}
	shell.expect("sidenote check -n "+withCharts.name, "controller v0.7.1", "webhook v0.7.1")

	underLoad(models, func() {
		shell.mustRun(findCommand(t, uninstallPage, "kubectl delete loggerbindings"))
		deleteTable := findCommand(t, "docs/table/install.md", "kubectl -n team-a delete -f table-server.yaml")
		shell.mustRun(strings.ReplaceAll(deleteTable, "team-a", withManifests.name))
		shell.expect("kubectl get pvc sidenote-table -n "+withManifests.name, "Bound")
		shell.mustRun("helm uninstall table -n " + withCharts.name)
		shell.mustRun(findCommand(t, uninstallPage, "helm uninstall sidenote "))
		withCharts.waitForNoPods(systemNamespace, "")
	})
	if got := shell.mustRun(listRevisions); got != revisions {
		t.Errorf("got the Revisions\n%swant\n%s", got, revisions)
	}
	// New pods have to start without the control plane and the table too.
	for _, model := range models {
		model.ns.kubectl("delete", "pods", "--selector="+model.serviceSelector(), "--grace-period=1")
		model.waitUntilServing()
	}
	shell.expect(agentVersion, "v0.7.1")
}

func checkReleaseFiles(shell *pageShell) {
	shell.t.Helper()
	for _, chart := range []string{"sidenote", "sidenote-table"} {
		shell.expect("helm show chart "+chart+"-0.7.0.tgz", "appVersion: v0.7.0", "version: 0.7.0")
	}
	for _, platform := range []string{"linux_arm64", "darwin_arm64", "windows_amd64"} {
		shell.expect("tar -tzf sidenote_0.7.0_"+platform+".tar.gz", "sidenote", "LICENSES.txt")
		system, architecture, _ := strings.Cut(platform, "_")
		shell.expect("grep purl.*parquet-go sidenote_0.7.0_"+platform+".cdx.json", "goos="+system, "goarch="+architecture)
	}
	for image := range strings.FieldsSeq(shell.mustRun("cat images.txt")) {
		for _, platform := range []string{"linux/amd64", "linux/arm64"} {
			arguments := " --platform " + platform + " " + image
			if strings.Contains(image, "/agent-kserve:v0.7.0-kserve-v") {
				shell.expect("crane export"+arguments+" | tar -t", "ko-app/agent", "sidenote/agent", "sidenote/LICENSES.txt")
				continue
			}
			shell.expect("cosign download sbom"+arguments+" | jq .spdxVersion", "SPDX")
			shell.expect("crane export"+arguments+" | tar -t", "var/run/ko/LICENSES.txt")
		}
	}
}
