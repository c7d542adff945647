/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// handleSinkGet is the reactor for the webhook's reads of sinks.
func (c *fakeCluster) handleSinkGet(action clienttesting.Action) (bool, runtime.Object, error) {
	_, lister, _ := c.listers.Get(c.ctx, action.GetResource())
	sink, err := lister.ByNamespace(action.GetNamespace()).Get(action.(clienttesting.GetAction).GetName())
	if err != nil {
		return true, nil, err
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(sink)
	return true, &unstructured.Unstructured{Object: object}, err
}

// No controller runs in this test, so the bindings have no status.
func TestRevisionHasTheAddressOfItsSink(t *testing.T) {
	const audience = "eventing.knative.dev/broker/models/oidc"
	broker := func(name string) string {
		return "spec: {logger: {sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: " + name + "}}}}"
	}
	for name, test := range map[string]struct {
		binding kubeObject
		want    agentconfig.Destination
	}{
		"each namespace's Broker": {NewClusterBinding("all"), agentconfig.Destination{URL: defaultBrokerURL}},
		"a LoggerBinding":         {NewLoggerBinding("all"), agentconfig.Destination{URL: defaultBrokerURL}},
		"a URL":                   {NewClusterBinding("all", withSinkURL), agentconfig.Destination{URL: "http://collector.example"}},
		"a token":                 {NewClusterBinding("all", broker("oidc")), agentconfig.Destination{URL: "http://oidc", Audience: audience}},
		"no address yet":          {NewClusterBinding("all", broker("later")), agentconfig.Destination{URL: agentconfig.Unresolved}},
		"a forbidden host":        {NewClusterBinding("all", "spec: {logger: {url: http://other.example}}"), agentconfig.Destination{}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			c.config.Logger.AllowedURIHosts = []string{"collector.example"}
			c.putBroker("oidc", "url: http://oidc, audience: "+audience)
			c.put(test.binding)

			object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(NewKnativeService("iris"))
			c.must(err)
			manifest := &unstructured.Unstructured{Object: object}
			manifest.SetAPIVersion("serving.knative.dev/v1")
			manifest.SetKind("Service")
			stored := c.create(manifest)
			template := &toService(t, stored).Spec.Template
			c.assertEqual("sink", sidecar.InitialSettings(template).Sink, test.want)
			c.assertEqual("token", sidecar.GetInjectionRecord(template).Agent.Audience, test.want.Audience)

			// KServe compares the stored template with the result of a dry run, whatever has become of the sink.
			for _, name := range []string{"default", "oidc", "later"} {
				c.putBroker(name, "url: http://moved")
			}
			c.assertEqual("template of a dry run", &toService(t, c.dryRun(stored, manifest)).Spec.Template, template)
		})
	}
}
