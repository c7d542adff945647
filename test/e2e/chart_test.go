//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// companyValues make the table server read a mounted file, without which it does not start.
const companyValues = `
broker: ""
routes: {enabled: false}
image: {repository: %q, tag: %q}
serviceAccount: {name: logs, annotations: {example.com/role: writer}}
persistence: {size: 1Gi, storageClass: standard}
extraArgs: [--prices=/etc/company/prices.yaml]
extraVolumes: [{name: company, configMap: {name: company}}]
extraVolumeMounts: [{name: company, mountPath: /etc/company}]
`

// TestTableChart installs the chart with Helm, and then runs the CronJob of docs/table/install.md.
func TestTableChart(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	shell := newCheckoutShell(t)
	buildHelm(t, shell.dir)
	image := regexp.MustCompile(`(\S+/sidenote-table):(\S+)`).FindStringSubmatch(shell.mustRun("cat table-server.yaml"))
	values := fmt.Sprintf(companyValues, image[1], image[2])
	if err := os.WriteFile(filepath.Join(shell.dir, "values.yaml"), []byte(values), 0o600); err != nil {
		t.Fatal(err)
	}
	chart, err := filepath.Abs(repoRoot + "/charts/sidenote-table")
	if err != nil {
		t.Fatal(err)
	}

	ns.kubectl("create", "configmap", "company", "--from-literal=prices.yaml=models: [{model: llama, request: 1}]")
	shell.mustRun(fmt.Sprintf("helm install table %q -n %s -f values.yaml --wait", chart, ns.name))
	kubectl := "kubectl -n " + ns.name
	shell.expect(kubectl+" get pods -o jsonpath='{.items[0].spec.serviceAccountName}'", "logs")
	shell.expect(kubectl+" get serviceaccount logs -o yaml", "example.com/role: writer")
	shell.expect(kubectl+" get pvc sidenote-table", "Bound", "standard")

	address, stop, err := ns.forwardTablePort(8080)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	const post = `for kind in request response; do
		curl --fail --silent --show-error --noproxy '*' %[1]s --json '{}' -H 'Ce-Specversion: 1.0' -H 'Ce-Source: model' \
			-H "Ce-Type: io.kubeflow.serving.inference.$kind" -H "Ce-Id: %[2]s-%[3]d-$kind" -H 'Ce-Correlationid: %[2]s-%[3]d' \
			-H 'Ce-Namespace: %[2]s' -H "Ce-Time: $(date --utc --date='%[3]d days ago' +%%FT%%TZ)"
	done`
	for _, team := range []string{"team-a", "team-b"} {
		for _, age := range []int{1, 9} {
			shell.mustRun(fmt.Sprintf(post, address, team, age))
		}
	}

	_, job, _ := strings.Cut(readPage(t, "docs/table/install.md"), "## Keep one team")
	_, job, _ = strings.Cut(job, "```yaml\n")
	job, _, _ = strings.Cut(job, "```")
	cliImage := strings.TrimSpace(shell.mustRun("grep /sidenote: images.txt"))
	ns.apply(strings.ReplaceAll(job, "CLI_IMAGE", cliImage))
	ns.kubectl("create", "job", "first", "--from=cronjob/team-retention")
	ns.kubectl("wait", "job/first", "--for=condition=Complete", "--timeout=2m")

	left := shell.mustRun("sidenote find --since 30d -o json -n " + ns.name + " | jq -r .correlation_id | sort | xargs")
	if want := "team-a-1 team-a-9 team-b-1\n"; left != want {
		t.Errorf("got the requests %q, want %q", left, want)
	}
}
