//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"fmt"
	"strings"
	"testing"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

// testCompanyBinding has a ClusterLoggerBinding with each namespace's Broker, and an attribute from the namespace.
func testCompanyBinding(t *testing.T, tn *tenant) {
	manifest := func(name, logger string) string {
		return fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: %s-%s}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[2]s}}
  logger: {%s}
`, name, tn.namespace, logger)
	}
	tn.optIn()
	tn.kubectlAsAdmin("", "annotate", "namespace", tn.namespace, "cost=c1")
	tn.kubectlAsAdmin(manifest("company", "metadata: [{attribute: cost, namespaceAnnotation: cost}]"), "apply", "-f", "-")
	tn.deployUntil("the arguments to have the sink and the attribute", func(service *servingv1.Service) error {
		got := sidecar.InitialSettings(&service.Spec.Template)
		if got.Sink.URL != "http://broker."+tn.namespace+".svc.cluster.local" || got.Metadata["cost"] != "c1" {
			return fmt.Errorf("got the sink %q and the attributes %v", got.Sink.URL, got.Metadata)
		}
		return nil
	})

	tn.kubectlAsAdmin("", "annotate", "--overwrite", "namespace", tn.namespace, "cost=c2")
	apiserver.Eventually(t, "the settings to follow the namespace", func() error {
		return tn.forEachService(func(service *servingv1.Service) error {
			settings, err := tn.pollSettings(service)
			if err == nil && !strings.Contains(settings, "cost: c2") {
				return fmt.Errorf("got the settings %s", settings)
			}
			return err
		})
	})

	dryRun := func(logger string) error {
		return tn.cluster.runKubectl(t, clusterAdmin, tn.namespace, manifest("audit", logger),
			"apply", "--dry-run=server", "--warnings-as-errors", "-f", "-")
	}
	if err := dryRun("mode: request, metadata: [{attribute: cost, namespaceAnnotation: cost}]"); err != nil {
		t.Errorf("a binding with the same sink and attribute: %v", err)
	}
	if err := dryRun("mode: request"); err == nil || !strings.Contains(err.Error(), "ends the attribute cost") {
		t.Errorf("a binding without the attribute: got %v, want a warning that names it", err)
	}
	if err := dryRun("url: http://audit.example"); err == nil || !strings.Contains(err.Error(), tn.namespace+"/flux") {
		t.Errorf("a binding with another sink: got %v, want a warning that names the services", err)
	}
}

// testCostCenter adds an attribute to the events of a team that redacts. kubectl warns unless the binding amends.
func testCostCenter(t *testing.T, tn *tenant) {
	apply := func(fields string, args ...string) error {
		return tn.cluster.runKubectl(t, clusterAdmin, tn.namespace, fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: billing-%[1]s}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
  logger: {metadata: [{attribute: cost, namespaceAnnotation: cost}]}
  %s
`, tn.namespace, fields), append([]string{"apply", "--warnings-as-errors", "-f", "-"}, args...)...)
	}
	tn.loggerFields = "redact: {fields: [salary]}"
	tn.optIn()
	tn.kubectlAsAdmin("", "annotate", "namespace", tn.namespace, "cost=c1")
	tn.applyBinding()
	tn.deployWithAgent()

	for fields, want := range map[string]string{
		"":                              "set effect: Amend",
		"effect: Amend\n  rollout: Now": "spec.rollout",
		"effect: amend":                 `supported values: "Log", "Amend"`,
	} {
		if err := apply(fields, "--dry-run=server"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", fields, err, want)
		}
	}
	if err := apply("effect: Amend"); err != nil {
		t.Fatal(err)
	}
	apiserver.Eventually(t, "the settings to have the rule and the attribute", func() error {
		return tn.forEachService(func(service *servingv1.Service) error {
			settings, err := tn.pollSettings(service)
			if err == nil && (!strings.Contains(settings, "cost: c1") || !strings.Contains(settings, "salary")) {
				return fmt.Errorf("got the settings %s", settings)
			}
			return err
		})
	})
	tn.kubectlAsAdmin("", "wait", "clusterloggerbinding/billing-"+tn.namespace,
		fmt.Sprint("--for=jsonpath={.status.bound}=", len(deployTools)), "--timeout=2m")
}

// testLiftedBan removes the ban from a ClusterLoggerBinding without effect, which would then log.
func testLiftedBan(t *testing.T, tn *tenant) {
	apply := func(fields string, args ...string) error {
		return tn.cluster.runKubectl(t, clusterAdmin, tn.namespace, fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: ban-%[1]s}
spec: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}, %[2]s}
`, tn.namespace, fields), append([]string{"apply", "-f", "-"}, args...)...)
	}
	const (
		ban    = "logger: {payload: None, payloadOptOutHeader: X-No-Log}"
		lifted = "logger: {payloadOptOutHeader: X-No-Log}"
	)
	err := apply(ban, "--dry-run=server", "--warnings-as-errors")
	if err == nil || !strings.Contains(err.Error(), "this binding amends") {
		t.Errorf("a new ban without effect: got %v, want a warning", err)
	}
	if err := apply(ban); err != nil {
		t.Fatal(err)
	}
	if err := apply(lifted); err == nil || !strings.Contains(err.Error(), "set effect: Amend or effect: Log") {
		t.Errorf("lifting the ban: got %v, want a refusal that names both effects", err)
	}
	if err := apply("effect: Amend, "+lifted, "--warnings-as-errors"); err != nil {
		t.Errorf("lifting the ban of an amendment: %v", err)
	}
}
