/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"testing"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
)

func refDestination(apiVersion, kind, namespace, name string) duckv1.Destination {
	return duckv1.Destination{
		Ref: &duckv1.KReference{APIVersion: apiVersion, Kind: kind, Namespace: namespace, Name: name},
	}
}

// The expected values have the format of knative.dev/eventing/pkg/auth.GetAudience. That package is not imported
// because it has many dependencies.
func TestDefaultAudience(t *testing.T) {
	tests := map[string]struct {
		destination duckv1.Destination
		want        string
	}{
		"Broker": {
			destination: refDestination("eventing.knative.dev/v1", "Broker", "models", "default"),
			want:        "eventing.knative.dev/broker/models/default",
		},
		"KafkaSink": {
			destination: refDestination("eventing.knative.dev/v1alpha1", "KafkaSink", "models", "a"),
			want:        "eventing.knative.dev/kafkasink/models/a",
		},
		"InMemoryChannel": {
			destination: refDestination("messaging.knative.dev/v1", "InMemoryChannel", "other", "a"),
			want:        "messaging.knative.dev/inmemorychannel/other/a",
		},
		"JobSink": {
			destination: refDestination("sinks.knative.dev/v1alpha1", "JobSink", "models", "a"),
			want:        "sinks.knative.dev/jobsink/models/a",
		},
		"Kubernetes Service": {destination: refDestination("v1", "Service", "models", "a")},
		"URI":                {destination: duckv1.Destination{URI: apis.HTTPS("collector.example")}},
		"invalid apiVersion": {destination: refDestination("a/b/c", "Broker", "models", "a")},
		"empty destination":  {},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := DefaultAudience(test.destination); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestPermitsAudience(t *testing.T) {
	broker := refDestination("eventing.knative.dev/v1", "Broker", "models", "default")
	uri := duckv1.Destination{URI: apis.HTTPS("collector.example")}

	tests := map[string]struct {
		destination      duckv1.Destination
		audience         string
		allowedAudiences []string
		want             bool
	}{
		"default audience": {
			destination: broker,
			audience:    "eventing.knative.dev/broker/models/default",
			want:        true,
		},
		"allowed by the cluster": {
			destination:      broker,
			audience:         "sts.amazonaws.com",
			allowedAudiences: []string{"a", "sts.amazonaws.com"},
			want:             true,
		},
		"URI allowed by the cluster": {
			destination:      uri,
			audience:         "https://collector.example",
			allowedAudiences: []string{"https://collector.example"},
			want:             true,
		},
		"cloud provider":    {destination: broker, audience: "sts.amazonaws.com"},
		"API server":        {destination: broker, audience: "https://kubernetes.default.svc.cluster.local"},
		"another Broker":    {destination: broker, audience: "eventing.knative.dev/broker/models/other"},
		"another namespace": {destination: broker, audience: "eventing.knative.dev/broker/other/default"},
		"another kind":      {destination: broker, audience: "messaging.knative.dev/inmemorychannel/models/default"},
		"extra suffix":      {destination: broker, audience: "eventing.knative.dev/broker/models/default/x"},
		"different case":    {destination: broker, audience: "eventing.knative.dev/Broker/models/default"},
		"empty audience":    {destination: broker, audience: ""},
		"URI":               {destination: uri, audience: "https://collector.example"},
		"Kubernetes Service": {
			destination: refDestination("v1", "Service", "models", "a"),
			audience:    "/service/models/a",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := PermitsAudience(test.destination, test.audience, test.allowedAudiences); got != test.want {
				t.Errorf("got %t, want %t", got, test.want)
			}
		})
	}
}
