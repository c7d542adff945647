/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

const (
	billingLogger = `logger: {usageEvents: true, sampling: {percent: "5", of: Bodies}}`
	withBilling   = "spec: {" + billingLogger + "}"
)

// forgetSettingsVersion makes a service's latest Revision one of a release that recorded no settings version.
func (c *fakeCluster) forgetSettingsVersion(name string, generation int) {
	c.t.Helper()
	for _, object := range []*metav1.ObjectMeta{
		&c.services[name].Spec.Template.ObjectMeta, &c.revisions[revisionName(name, generation)].ObjectMeta,
	} {
		record := object.Annotations[bindings.RecordAnnotationKey]
		object.Annotations[bindings.RecordAnnotationKey] = strings.Replace(record, fmt.Sprintf(`,"settingsVersion":%d`, agentconfig.SettingsVersion), "", 1)
	}
	c.putService(c.services[name]) // Updates the informer's copy.
}

func TestBillingFieldsCreateNoRevision(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, rolloutAlways)
	c.patchBinding(bindingName, withBilling)
	c.assertConvergeUpdatesNothing()
	c.submitTemplate("iris", &NewKnativeService("iris").Spec.Template)
	c.assertRevisionCount(2, "iris")

	settings := c.pollSettings("iris")
	c.assertEqual("usageEvents", settings.UsageEvents, true)
	c.assertEqual("sampling", settings.Sampling, agentconfig.Sampling{Percent: 5, Of: agentconfig.SampleBodies})
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")

	// The next upgrade outdates the image, but the sidecar still knows the fields.
	c.patchBinding(bindingName, rolloutNow)
	c.config.Agent.Image = upgradedImage
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/Behind")
}

func TestStatusNamesEachRevisionThatIgnoresFields(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName, `spec: {logger: {usageEvents: false, sampling: {percent: "5", of: Exchanges}}}`)
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/Behind")

	const ignored = "the sidecars of Revision iris-00002 are outdated, and ignore sampling.of and usageEvents"
	c.patchBinding(bindingName, withBilling)
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", ignored, "create a new Revision")
	c.assertCondition(bindingName, apis.ConditionReady, "True")

	c.patchBinding(bindingName, rolloutAlways)
	c.convergeUntilReady("iris")
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")

	c.patchService("iris", "spec: {traffic: [{percent: 100}, {revisionName: iris-00002, tag: old}]}")
	c.convergeUntilReady("iris")
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", ignored, "remove the tag old")
}

func TestStatusNamesAnIgnoredMaxInFlight(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName, "spec: {logger: {delivery: {maxInFlight: 4}}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/Behind")

	c.forgetSettingsVersion("iris", 2)
	c.converge()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", "ignore delivery.maxInFlight")
}

func TestQueueProxyIgnoresFieldsUntilKnativeUpgradesIt(t *testing.T) {
	const upgraded = "sidenote-queue-proxy:v2"
	c := newClusterWithServices(t, "iris")
	c.setQueueProxyImage(sidenoteQueueProxyImage)
	c.config.Agent.QueueProxyImage = upgraded
	c.put(NewLoggerBinding(bindingName, rolloutNow, withBilling))
	c.convergeUntilReady("iris")
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", "queue-sidecar-image: "+upgraded)

	c.setQueueProxyImage(upgraded)
	c.config.Agent.QueueProxyImage = upgraded
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")
}

func TestInferenceServiceNamesTheRevisionThatIgnoresFields(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	c.forgetSettingsVersion(predictorName, 1)
	c.config.Agent.Image = upgradedImage
	c.updateISVC(Predictor(billingLogger))
	c.converge()

	c.assertRevisionCount(1, predictorName)
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "False/FieldsIgnored", revisionName(predictorName, 1), "usageEvents")
	c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
}

func TestStatusNamesTheRevisionThatIgnoresSources(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName,
		"spec: {logger: {metadata: [{attribute: a, responseField: score, scale: 10}, {attribute: b, baggage: b}]}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", "iris-00002", "attributes from the response")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertEqual("scale", c.pollSettings("iris").Attributes[0].Scale, int32(10))
}

func TestStatusSaysThatAnEarlierSidecarOmitsBodies(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, rolloutOnNextChange)
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName, "spec: {logger: {redact: {pseudonyms: [userid]}}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/PseudonymKeyMissing", "do not mount the Secret")

	c.forgetSettingsVersion("iris", 2)
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/PseudonymKeyMissing", "iris-00002", "omit all bodies")
}

func TestStatusNamesTheRevisionThatIgnoresAWildcard(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName, "spec: {logger: {metadata: [{attribute: a, responseField: results.*.flagged}]}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", "iris-00002", "whose path has *")
	c.assertEqual("path", c.pollSettings("iris").Attributes[0].ResponseField, "results.*.flagged")
}

func TestConditionsReachRunningPods(t *testing.T) {
	const withCondition = `spec: {logger: {sampling: {percent: "5", always: [durationms > 10000]}}}`
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, withCondition)
	c.assertConvergeUpdatesNothing()
	c.assertEqual("sampling.always", c.pollSettings("iris").Sampling.Always, []string{"durationms > 10000"})
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")

	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/FieldsIgnored", "iris-00002", "ignore sampling.always")
}
