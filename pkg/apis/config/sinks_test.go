/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
)

func brokerSink(namespace string) duckv1.Destination {
	return duckv1.Destination{
		Ref: &duckv1.KReference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "b", Namespace: namespace},
	}
}

func uriSink(host string) duckv1.Destination {
	return duckv1.Destination{URI: &apis.URL{Scheme: "https", Host: host}}
}

func TestCheckSink(t *testing.T) {
	const loggerNamespace = "models"
	denyCrossNamespace := map[string]string{"cross-namespace-sinks": "denied"}
	restrictHosts := map[string]string{"allowed-uri-hosts": "*.Example.com\n  collector.internal"}
	brokerWithPath := brokerSink(loggerNamespace)
	brokerWithPath.URI = &apis.URL{Path: "/x"}

	tests := map[string]struct {
		configData map[string]string
		sink       duckv1.Destination
		// wantRemedy is a substring of the expected remedy. It is empty if the sink is allowed.
		wantRemedy string
	}{
		"other namespace with default policy": {
			sink: brokerSink("other"),
		},
		"other namespace with policy allowed": {
			configData: map[string]string{"cross-namespace-sinks": "allowed"},
			sink:       brokerSink("other"),
		},
		"other namespace with policy review": {
			configData: map[string]string{"cross-namespace-sinks": "review"},
			sink:       brokerSink("other"),
		},
		"other namespace with policy denied": {
			configData: denyCrossNamespace,
			sink:       brokerSink("other"),
			wantRemedy: "cross-namespace-sinks",
		},
		"same namespace with policy denied": {
			configData: denyCrossNamespace,
			sink:       brokerSink(loggerNamespace),
		},
		"no namespace with policy denied": {
			configData: denyCrossNamespace,
			sink:       brokerSink(""),
		},
		"any host by default": {
			sink: uriSink("example.com"),
		},
		"listed host": {
			configData: restrictHosts,
			sink:       uriSink("a.example.com"),
		},
		"listed host with port, mixed case and trailing dot": {
			configData: restrictHosts,
			sink:       uriSink("A.Example.com.:8443"),
		},
		"unlisted host": {
			configData: restrictHosts,
			sink:       uriSink("example.org"),
			wantRemedy: "allowed-uri-hosts",
		},
		"listed host as a prefix": {
			configData: restrictHosts,
			sink:       uriSink("a.example.com.evil.org"),
			wantRemedy: "allowed-uri-hosts",
		},
		"unlisted cluster-local host": {
			configData: restrictHosts,
			sink:       uriSink("collector.other.svc.cluster.local"),
			wantRemedy: "allowed-uri-hosts",
		},
		"ref with relative URI": {
			configData: restrictHosts,
			sink:       brokerWithPath,
		},
		"empty destination": {
			configData: restrictHosts,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			logger, err := NewLoggerFromConfigMap(&corev1.ConfigMap{Data: test.configData})
			if err != nil {
				t.Fatal(err)
			}

			violation := logger.CheckSink(test.sink, loggerNamespace)
			if test.wantRemedy == "" {
				if violation != nil {
					t.Errorf("got violation %+v, want nil", violation)
				}
				return
			}
			if violation == nil || !strings.Contains(violation.Remedy, test.wantRemedy) {
				t.Errorf("got violation %+v, want a remedy containing %q", violation, test.wantRemedy)
			}
		})
	}
}

func TestParseSinkPolicyErrors(t *testing.T) {
	invalidValues := map[string]string{
		"cross-namespace-sinks": "maybe",
		"allowed-uri-hosts":     "https://example.com/",
	}
	for key, value := range invalidValues {
		t.Run(key, func(t *testing.T) {
			_, err := parseLoggerKey(key, value)
			assertErrorContains(t, err, key)
		})
	}
}
