//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"testing"
)

const servingNamespace = "knative-serving"

// TestInQueueProxy reruns the main tests with Knative Serving configured to use Sidenote's queue-proxy image. It
// changes cluster-wide configuration, so it must not run in parallel.
func TestInQueueProxy(t *testing.T) {
	ns := newTestNamespace(t)
	ns.overrideServingConfig("config-features", "queueproxy.mount-podinfo", "allowed")
	ns.overrideServingConfig("config-deployment", "queue-sidecar-image", ns.agentConfigMapValue("queue-proxy-image"))
	// This image does not exist, so a pod that still gets an agent container never becomes ready.
	ns.overrideAgentImage("registry.example.com/absent")

	tests := map[string]func(*testing.T){
		"routing":         TestRoutingByAnnotation,
		"event contract":  TestEventContract,
		"gRPC":            TestGRPC,
		"transformer":     TestTransformer,
		"cold start":      TestColdStart,
		"metadata update": TestMetadataUpdate,
		"equal template":  TestRollbackToAnEqualTemplate,
		"bound services":  TestBoundServices,
		"bind and unbind": TestBindAndUnbind,
	}
	// This call returns only when all the parallel subtests have finished.
	t.Run("group", func(t *testing.T) {
		for name, test := range tests {
			t.Run(name, test)
		}
	})
}

// overrideServingConfig sets a key in one of Knative Serving's ConfigMaps, and restores it after the test.
func (ns *testNamespace) overrideServingConfig(configMap, key, value string) {
	ns.t.Helper()
	ns.preserveConfig(servingNamespace, configMap, key)
	ns.patchConfig(servingNamespace, configMap, key, `"`+value+`"`)
}

// preserveConfig restores a key of a ConfigMap to its current value after the test.
func (ns *testNamespace) preserveConfig(namespace, configMap, key string) {
	ns.t.Helper()
	// The template prints the value as a JSON string, or null if the key is unset. Patching with null deletes the key.
	template := `{{with index .data "` + key + `"}}{{printf "%q" .}}{{else}}null{{end}}`
	originalJSON := ns.kubectlIn(namespace, "get", "configmap", configMap, "--output=go-template="+template)
	ns.t.Cleanup(func() { ns.patchConfig(namespace, configMap, key, originalJSON) })
}

func (ns *testNamespace) patchConfig(namespace, configMap, key, jsonValue string) {
	ns.t.Helper()
	ns.kubectlIn(namespace, "patch", "configmap", configMap, fmt.Sprintf(`--patch={"data": {%q: %s}}`, key, jsonValue))
}
