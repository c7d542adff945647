/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"reflect"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

func TestReadPod(t *testing.T) {
	for name, test := range map[string]struct {
		variables map[string]string
		namespace string
		want      event.Pod
	}{
		"laptop": {},
		"sidecar": {
			variables: map[string]string{"K_REVISION": "m-1", "K_SERVICE": "m", "KUBERNETES_SERVICE_HOST": "api"},
			namespace: "shop",
			want:      event.Pod{Revision: "m-1", Service: "shop/m", InKubernetes: true},
		},
		"sidecar without the cluster's DNS": {variables: map[string]string{"K_SERVICE": "m"}, want: event.Pod{Service: "m"}},
		"queue-proxy": {
			variables: map[string]string{"SERVING_REVISION": "m-1", "SERVING_SERVICE": "m", "SERVING_NAMESPACE": "shop"},
			want:      event.Pod{Revision: "m-1", Service: "shop/m"},
		},
	} {
		getenv := func(name string) string { return test.variables[name] }
		if got := event.ReadPod(getenv, test.namespace); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func TestReadPodSetsEveryField(t *testing.T) {
	pod := event.ReadPod(func(string) string { return "value" }, "shop")
	pod.Instance, pod.PseudonymKey, pod.IsUnconfirmed = "chosen by the sidecar", testKey, true
	for field, value := range reflect.ValueOf(pod).Fields() {
		if value.IsZero() {
			t.Errorf("ReadPod does not set %s", field.Name)
		}
	}
}
