/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeconfig_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	fakekube "knative.dev/pkg/client/injection/kube/client/fake"

	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
)

func TestQueueProxyResourcesFollowConfigDeployment(t *testing.T) {
	ctx, _ := fakekube.With(t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "knative-serving", Name: "config-deployment"},
		Data:       map[string]string{"queue-sidecar-cpu-request": "200m", "queueSidecarMemoryLimit": "1Gi"},
	})
	got := knativeconfig.QueueProxyResources(knativeconfig.NewServingStore(ctx).ToContext(ctx))
	if got.Requests.Cpu().String() != "200m" || got.Limits.Memory().String() != "1Gi" || len(got.Requests)+len(got.Limits) != 2 {
		t.Errorf("got %v, want only a request of 200m and a limit of 1Gi", got)
	}
}
