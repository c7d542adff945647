//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

var endWarning = regexp.MustCompile(`this change ends (.+) for \d+ services?: (.+): spec`)

// testEditsThatEndSomething compares the warnings of kubectl with the preview of sidenote list. The namespace has the
// Knative Services gold and plain, and Sidenote's InferenceService iris.
func testEditsThatEndSomething(t *testing.T, tn *tenant) {
	cli := buildBinary(t, "github.com/sidenote-dev/sidenote/cmd/sidenote")
	tn.optIn()
	tn.kubectlAsAdmin("", "label", "namespace", tn.namespace, "stage=production")
	tn.kubectlAsAdmin(tn.serviceManifest("gold")+"---"+tn.serviceManifest("plain")+`---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: iris}
spec: {predictor: {containers: [{image: ko.local/model}], logger: {}}}
---
# The controller of InferenceServices does not run.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: iris-predictor-default
  ownerReferences: [{apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, name: iris, uid: iris, controller: true}]
spec: {template: {spec: {containers: [{image: ko.local/model}]}}}
`, "apply", "-f", "-")
	tn.kubectlAsAdmin("", "label", "ksvc", "gold", "tier=gold")

	clusterBinding := func(name, stage, fields string) string {
		return fmt.Sprintf(`---
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: %s-%s}
spec: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s, stage: %[3]s}}, %[4]s}
`, tn.namespace, name, stage, fields)
	}
	policy := func(fields string) string { return clusterBinding("policy", "production", fields) }
	mistyped := func(fields string) string { return clusterBinding("policy", "prod", fields) }
	const (
		team = `---
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec: {subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: plain}, logger: {mode: all}}
`
		ban       = "effect: Amend, logger: {payload: None}"
		redaction = "effect: Amend, logger: {redact: {fields: [salary]}}"
		audit     = "logger: {url: 'http://audit.example'}"
		quiet     = "logger: {url: 'http://audit.example', payload: None}"
		onlyGold  = "selector: {matchLabels: {tier: gold}}, "
		iris      = "iris-predictor-default"
	)
	pseudonyms := func(name string) string {
		return policy("effect: Amend, logger: {redact: {pseudonyms: [" + name + "]}}")
	}
	billing := clusterBinding("usage", "production", "logger: {usageEvents: true}")

	for _, test := range []struct {
		name, stored, edited string
		// ends is a part of what ends for each of the services.
		ends     string
		services []string
	}{
		{"a typo in a ban", team + policy(ban), mistyped(ban), "payload: None", []string{iris, "plain"}},
		{"a typo in a redaction", team + policy(redaction), mistyped(redaction), "(salary)", []string{iris, "plain"}},
		{"other pseudonyms", team + pseudonyms("userid"), pseudonyms("sessionid"), "(userid)", []string{iris, "plain"}},
		{"a narrower audit", team + policy(quiet), policy(onlyGold + quiet), "payload: None", []string{iris, "plain"}},
		{"an audit loses its url", team + policy(audit), policy("logger: {}"), "audit.example", []string{"gold", "plain"}},
		{"a typo in an audit", policy(audit), mistyped(audit), "logging", []string{"gold", "plain"}},
		{"a logger amends", policy("logger: {}"), policy("effect: Amend, logger: {}"), "logging", []string{"gold", "plain"}},
		{"a wider binding", billing + policy(onlyGold+"logger: {}"), policy("logger: {}"), "usageEvents", []string{"plain"}},
		{"a stricter rule", team + policy(redaction), policy(ban), "", nil},
	} {
		tn.kubectlAsAdmin(test.stored, "apply", "-f", "-")
		// The webhook sees the stored bindings only once its caches have them.
		apiserver.Eventually(t, "the warnings of "+test.name, func() error {
			warned, err := tn.findWarnedEnds(test.edited)
			if err != nil {
				return err
			}
			previewed, status, err := tn.findPreviewedEnds(cli, test.edited)
			if err != nil {
				return err
			}
			var services []string
			for _, line := range warned {
				if service, part, _ := strings.Cut(line, ": "); strings.Contains(part, test.ends) {
					services = append(services, strings.TrimPrefix(service, tn.namespace+"/"))
				}
			}
			if !slices.Equal(services, test.services) || !slices.Equal(warned, previewed) || status != min(len(services), 1) {
				return fmt.Errorf("got the warnings %q, and the preview %q with the status %d", warned, previewed, status)
			}
			t.Logf("%s: %q", test.name, warned)
			return nil
		})
		tn.kubectlAsAdmin(test.stored, "delete", "-f", "-")
	}
}

// findWarnedEnds returns what a dry run says would end, as sorted lines such as "team-a/iris: logging".
func (tn *tenant) findWarnedEnds(manifest string) (ends []string, _ error) {
	cmd := exec.CommandContext(tn.t.Context(), apiserver.BinaryPath(tn.t, "kubectl"),
		"--kubeconfig="+tn.cluster.adminKubeconfig, "apply", "--dry-run=server", "-f", "-")
	cmd.Stdin = strings.NewReader(manifest)
	output, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("kubectl apply: %w: %s", err, output)
	}
	for _, match := range endWarning.FindAllStringSubmatch(string(output), -1) {
		for service := range strings.SplitSeq(match[2], "; ") {
			ends = append(ends, service+": "+match[1])
		}
	}
	slices.Sort(ends)
	return ends, nil
}

// findPreviewedEnds is findWarnedEnds for sidenote list, and also returns its exit status.
func (tn *tenant) findPreviewedEnds(cli, manifest string) (ends []string, status int, _ error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(tn.t.Context(), cli, "list", "--kubeconfig="+tn.cluster.adminKubeconfig, "-o=json", "-f=-")
	cmd.Stdin, cmd.Stderr = strings.NewReader(manifest), &stderr
	output, runErr := cmd.Output()
	var preview struct {
		Items []struct {
			Namespace, Name string
			Ends            []string
		}
	}
	if status = cmd.ProcessState.ExitCode(); status > 1 || json.Unmarshal(output, &preview) != nil {
		return nil, status, fmt.Errorf("sidenote list: %w: %s%s", runErr, output, &stderr)
	}
	for _, item := range preview.Items {
		for _, part := range item.Ends {
			ends = append(ends, item.Namespace+"/"+item.Name+": "+part)
		}
	}
	slices.Sort(ends)
	return ends, status, nil
}
