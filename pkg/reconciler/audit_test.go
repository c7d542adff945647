/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// These tests hold what a team can and cannot do to a ClusterLoggerBinding and to the cluster's restrictions.

// Patches for a binding.
const (
	withBan       = "spec: {logger: {payload: None}}"
	withSink      = "spec: {logger: {url: http://audit.example}}"
	withEffectLog = "spec: {effect: Log}"
	withOnlyBan   = "spec: {logger: {payload: None, metadataAnnotations: null}}"
)

func TestBanHoldsOnlyDownwards(t *testing.T) {
	// The LoggerBinding "payloads" allows bodies, and "quiet" is the binding with the ban.
	for name, test := range map[string]struct {
		bindings []kubeObject
		winner   string
		// wantBan is what the status of the winner names. It is empty if the bodies are logged.
		wantBan string
		// These describe the binding "quiet". The CLI reads wantReason.
		wantReady, wantReason, wantMessage string
	}{
		"team against the cluster": {
			bindings:    []kubeObject{NewClusterBinding("audit", withSink), NewLoggerBinding("quiet", withOnlyBan)},
			winner:      "audit",
			wantReady:   "False",
			wantReason:  "BanOverruled",
			wantMessage: `ClusterLoggerBinding "audit" takes precedence, and logs the bodies`,
		},
		"team against a binding that sends to the team": {
			bindings:   []kubeObject{NewClusterBinding("audit"), NewLoggerBinding("quiet", withOnlyBan)},
			winner:     "audit",
			wantBan:    "in LoggerBinding quiet",
			wantReady:  "True",
			wantReason: "OnlyBans",
		},
		"team against a team": {
			bindings:   []kubeObject{NewLoggerBinding("quiet", withOnlyBan)},
			winner:     bindingName,
			wantBan:    "in LoggerBinding quiet",
			wantReady:  "True",
			wantReason: "OnlyBans",
		},
		"cluster against the cluster": {
			bindings:   []kubeObject{NewClusterBinding("audit"), NewClusterBinding("quiet", withOnlyBan, withEffectLog)},
			winner:     "audit",
			wantBan:    "in ClusterLoggerBinding quiet",
			wantReady:  "True",
			wantReason: "OnlyBans",
		},
		"ban that expects events too": {
			bindings:    []kubeObject{NewLoggerBinding("quiet", withBan, withSink)},
			winner:      bindingName,
			wantBan:     "in LoggerBinding quiet",
			wantReady:   "False",
			wantReason:  "OtherBindingApplies",
			wantMessage: "payload: None in either binding applies",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			for _, b := range test.bindings {
				c.put(b)
			}
			c.converge()

			isBanned := test.wantBan != ""
			c.assertEqual("the ban in running pods", c.pollSettings("iris").Payload == agentconfig.PayloadNone, isBanned)
			c.assertCondition(test.winner, apis.ConditionReady, "True")
			c.assertCondition(test.winner, v1beta1.LoggerValid, "True", test.wantBan)
			message := c.bindingStatus(test.winner).Subjects[0].Message
			if !strings.Contains(message, test.wantBan) || strings.Contains(message, "overrides") == isBanned {
				t.Errorf("got the message %q, want %q", message, test.wantBan)
			}
			c.assertCondition("quiet", apis.ConditionReady, test.wantReady, test.wantMessage)
			c.assertProblems(c.bindingStatus("quiet").Subjects[0].Problems, "SubjectsBound/"+test.wantReason)

			args := strings.Join(c.deployNewImage("iris").Spec.Containers[1].Args, " ")
			c.assertEqual("the ban in a new Revision", strings.Contains(args, "payload: None"), isBanned)

			c.deleteObject("quiet")
			c.converge()
			c.assertEqual("reason without the ban", c.getCondition(test.winner, v1beta1.LoggerValid).Reason, "")
		})
	}
}

// A shared sink is no help to a binding whose usage events nobody sends.
func TestOverriddenBindingLosesItsUsageEvents(t *testing.T) {
	const withUsage = "spec: {logger: {usageEvents: true}}"
	c := newClusterWithBoundServices(t, "iris")
	c.put(NewClusterBinding("audit", withSink))
	c.put(NewClusterBinding("billing", withSink, withUsage))
	c.converge()
	c.assertCondition("billing", apis.ConditionReady, "False", "sends no usage events", `set usageEvents: true in "audit"`)

	c.patchBinding("audit", withUsage)
	c.converge()
	c.assertCondition("billing", apis.ConditionReady, "True")
	c.assertProblems(c.bindingStatus("billing").Subjects[0].Problems, "SubjectsBound/SameSink")
}

// Whatever the cluster bans, a team is not told that its bodies are logged. A team that wants only the ban has it.
func TestTeamBanUnderClusterBan(t *testing.T) {
	for name, ban := range map[string]func(*fakeCluster){
		"in the audit":       func(c *fakeCluster) { c.patchBinding("audit", withBan, withSink) },
		"in another binding": func(c *fakeCluster) { c.put(NewClusterBinding("quiet", withBan)) },
		"in config-logger":   func(c *fakeCluster) { c.config.Logger.Payload = agentconfig.PayloadNone },
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			c.patchBinding(bindingName, withBan)
			c.put(NewClusterBinding("audit", withSink))
			ban(c)
			c.converge()

			c.assertEqual("payload", c.pollSettings("iris").Payload, agentconfig.PayloadNone)
			c.assertCondition(bindingName, apis.ConditionReady, "False", `"audit" takes precedence; to fix`)

			c.patchBinding(bindingName, withOnlyBan)
			c.converge()
			c.assertCondition(bindingName, apis.ConditionReady, "True")
		})
	}
}

func TestClusterBindingCountsServicesOfInferenceServices(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	c.createReadyService("claims", `metadata: {ownerReferences: [
  {apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, name: absent, uid: absent, controller: true}]}`)
	c.put(NewClusterBinding("audit", rolloutNow))
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.assertConvergeUpdatesNothing()

	c.assertSubjects("audit", "models/claims NotBound", "models/"+predictorName+" NotBound")
	c.assertProblems(c.bindingStatus("audit").Subjects[0].Problems, "SubjectsBound/OwnedByInferenceService")
	c.assertCondition("audit", apis.ConditionReady, "False", "2 of 2", `InferenceService "absent"`)
	c.assertSubjects(bindingName)

	// A binding with a sink expects events, even if they have no bodies.
	c.patchBinding("audit", withBan, "spec: {logger: {url: http://audit.example}}")
	c.converge()
	c.assertCondition("audit", apis.ConditionReady, "False")

	c.patchBinding("audit", withEffectLog, "spec: {logger: {url: null}}")
	c.converge()
	c.assertCondition("audit", apis.ConditionReady, "True")
	c.assertEqual("status.notBound", c.bindingStatus("audit").NotBound, int32(2))
	c.assertEqual("payload", c.pollSettings(predictorName).Payload, agentconfig.PayloadNone)
}

func TestAuditOfTheGuide(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	page, err := os.ReadFile("../../docs/guides/audit.md")
	c.must(err)
	example := regexp.MustCompile("```yaml\n([^`]*no-audit[^`]*)```").FindSubmatch(page)
	if example == nil {
		t.Fatal("the guide has no example of an audit")
	}

	c.putNamespace(testNamespace, "metadata: {labels: {stage: production}}")
	c.putNamespace("compliance")
	c.createReadyService("audited")
	c.createReadyService("private", `metadata: {labels: {example.com/no-audit: "true"}}`)
	c.put(FromYAML[bindingsv1beta1.ClusterLoggerBinding](string(example[1]), rolloutNow))
	c.put(NewLoggerBinding(bindingName, withBan, rolloutNow))
	c.convergeUntilReady("audited", "private")

	c.assertSubjects("audit", "models/audited Bound")
	c.assertCondition("audit", apis.ConditionReady, "True")
	c.assertEqual("the ban on audited", c.pollSettings("audited").Payload == agentconfig.PayloadNone, false)
	c.assertEqual("payload of private", c.pollSettings("private").Payload, agentconfig.PayloadNone)
}

func TestURIStaysWithinItsRef(t *testing.T) {
	const (
		brokerURL  = "https://ingress.example/models/default"
		brokerRef  = "ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}"
		slashRef   = "ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: slash}"
		serviceRef = "ref: {apiVersion: v1, kind: Service, name: default}"
	)
	// wantURL is empty if the sink is refused.
	for _, test := range []struct{ ref, uri, wantURL string }{
		{ref: brokerRef, uri: "/models/default", wantURL: brokerURL},
		{ref: brokerRef, uri: "/models/default/a", wantURL: brokerURL + "/a"},
		{ref: brokerRef, uri: "default/a..b", wantURL: brokerURL + "/a..b"},
		{ref: brokerRef, uri: "?a=b", wantURL: brokerURL + "?a=b"},
		{ref: serviceRef, uri: "/route", wantURL: "http://default.models.svc.cluster.local/route"},
		{ref: slashRef, uri: "a", wantURL: brokerURL + "/a"},
		{ref: slashRef, uri: "../other"},
		{ref: slashRef, uri: "..%2Fother"},
		{ref: serviceRef, uri: "//elsewhere.example/route"},
		{ref: brokerRef, uri: "//elsewhere.example/models/default"},
		{ref: brokerRef, uri: "//ingress.example:8443/models/default"},
		{ref: brokerRef, uri: "/team-b/default"},
		{ref: brokerRef, uri: "/models/default-2"},
		{ref: brokerRef, uri: "other"},
		{ref: brokerRef, uri: "/models/default/../other"},
		{ref: brokerRef, uri: "/models/default/%2e%2e/other"},
	} {
		t.Run(test.uri, func(t *testing.T) {
			destination := "{" + test.ref + ", uri: '" + test.uri + "'}"
			c := newClusterWithBoundServices(t, "iris")
			c.putBroker("default", "url: "+brokerURL)
			c.putBroker("slash", "url: "+brokerURL+"/")

			c.patchBinding(bindingName, "spec: {logger: {delivery: {deadLetterSink: "+destination+"}}}")
			c.converge()
			c.assertSinkURL("iris", brokerURL)
			var deadLetterURL string
			if sink := c.pollSettings("iris").Delivery.DeadLetterSink; sink != nil {
				deadLetterURL = sink.URL
			}
			c.assertEqual("dead letter sink", deadLetterURL, test.wantURL)

			c.patchBinding(bindingName, "spec: {logger: {sink: "+destination+"}}")
			c.converge()
			if test.wantURL != "" {
				c.assertSinkURL("iris", test.wantURL)
				return
			}
			c.assertLoggingDisabled("iris")
			c.assertCondition(bindingName, v1beta1.SinkResolved, "False/SinkNotAllowed", "its uri leaves")
			c.assertCondition(bindingName, v1beta1.LoggerValid, "False/SinkNotAllowed", "dead letter sink")

			// The cluster's administrator is not restricted.
			c.config.Logger.DefaultSink = *FromYAML[duckv1.Destination](destination)
			c.patchBinding(bindingName, "spec: {logger: {sink: null}}")
			c.converge()
			c.assertCondition(bindingName, v1beta1.SinkResolved, "True")
		})
	}
}
