/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package conditions records Kubernetes events for status condition transitions.
package conditions

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/controller"
)

// RecordTransitions compares the listed conditions in two statuses of an object. It records a Warning event for each
// one that is False with a new message, and a Normal event for each one that went from False to True. ctx must carry
// an event recorder.
func RecordTransitions(
	ctx context.Context, object runtime.Object, oldStatus, newStatus *duckv1.Status, types ...apis.ConditionType,
) {
	recorder := controller.GetEventRecorder(ctx)
	for _, conditionType := range types {
		previous := oldStatus.GetCondition(conditionType)
		current := newStatus.GetCondition(conditionType)

		switch {
		case current.IsFalse() && (previous == nil || previous.Message != current.Message):
			recorder.Event(object, corev1.EventTypeWarning, current.Reason, current.Message)
		case current.IsTrue() && previous.IsFalse():
			recorder.Eventf(object, corev1.EventTypeNormal, string(conditionType),
				"Condition %s changed from False to True", conditionType)
		}
	}
}
