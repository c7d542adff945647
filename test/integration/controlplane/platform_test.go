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
	if err := dryRun("mode: request"); err != nil {
		t.Errorf("a binding with the same sink: %v", err)
	}
	if err := dryRun("url: http://audit.example"); err == nil || !strings.Contains(err.Error(), tn.namespace+"/flux") {
		t.Errorf("a binding with another sink: got %v, want a warning that names the services", err)
	}
}
