//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import "testing"

// TestInQueueProxy runs the main tests again, where Knative Serving runs our queue-proxy. It runs by itself.
func TestInQueueProxy(t *testing.T) {
	n := newNamespace(t)
	serving := "--namespace=knative-serving"
	// set changes a ConfigMap of Knative until the test ends.
	set := func(name, key, value string) {
		before := n.kubectl(serving, "get", "configmap", name, `--output=go-template={{with index .data "`+key+`"}}{{printf "%q" .}}{{else}}null{{end}}`)
		n.Cleanup(func() { n.kubectl(serving, "patch", "configmap", name, `--patch={"data": {"`+key+`": `+before+`}}`) })
		n.kubectl(serving, "patch", "configmap", name, `--patch={"data": {"`+key+`": "`+value+`"}}`)
	}
	set("config-features", "queueproxy.mount-podinfo", "allowed")
	set("config-deployment", "queue-sidecar-image", n.kubectl("--namespace=sidenote-system", "get", "configmap", "config-agent", "--output=jsonpath={.data.queue-proxy-image}"))
	// No pod with an agent's container gets ready.
	n.setAgentImage("registry.example.com/absent")
	t.Run("tests", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T){
			"example": TestExample, "contract": TestContract, "gRPC": TestGRPC, "transformer": TestTransformer, "cold start": TestColdStart,
			"live metadata": TestLiveMetadata, "bound services": TestBoundServices, "bind and unbind": TestBindAndUnbind,
		} {
			t.Run(name, test)
		}
	})
}
