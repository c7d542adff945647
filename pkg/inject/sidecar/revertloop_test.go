/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// If another operator reverts every injection, the controller stops after three attempts and names that operator.
func TestCheckRevertLoop(t *testing.T) {
	const bindingUID = "binding-a"

	cluster := newTestCluster(t, "agent", nil)
	service := cluster.newService(t, minimalTemplate)
	service.ManagedFields = []metav1.ManagedFieldsEntry{
		{Manager: "kubectl", Time: &metav1.Time{Time: time.Unix(1, 0)}},
		{Manager: "other-operator", Time: &metav1.Time{Time: time.Unix(2, 0)}},
		{Manager: "controller", Subresource: "status", Time: &metav1.Time{Time: time.Unix(3, 0)}},
	}
	injected := cluster.mustInject(t, service, &v1beta1.LoggerSpec{})
	desired := &injected.Spec.Template

	for attempt := 1; attempt <= 3; attempt++ {
		if err := sidecar.CheckRevertLoop(service, desired, bindingUID); err != nil {
			t.Fatalf("attempt %d: got error %v, want nil", attempt, err)
		}
		update := withTemplate(service, desired)
		sidecar.RecordRolloutAttempt(update, bindingUID)
		// The other operator reverts the template, but keeps the Service's annotations.
		service.Annotations = update.Annotations
	}
	assertErrorContains(t, sidecar.CheckRevertLoop(service, desired, bindingUID), `"other-operator"`)

	if err := sidecar.CheckRevertLoop(service, desired, "binding-b"); err != nil {
		t.Errorf("different binding: got error %v, want nil", err)
	}

	newService := service.DeepCopy()
	newService.Spec.Template.Spec.Containers[0].Image = "v2"
	newInjected := cluster.mustInject(t, newService, &v1beta1.LoggerSpec{})
	newTemplate := &newInjected.Spec.Template
	if err := sidecar.CheckRevertLoop(service, newTemplate, bindingUID); err != nil {
		t.Errorf("different template: got error %v, want nil", err)
	}
}
