/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"knative.dev/pkg/apis"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// Patches for a binding.
const (
	amends         = "spec: {effect: Amend, logger: {metadataAnnotations: null}}"
	withCostCenter = "spec: {logger: {metadata: [{attribute: costcenter, namespaceLabel: example.com/cost-center}]}}"
	withSite       = "spec: {logger: {metadata: [{attribute: site, value: berlin}]}}"
)

// inProduction is a patch for a namespace.
const inProduction = "metadata: {labels: {stage: production, example.com/cost-center: '4711'}}"

// putExample adds the ClusterLoggerBinding of a guide that has the given name.
func (c *fakeCluster) putExample(guide, name string) {
	c.t.Helper()
	page, err := os.ReadFile("../../docs/guides/" + guide)
	c.must(err)
	example := regexp.MustCompile("```yaml\n([^`]*  name: " + name + "\n[^`]*)```").FindSubmatch(page)
	if example == nil {
		c.t.Fatalf("%s has no binding %s", guide, name)
	}
	c.put(FromYAML[bindingsv1beta1.ClusterLoggerBinding](string(example[1]), "metadata: {uid: "+name+"}"))
}

func TestAmendmentsOfTheGuidesOnlyAdd(t *testing.T) {
	c := newClusterWithServices(t, "iris", "medical")
	c.putNamespace(testNamespace, inProduction)
	c.put(NewLoggerBinding(bindingName, rolloutNow, "spec: {subject: {name: iris, selector: null}}",
		"spec: {logger: {url: http://team.example, redact: {fields: [bonus]}}}"))
	c.convergeUntilReady("iris")

	c.putExample("bind-services.md", "privacy")
	c.putExample("metadata.md", "billing")
	c.assertConvergeUpdatesNothing()

	c.assertSinkURL("iris", "http://team.example")
	c.assertEqual("fields", c.pollSettings("iris").Redact.Merged().Fields, []string{"bonus", "salary"})
	c.assertNewPod("iris", 2, attributes{"team": "ai", "costcenter": "4711"})
	c.assertEqual("containers of the unlogged model", len(c.deployNewImage("medical").Spec.Containers), 1)
	c.converge()
	for _, name := range []string{"privacy", "billing"} {
		c.assertCondition(name, apis.ConditionReady, "True")
		c.assertCondition(name, bindingsv1beta1.SubjectsBound, "True/Amended", "amends 1 of 2")
		c.assertSubjects(name, "models/iris Bound")
		status := c.bindingStatus(name)
		c.assertEqual("counts", []int32{status.Bound, status.Waiting, status.NotBound}, []int32{1, 0, 0})
	}
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertCondition(bindingName, v1beta1.MetadataReady, "True")
}

func TestTeamCannotClaimAReservedAttribute(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName,
		"spec: {logger: {metadata: [{attribute: costcenter, value: claimed}, {attribute: site, value: claimed}]}}")
	c.deployImage("model:v2")
	c.deployImage("model:v3", routeTo(3))
	c.assertNewPod("iris", 3, attributes{"team": "ai", "costcenter": "claimed", "site": "claimed"})

	c.put(NewClusterBinding("billing", amends, withCostCenter))
	c.put(NewClusterBinding("sites", amends, withSite))
	c.assertConvergeUpdatesNothing()
	for revision := 2; revision <= 4; revision++ {
		c.assertNewPod("iris", revision, attributes{"team": "ai", "site": "berlin"})
	}
	c.assertCondition("billing", v1beta1.MetadataReady, "False", "models/iris", "not found on the namespace")
	c.assertCondition("billing", apis.ConditionReady, "True")
	c.assertCondition("sites", v1beta1.MetadataReady, "True")
	c.assertCondition(bindingName, v1beta1.MetadataReady, "False", "reserved by ClusterLoggerBinding billing")

	c.putNamespace(testNamespace, inProduction)
	c.assertConvergeUpdatesNothing()
	c.assertNewPod("iris", 3, attributes{"team": "ai", "site": "berlin", "costcenter": "4711"})
}

func TestAmendmentsOfAnInferenceService(t *testing.T) {
	subject := func(fields string) string { return "spec: {subject: {" + fields + "}}" }
	byLabel := "spec: {selector: {matchLabels: {tier: gold}}}"
	team := func(patches ...string) kubeObject {
		return NewLoggerBinding("b", append(patches, amends, withRedact, withSite)...)
	}
	cluster := func(patches ...string) kubeObject {
		return NewClusterBinding("b", append(patches, amends, withRedact, withSite)...)
	}
	for name, test := range map[string]struct {
		binding               kubeObject
		lacksLabel, isAmended bool
	}{
		"cluster":                  {binding: cluster(byLabel), isAmended: true},
		"cluster, no label":        {binding: cluster(), lacksLabel: true, isAmended: true},
		"cluster, another model":   {binding: cluster("spec: {selector: {matchLabels: {tier: silver}}}")},
		"cluster, elsewhere":       {binding: cluster("spec: {namespaceSelector: {matchLabels: {a: b}}}"), lacksLabel: true},
		"audit, no label":          {binding: NewClusterBinding("b", withRedact, withSite), lacksLabel: true},
		"team":                     {binding: team(), isAmended: true},
		"team, by its name":        {binding: team(subject("selector: null, name: " + isvcName)), isAmended: true},
		"team, by its service":     {binding: team(subject("selector: null, name: " + predictorName)), isAmended: true},
		"team, no label":           {binding: team(), lacksLabel: true},
		"team's binding that logs": {binding: NewLoggerBinding("b", withRedact, withSite)},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t)
			c.patchISVC("metadata: {labels: {tier: gold}}")
			if test.lacksLabel {
				c.putNamespace(testNamespace, withoutOptIn)
			}
			c.put(test.binding)
			c.assertConvergeUpdatesNothing()

			settings := c.pollSettings(predictorName)
			c.assertEqual("redaction", slices.Contains(settings.Redact.Merged().Fields, "salary"), test.isAmended)
			c.assertEqual("the attribute", settings.Metadata["site"] == "berlin", test.isAmended)
			c.assertEqual("status.bound is 1", c.bindingStatus("b").Bound == 1, test.isAmended)
			c.assertCondition(isvcName, v1beta1.MetadataReady, "True")
			c.assertRevisionCount(1, predictorName)

			c.updateISVC(withoutLogger)
			c.assertLoggingDisabled(predictorName)
			c.assertEqual("status.bound without a logger", c.bindingStatus("b").Bound, int32(0))
		})
	}
}

func TestWhenATeamYields(t *testing.T) {
	for name, test := range map[string]struct {
		audit, defaultSinkNamespace string
		yields                      bool
	}{
		"team's default sink":  {audit: "{}"},
		"named default sink":   {audit: "{}", defaultSinkNamespace: testNamespace},
		"another default sink": {audit: "{}", defaultSinkNamespace: "central", yields: true},
		"url":                  {audit: withSink, yields: true},
		"names the team's sink": {
			audit:  "spec: {logger: {sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}}}",
			yields: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			c.putNamespace("central")
			c.config.Logger.DefaultSink.Ref.Namespace = test.defaultSinkNamespace
			c.put(NewLoggerBinding("rules", amends, withRedact))
			c.put(NewLoggerBinding("tags", amends, withSite))
			c.put(NewClusterBinding("audit", test.audit))
			c.assertConvergeUpdatesNothing()

			settings := c.pollSettings("iris")
			c.assertEqual("lack of rules", settings.Redact.IsZero(), test.yields)
			c.assertEqual("lack of the attribute", settings.Metadata["site"] == "", test.yields)
			c.assertCondition("audit", apis.ConditionReady, "True")
			if !test.yields {
				c.assertCondition("audit", v1beta1.LoggerValid, "True/Restricted", "models/iris", "LoggerBinding rules")
				c.assertCondition("rules", apis.ConditionReady, "True")
				c.assertCondition("tags", apis.ConditionReady, "True")
				return
			}
			c.assertEqual("message", c.bindingStatus("audit").Subjects[0].Message,
				"this binding overrides redact in LoggerBinding rules")
			c.assertProblems(c.bindingStatus("rules").Subjects[0].Problems, "SubjectsBound/BanOverruled")
			c.assertCondition("tags", apis.ConditionReady, "False", "without the attributes of this binding")
		})
	}
}

func TestLargeAuditNamesTheRestrictedService(t *testing.T) {
	c := newFakeCluster(t)
	for i := range 101 {
		c.createReadyService(fmt.Sprintf("m%03d", i))
	}
	c.put(NewClusterBinding("audit"))
	c.put(NewLoggerBinding("quiet", amends, withBan, "spec: {subject: {selector: null, name: m100}}"))
	c.converge()
	first := c.bindingStatus("audit").Subjects[0]
	c.assertEqual("first subject", first.Name, "m100")
	c.assertEqual("its restrictions", first.Restrictions, []string{"payload: None in LoggerBinding quiet"})
}

func TestAmendmentNamesSidecarsThatCannotApplyIt(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, rolloutOnNextChange)
	c.put(NewClusterBinding("privacy", withRedact))
	c.ctx = settingsroot.ToContext(c.ctx, settingsroot.Root{PublicKey: "another"})
	c.converge()
	c.assertCondition("privacy", apis.ConditionReady, "False", "models/iris", "accept no settings")
}

func TestAttributesDoNotReachAnInvalidLogger(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, "spec: {logger: {paths: [invalid]}}")
	c.put(NewClusterBinding("sites", amends, withSite))
	c.converge()
	c.assertEqual("attributes", c.pollSettings("iris").Metadata, attributes{"team": "ai"})
	c.assertCondition("sites", apis.ConditionReady, "False", "its logger is invalid")
}

// An earlier release has stored this binding, which logged.
func TestBindingThatOnlyRestrictsStopsLogging(t *testing.T) {
	c := newClusterWithServices(t, "iris")
	c.put(NewClusterBinding("privacy", withRedact, rolloutNow, "spec: {effect: Log}"))
	c.convergeUntilReady("iris")
	c.assertSinkURL("iris", defaultBrokerURL)

	c.createReadyService("other")
	c.patchBinding("privacy", "spec: {effect: null}")
	c.assertConvergeUpdatesNothing()
	c.assertLoggingDisabled("iris")
	c.assertCondition("privacy", bindingsv1beta1.SubjectsBound, "True/Amended", "amends 0 of 2")
	c.assertCondition("privacy", v1beta1.LoggerValid, "False/Ignored", "spec.rollout")

	// The upgrade step keeps the events.
	c.put(NewLoggerBinding(bindingName, "spec: {subject: {selector: null, name: iris}}"))
	c.assertConvergeUpdatesNothing()
	c.assertSinkURL("iris", defaultBrokerURL)
	c.assertEqual("rules", c.pollSettings("iris").Redact.Merged(), agentconfig.Redact{Fields: []string{"salary"}})
}
