/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	fakekube "k8s.io/client-go/kubernetes/fake"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	kubeclient "knative.dev/pkg/client/injection/kube/client"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

const withRedact = "spec: {logger: {redact: {fields: [salary]}}}"

func TestClusterRedactsWhileEachTeamKeepsItsSink(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, "spec: {logger: {url: http://team.example, redact: {values: [email]}}}")
	c.put(NewClusterBinding("a-privacy", withRedact))
	c.config.Logger.Redact.Patterns = []string{"BADGE=B[0-9]+"}
	c.assertConvergeUpdatesNothing()

	c.assertSinkURL("iris", "http://team.example")
	c.assertEqual("payload", c.pollSettings("iris").Payload, agentconfig.PayloadAll)
	c.assertEqual("rules", c.pollSettings("iris").Redact.Merged(),
		agentconfig.Redact{Fields: []string{"salary"}, Values: []string{"email"}, Patterns: []string{"BADGE=B[0-9]+"}})
	c.assertCondition("a-privacy", apis.ConditionReady, "True")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")
	c.assertCondition(bindingName, v1beta1.LoggerValid, "True/Restricted", "redact in ClusterLoggerBinding a-privacy")
	c.assertEqual("restrictions", c.bindingStatus(bindingName).Subjects[0].Restrictions,
		[]string{"redact in ClusterLoggerBinding a-privacy"})

	c.assertSubjects("a-privacy", "models/iris Bound")

	c.deleteObject(bindingName)
	c.converge()
	c.assertLoggingDisabled("iris")
	c.assertSubjects("a-privacy")
}

func TestOptOutSurvivesANewBinding(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, "spec: {logger: {payloadOptOutHeader: X-No-Log}}")
	c.put(NewLoggerBinding("a-new", "spec: {logger: {payloadOptOutHeader: X-Private}}"))
	c.converge()
	c.assertEqual("headers", c.pollSettings("iris").OptOutHeaders, []string{"X-Private", "X-No-Log"})

	c.put(NewClusterBinding("audit", withSink))
	c.converge()
	c.assertEqual("headers under an audit", len(c.pollSettings("iris").OptOutHeaders), 0)
	c.assertCondition(bindingName, apis.ConditionReady, "False", "despite payloadOptOutHeader in this binding")
}

func TestClusterRestrictsInferenceServices(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	c.put(NewClusterBinding("privacy", withRedact, "spec: {logger: {payloadOptOutHeader: X-No-Log}}"))
	c.put(NewLoggerBinding("quiet", withOnlyBan))
	c.assertConvergeUpdatesNothing()

	settings := c.pollSettings(predictorName)
	c.assertEqual("payload", settings.Payload, agentconfig.PayloadAll)
	c.assertEqual("fields", settings.Redact.Merged().Fields, []string{"salary"})
	c.assertEqual("header", settings.OptOutHeaders, []string{"X-No-Log"})
	c.assertCondition("privacy", apis.ConditionReady, "True")
	isvc := c.listers.Indexer(new(v1beta1.InferenceService)).List()[0].(*v1beta1.InferenceService)
	c.assertEqual("restrictions", isvc.Status.Logger.Restrictions,
		[]string{"payloadOptOutHeader in ClusterLoggerBinding privacy", "redact in ClusterLoggerBinding privacy"})
}

// Running sidecars would keep settings that lack the restriction.
func TestRestrictionSwitchesAnInvalidLoggerOff(t *testing.T) {
	for name, restrict := range map[string]func(*fakeCluster){
		"redact":        func(c *fakeCluster) { c.put(NewClusterBinding("privacy", withRedact)) },
		"config-logger": func(c *fakeCluster) { c.config.Logger.Redact.Values = []string{"email"} },
		"opt-out": func(c *fakeCluster) {
			c.put(NewLoggerBinding("z", "spec: {logger: {payloadOptOutHeader: X-No-Log}}"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			c.patchBinding(bindingName, "spec: {logger: {paths: [invalid]}}")
			c.converge()
			c.assertSinkURL("iris", defaultBrokerURL)

			restrict(c)
			c.converge()
			c.assertLoggingDisabled("iris")
		})
	}
}

func TestExternalNameCountsAsItsHost(t *testing.T) {
	const (
		ref     = "sink: {ref: {apiVersion: v1, kind: Service, name: alias}}"
		byRoute = "metadata: {ownerReferences: [{apiVersion: serving.knative.dev/v1, kind: Route, controller: true}]}"
	)
	allowed := []string{"*.example.com", "*.models.svc.cluster.local", "*.models"}
	for name, test := range map[string]struct {
		logger, host, patch string
		hosts               []string
		isDenied            bool
		// want is a part of the reason for the refusal, or empty.
		want string
	}{
		"no restriction":        {logger: ref, host: "elsewhere.test"},
		"allowed host":          {logger: ref, host: "sink.example.com.", hosts: allowed},
		"other host":            {logger: ref, host: "elsewhere.test", hosts: allowed, want: `"elsewhere.test"`},
		"by its URL":            {logger: "url: http://alias.models:80", host: "elsewhere.test", hosts: allowed, want: "alias"},
		"chain":                 {logger: ref, host: "next.models.svc.cluster.local", hosts: allowed, want: "models/next"},
		"loop":                  {logger: ref, host: "alias.models.svc.cluster.local", hosts: allowed, want: "leads through"},
		"other namespace":       {logger: ref, host: "sink.team-b.svc.cluster.local", isDenied: true, want: "team-b/sink"},
		"own namespace":         {logger: ref, host: "sink.models.svc.cluster.local", isDenied: true},
		"outside of namespaces": {logger: ref, host: "example.com", isDenied: true},
		"Knative's ingress":     {logger: ref, host: "kourier.ingress.svc.cluster.local", patch: byRoute, hosts: allowed},
		"claims to be Knative":  {logger: ref, host: "elsewhere.test", patch: byRoute, hosts: allowed, want: "elsewhere"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			client := fakekube.NewSimpleClientset()
			c.ctx = context.WithValue(c.ctx, kubeclient.Key{}, client)
			c.restartControllers()
			services := client.CoreV1().Services(testNamespace)
			put := func(name, spec, patch string) {
				meta := "metadata: {name: " + name + ", namespace: models}"
				_ = services.Delete(c.ctx, name, metav1.DeleteOptions{})
				_, err := services.Create(c.ctx, FromYAML[corev1.Service](meta, spec, "{"+patch+"}"), metav1.CreateOptions{})
				c.must(err)
				c.put(FromYAML[duckv1.AddressableType](meta))
			}
			c.config.Logger.AllowedURIHosts = test.hosts
			if test.isDenied {
				c.config.Logger.CrossNamespaceSinks = config.CrossNamespaceDenied
			}
			put("next", "spec: {type: ExternalName, externalName: elsewhere.test}", "")
			put("alias", "spec: {type: ClusterIP}", "")
			c.patchBinding(bindingName, "spec: {logger: {"+test.logger+"}}")
			c.converge()
			c.assertCondition(bindingName, v1beta1.SinkResolved, "True")

			put("alias", "spec: {type: ExternalName, externalName: "+test.host+"}", test.patch)
			c.converge()
			if test.want == "" {
				c.assertCondition(bindingName, v1beta1.SinkResolved, "True")
				return
			}
			c.assertCondition(bindingName, v1beta1.SinkResolved, "False/SinkNotAllowed", "ExternalName", test.want)
			c.assertLoggingDisabled("iris")
		})
	}
}
