/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package conditions makes Kubernetes events of conditions that change.
package conditions

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/controller"
)

// Record records an event about an object for each of some conditions that turned false, or true again.
func Record(ctx context.Context, object runtime.Object, before, after *duckv1.Status, of ...apis.ConditionType) {
	recorder := controller.GetEventRecorder(ctx)
	for _, condition := range of {
		was, now := before.GetCondition(condition), after.GetCondition(condition)
		switch {
		case now.IsFalse() && (was == nil || was.Message != now.Message):
			recorder.Event(object, corev1.EventTypeWarning, now.Reason, now.Message)
		case now.IsTrue() && was.IsFalse():
			recorder.Event(object, corev1.EventTypeNormal, string(condition), string(condition)+" is true again")
		}
	}
}
