/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import "testing"

func TestValidateAddressable(t *testing.T) {
	tests := []struct {
		apiVersion string
		kind       string
		wantErr    bool
	}{
		{apiVersion: "v1", kind: "Service"},
		{apiVersion: "eventing.knative.dev/v1", kind: "Broker"},
		{apiVersion: "serving.knative.dev/v1", kind: "Service"},
		{apiVersion: "serving.kubeflow.org/v1beta1", kind: "InferenceService"},
		{apiVersion: "example.com/v1", kind: "Mailbox"},
		{apiVersion: "v1", kind: "ConfigMap", wantErr: true},
		{apiVersion: "v1", kind: "configmap", wantErr: true},
		{apiVersion: "v1", kind: "Secret", wantErr: true},
		{apiVersion: "v1", kind: "Pod", wantErr: true},
		{apiVersion: "v1", kind: "service", wantErr: true},
		{apiVersion: "v1", kind: "Namespace", wantErr: true},
		{apiVersion: "v1", kind: "", wantErr: true},
		{apiVersion: "v2", kind: "Service", wantErr: true},
		{apiVersion: "", kind: "ConfigMap", wantErr: true},
		{apiVersion: "a/b/c", kind: "Broker", wantErr: true},
	}
	for _, test := range tests {
		destination := refDestination(test.apiVersion, test.kind, "models", "a")
		if err := ValidateAddressable(destination.Ref); (err != nil) != test.wantErr {
			t.Errorf("kind %q in %q: got error %v, want error: %t", test.kind, test.apiVersion, err, test.wantErr)
		}
	}

	if err := ValidateAddressable(nil); err != nil {
		t.Errorf("ValidateAddressable(nil) = %v, want nil", err)
	}
}
