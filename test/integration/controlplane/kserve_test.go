//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

// testServicesThatKServeOwns verifies that neither rollout: Now nor being new makes the controller write a Knative
// Service that KServe owns, and that its owner's change injects the sidecar. KServe's labels alone protect nothing.
func testServicesThatKServeOwns(t *testing.T, tn *tenant) {
	owned := []struct {
		name      string
		ownerKind string
		isNew     bool
		wantField string
	}{
		{name: "predictor", ownerKind: "InferenceService", wantField: "spec.predictor.annotations"},
		{name: "transformer", ownerKind: "InferenceService", isNew: true, wantField: "spec.transformer.annotations"},
		{name: "graph", ownerKind: "InferenceGraph", wantField: "metadata.annotations"},
	}
	services := tn.cluster.servingClient.ServingV1().Services(tn.namespace)
	create := func(name string, isNew bool, owners ...metav1.OwnerReference) {
		service := minimalService(name)
		service.Labels = map[string]string{"serving.kserve.io/inferenceservice": "iris", "component": name}
		service.OwnerReferences = owners
		if _, err := services.Create(t.Context(), service, metav1.CreateOptions{}); err != nil {
			t.Fatalf("create service %s: %v", name, err)
		}
		if isNew {
			return
		}
		if err := apiserver.MarkServiceReady(t.Context(), tn.cluster.servingClient, tn.namespace, name); err != nil {
			t.Fatal(err)
		}
	}
	get := func(name string) *servingv1.Service {
		service, err := services.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			t.Fatalf("get service %s: %v", name, err)
		}
		return service
	}

	tn.optIn()
	for _, tc := range owned {
		create(tc.name, tc.isNew, metav1.OwnerReference{
			APIVersion: "serving.kserve.io/v1beta1", Kind: tc.ownerKind, Name: "iris", UID: "1", Controller: new(true),
		})
	}
	create("labeled", false)
	tn.mustKubectl(tn.bindingManifest()+"  rollout: Now\n", "apply", "-f", "-")
	apiserver.Eventually(t, "the rollout to reach the plain service", func() error {
		return checkHasAgent(get("labeled"))
	})

	controllerConfig := tn.cluster.impersonate(serviceAccountUser(systemNamespace, "controller"))
	asController := servingclientset.NewForConfigOrDie(controllerConfig).ServingV1().Services(tn.namespace)
	for _, tc := range owned {
		wantRemedy := fmt.Sprintf("change %s of KServe's %s iris", tc.wantField, tc.ownerKind)
		apiserver.Eventually(t, tc.name+" to wait for its owner", func() error {
			status := tn.waitForBindingStatus().Status
			isWaiting := slices.ContainsFunc(status.Subjects, func(s bindingsv1beta1.SubjectStatus) bool {
				return s.Name == tc.name && s.State == bindingsv1beta1.SubjectWaiting && strings.Contains(s.Message, wantRemedy)
			})
			if !isWaiting || slices.Contains(status.NewRevisions, tc.name) {
				return fmt.Errorf("got status %+v", status)
			}
			return nil
		})

		service := get(tc.name)
		if service.Generation != 1 {
			t.Errorf("service %s: got generation %d, want 1", tc.name, service.Generation)
		}
		_, err := asController.Patch(t.Context(), tc.name, types.MergePatchType, []byte("{}"), dryRunPatch)
		if err == nil || !strings.Contains(err.Error(), "that KServe owns") {
			t.Errorf("update service %s as the controller: got error %v, want the policy's denial", tc.name, err)
		}

		tn.mustKubectl("", "patch", "ksvc", tc.name, "--type=merge",
			"--patch=spec: {template: {metadata: {annotations: {restart: '1'}}}}")
		if err := checkHasAgent(get(tc.name)); err != nil {
			t.Errorf("after the owner's change: %v", err)
		}
	}
}
