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

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

// terraformRemedy is part of both the warning and the status of a service whose containers Terraform manages.
const terraformRemedy = "computed_fields"

// applyAsTerraform sends the request of Terraform's kubernetes_manifest with force_conflicts. It returns the resulting
// service and the warnings.
func (tn *tenant) applyAsTerraform(name, manifest string, dryRun ...string) (*servingv1.Service, string) {
	tn.t.Helper()
	var warnings strings.Builder
	config := tn.cluster.impersonate(tn.user)
	config.WarningHandler = rest.NewWarningWriter(&warnings, rest.WarningWriterOptions{})
	client := servingclientset.NewForConfigOrDie(config).ServingV1().Services(tn.namespace)

	options := metav1.PatchOptions{FieldManager: "Terraform", Force: new(true), DryRun: dryRun}
	service, err := client.Patch(tn.t.Context(), name, types.ApplyPatchType, []byte(manifest), options)
	if err != nil {
		tn.t.Fatalf("apply service %s: %v", name, err)
	}
	return service, warnings.String()
}

// deployAsTerraform deploys a new version of every service. It returns an error unless each one keeps its single
// container, with a warning.
func (tn *tenant) deployAsTerraform(dryRun ...string) error {
	tn.t.Helper()
	tn.imageVersion++
	for name := range deployTools {
		service, warnings := tn.applyAsTerraform(name, tn.serviceManifest(name), dryRun...)
		if err := tn.checkUnmodified(service); err != nil {
			return err
		}
		if !strings.Contains(warnings, sidecar.NotLoggedWarning) || !strings.Contains(warnings, terraformRemedy) {
			return fmt.Errorf("service %s: got warnings %q, want the remedy for Terraform", name, warnings)
		}
	}
	return nil
}

func testTerraformGetsNoContainer(t *testing.T, tn *tenant) {
	tn.optIn()
	tn.applyBinding()
	tn.mustKubectl("", "patch", "loggerbinding", bindingName, "--type=merge", `--patch={"spec": {"rollout": "Now"}}`)
	apiserver.Eventually(t, "a warning in a dry run", func() error { return tn.deployAsTerraform(metav1.DryRunAll) })

	for _, step := range []string{"create", "update"} {
		if err := tn.deployAsTerraform(); err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, terraformRemedy)
		tn.markServicesReady()
		tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, terraformRemedy)
		tn.assertServices(tn.checkUnmodified)
	}

	// Other tools take the containers over. Terraform still owns the annotation team.
	tn.deploy()
	tn.assertServices(checkAgentAndContainerCount(2))
}

// testTerraformOwnsOnlyMetadata sends what kubernetes_labels and kubernetes_annotations send.
func testTerraformOwnsOnlyMetadata(t *testing.T, tn *tenant) {
	tn.optIn()
	tn.deploy()
	for name := range deployTools {
		tn.applyAsTerraform(name, fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: %s, labels: {stage: production}}
spec: {template: {metadata: {annotations: {owner: risk}}}}
`, name))
	}

	tn.applyBinding()
	apiserver.Eventually(t, "the controller to inject the agent", func() error {
		return tn.forEachService(checkAgentAndContainerCount(2))
	})
}

// testTerraformAdoptsSidecar verifies that an unchanged apply creates no Revision, and that the next change removes the
// sidecar.
func testTerraformAdoptsSidecar(t *testing.T, tn *tenant) {
	tn.deployWithAgent()
	tn.assertServices(func(before *servingv1.Service) error {
		after, _ := tn.applyAsTerraform(before.Name, tn.serviceManifest(before.Name))
		if after.Generation != before.Generation {
			return fmt.Errorf("service %s: got generation %d, want %d", before.Name, after.Generation, before.Generation)
		}
		return nil
	})

	if err := tn.deployAsTerraform(); err != nil {
		t.Fatal(err)
	}
	tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, terraformRemedy)
}

// testTerraformInQueueProxy applies the remedy, first through the controller and then through the webhook.
func testTerraformInQueueProxy(t *testing.T, tn *tenant) {
	tn.optIn()
	tn.applyBinding()
	apiserver.Eventually(t, "a warning", func() error { return tn.deployAsTerraform() })

	configMaps := tn.cluster.kubeClient.CoreV1().ConfigMaps(systemNamespace)
	agentConfig, err := configMaps.Get(t.Context(), "config-agent", metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get config-agent: %v", err)
	}
	tn.setServingConfig("config-features", "queueproxy.mount-podinfo", "allowed")
	tn.setServingConfig("config-deployment", "queue-sidecar-image", agentConfig.Data["queue-proxy-image"])
	defer tn.setServingConfig("config-deployment", "queue-sidecar-image", knativeQueueProxyImage)

	agentInQueueProxy := checkAgentAndContainerCount(1)
	apiserver.Eventually(t, "the agent in queue-proxy", func() error { return tn.forEachService(agentInQueueProxy) })

	tn.imageVersion++
	for name := range deployTools {
		tn.applyAsTerraform(name, tn.serviceManifest(name))
	}
	tn.assertServices(agentInQueueProxy)

	// A logger with its own resources does not fit into queue-proxy.
	tn.loggerFields = "resources: {limits: {memory: 1Gi}}"
	tn.applyBinding()
	tn.waitForSubjects(bindingsv1beta1.SubjectNotBound, terraformRemedy)
}
