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
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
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

func (c *fakeCluster) setBrokerClass(class string) {
	broker := NewBroker(testNamespace, "default", "url: "+defaultBrokerURL)
	broker.Annotations = map[string]string{"eventing.knative.dev/broker.class": class}
	c.put(broker)
}

func TestNATSBrokerGetsASizeLimit(t *testing.T) {
	const nats = "NatsJetStreamBroker"
	for name, test := range map[string]struct {
		class, logger      string
		clusterLimit, want int64
	}{
		"NATS":                {class: nats, want: 700 << 10},
		"without bodies":      {class: nats, logger: "payload: None", want: 700 << 10},
		"another class":       {class: "Kafka"},
		"the logger's limit":  {class: nats, logger: "maxPayloadBytes: 2000000", want: 2000000},
		"the cluster's limit": {class: nats, clusterLimit: 3000000, want: 3000000},
		"KServe's profile":    {class: nats, logger: "profile: kserve"},
		"the Broker's URL":    {class: nats, logger: "url: " + defaultBrokerURL},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			c.patchBinding(bindingName, rolloutAlways, "spec: {logger: {"+test.logger+"}}")
			c.converge()
			c.config.Agent.MaxPayloadBytes = test.clusterLimit

			c.setBrokerClass(test.class)
			c.assertConvergeUpdatesNothing()
			c.submitTemplate("iris", &NewKnativeService("iris").Spec.Template)
			c.assertRevisionCount(2, "iris")
			c.assertEqual("polled limit", c.pollSettings("iris").MaxPayloadBytes, test.want)

			c.deployNewImage("iris")
			initial := sidecar.InitialSettings(&c.services["iris"].Spec.Template)
			c.assertEqual("limit of the next Revision", initial.MaxPayloadBytes, test.want)
		})
	}
}

func TestSizeLimitFollowsTheBrokerOfAnInferenceService(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	for _, class := range []string{"NatsJetStreamBroker", "Kafka"} {
		c.setBrokerClass(class)
		c.assertConvergeUpdatesNothing()
		c.assertEqual("presence of a limit for "+class, c.pollSettings(predictorName).MaxPayloadBytes > 0, class != "Kafka")
	}
	c.patchISVC(Logger("delivery: {maxInFlight: 4}"))
	c.converge()
	c.assertEqual("maxInFlight", c.pollSettings(predictorName).Delivery.MaxInFlight, 4)
	c.assertRevisionCount(1, predictorName)
}
