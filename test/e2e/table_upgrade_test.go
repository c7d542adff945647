//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// singleManifestCommit is the last release whose table.yaml had the claim, the server and the Trigger.
const singleManifestCommit = "15bcf52580b819cd21ff5f5188b587b999999b7e"

// TestTableUpgradeKeepsDataAndSettings takes the changelog's steps from table.yaml, and then applies, deletes and applies
// the server's manifest.
func TestTableUpgradeKeepsDataAndSettings(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	shell := newCheckoutShell(t)
	ns.installSingleManifestTable()
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: risk",
		predictor:   "minReplicas: 1, maxReplicas: 1, logger: {metadataAnnotations: [team]}",
	})
	model.predictUntilStored()
	requestIDs := model.predictTimes(5)
	ns.waitForPredictions(requestIDs)
	const describeOwned = "--output=jsonpath={range .items[*]}{.metadata.uid} {.spec}{end}"
	owned := ns.kubectl("get", "pvc,triggers", describeOwned)

	upgrade := parsePage(readSection(t, "changelog/0.4.md#the-tables-manifests"))
	if len(upgrade) == 0 {
		t.Fatal("the changelog has no steps")
	}
	apply := pageStep{commands: findCommand(t, "docs/table/install.md", "kubectl -n team-a apply -f table-server.yaml")}
	remove := pageStep{commands: findCommand(t, "docs/table/install.md", "kubectl -n team-a delete -f table-server.yaml")}
	awaitExit := pageStep{commands: "kubectl -n team-a wait pod -l app=sidenote-table --for=delete --timeout=2m"}
	for _, steps := range [][]pageStep{upgrade, {apply}, {remove, awaitExit, apply}} {
		for _, step := range steps {
			shell.mustRun(strings.ReplaceAll(step.commands, "team-a", ns.name))
		}
		ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
		ns.waitForReady("trigger/sidenote-table")

		if got := ns.kubectl("get", "pvc,triggers", describeOwned); got != owned {
			t.Errorf("got the claim and the Trigger\n%s\nwant\n%s", got, owned)
		}
		log := ns.kubectl("logs", tableDeployment)
		if !containsAll(log, []string{"read settings", `"retention"`, `"routes"`}) || strings.Contains(log, "earlier run") {
			t.Errorf("got this log, want all settings from the ConfigMap:\n%s", log)
		}
		// A Trigger whose Service was deleted is ready a moment before it works.
		ns.waitFor("a new row", func() error {
			probe := model.predict()
			time.Sleep(pollInterval)
			rows, err := ns.fetchTableRows()
			if err == nil && len(rows[probe]) == 0 {
				err = fmt.Errorf("the request %s is not stored", probe)
			}
			return err
		})
		requestIDs = append(requestIDs, model.predictTimes(5)...)
		ns.waitForPredictions(requestIDs)
		ns.checkStrangerIsRefused()
		// The step table fails if a retention is no longer given.
		model.predictUntilReport(func(r *checkReport) error { return r.expectResult("table", "info", "rejected earlier") })
	}

	ns.kubectl("patch", "configmap/sidenote-table", "--patch", "data: {retention: null}")
	ns.configureTable("{}")
	model.predictUntilReport(cause{step: "table", message: []string{"--retention"}, remedy: []string{"ConfigMap"}}.verify)
}

// installSingleManifestTable installs a table with a route, a retention and a redaction, as its release's manual did.
func (ns *testNamespace) installSingleManifestTable() {
	ns.t.Helper()
	const build = `git archive "$1" | tar -x -C "$2" && cd "$2" && ko resolve --sbom=none -B -t previous -f config/table`
	manifest, err := runCommand("", "env", "VERSION=previous", "bash", "-o", "pipefail", "-c", build, "build",
		singleManifestCommit, ns.t.TempDir())
	if err != nil {
		ns.t.Fatal(err)
	}
	ns.apply(manifest)

	route := "/" + rand.Text()
	ns.kubectl("create", "secret", "generic", "sidenote-table-routes", "--from-literal=routes=own "+route+" "+ns.name)
	ns.kubectl("patch", "trigger/sidenote-table", "--type=merge", "--patch",
		"spec: {subscriber: {uri: "+route+"}, delivery: {retry: 400}}")
	ns.patchTable(`
- {op: add, path: /spec/template/spec/volumes/-, value: {name: routes, secret: {secretName: sidenote-table-routes}}}
- {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: routes, mountPath: /etc/sidenote/routes}}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --routes=/etc/sidenote/routes/routes}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --retention}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: 30d}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: '--redact-pattern=ORDER=order-[0-9]+'}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: '--redact-pattern=CASE=case-[0-9]+'}`)
}

func (ns *testNamespace) checkStrangerIsRefused() {
	ns.t.Helper()
	address, stop, err := ns.forwardTablePort(8080)
	if err != nil {
		ns.t.Fatal(err)
	}
	defer stop()
	client := http.Client{Timeout: time.Minute}
	for _, path := range []string{"/", "/" + rand.Text()} {
		response, err := client.Post("http://"+address+path, "application/cloudevents+json", strings.NewReader(
			`{"specversion": "1.0", "id": "1", "source": "stranger", "type": "io.kubeflow.serving.inference.request"}`))
		if err != nil {
			ns.t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusForbidden {
			ns.t.Errorf("got status %d for a stranger's event at %s, want 403", response.StatusCode, path)
		}
	}
}
