/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"strings"
	"testing"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

const (
	rolloutAlways = "spec: {rollout: Always}"
	upgradedImage = "agent:upgraded"
)

func (c *fakeCluster) assertOutdated(want int64) {
	c.t.Helper()
	got, err := c.bindingReconciler.CountOutdated(c.ctx, c)
	c.must(err)
	c.assertEqual("number of services with outdated sidecars", got, want)
}

func (c *fakeCluster) assertImages(serviceName string, want ...string) {
	c.t.Helper()
	var got []string
	for _, container := range c.services[serviceName].Spec.Template.Spec.Containers {
		got = append(got, container.Image)
	}
	c.assertEqual("images of "+serviceName, got, want)
}

func TestAlwaysReplacesOutdatedSidecars(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	c := newClusterWithBoundServices(t, names...)
	digest := "model@sha256:" + strings.Repeat("1", 64)
	revision := c.revisions[revisionName("a", 2)]
	revision.Status.ContainerStatuses = []servingv1.ContainerStatus{{Name: revision.Spec.Containers[0].Name, ImageDigest: digest}}

	c.patchBinding(bindingName, rolloutAlways)
	c.assertConvergeUpdatesNothing()
	c.assertOutdated(0)

	c.patchBinding(bindingName, rolloutNow)
	c.config.Agent.Image = upgradedImage
	c.assertConvergeUpdatesNothing()
	c.assertOutdated(4)

	c.patchBinding(bindingName, rolloutAlways)
	c.assertConvergeUpdates("a", "b", "c")
	c.assertCondition(bindingName, apis.ConditionReady, "Unknown")
	c.assertEqual("status.newRevisions", c.bindingStatus(bindingName).NewRevisions, []string{"d"})
	c.assertOutdated(4) // The old Revisions still serve.

	c.markReady("a", "b", "c")
	c.assertConvergeUpdates("d")
	c.assertOutdated(1)
	c.convergeUntilReady("d")
	c.assertOutdated(0)
	c.assertRevisionCount(3, names...)
	c.assertImages("a", digest, upgradedImage)
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "True")

	// The owner's unchanged manifest creates no Revision, and the next upgrade keeps the digest too.
	c.submitTemplate("a", &NewKnativeService("a").Spec.Template)
	c.restartControllers()
	c.assertConvergeUpdatesNothing()
	c.assertRevisionCount(3, "a")
	c.config.Agent.Image = "agent:next"
	c.converge()
	c.assertImages("a", digest, "agent:next")
}

func TestAlwaysInjectsAsNowDoes(t *testing.T) {
	c := newClusterWithServices(t, "iris")
	c.put(NewLoggerBinding(bindingName, rolloutAlways))
	c.assertConvergeUpdates("iris")
}

func TestAlwaysNamesWhatItSkips(t *testing.T) {
	const kserve = `metadata: {ownerReferences: [
  {apiVersion: serving.kserve.io/v1beta1, kind: InferenceService, name: iris, uid: iris, controller: true}]}`
	patch := func(patch string) func(*fakeCluster) {
		return func(c *fakeCluster) {
			c.patchService("iris", patch)
			c.markReady("iris")
		}
	}
	for want, prepare := range map[string]func(*fakeCluster){
		"routes no traffic to the latest": patch("spec: {traffic: [{revisionName: iris-00002, percent: 100}]}"),
		"KServe's InferenceService iris":  patch(kserve),
		"ResourceQuota":                   func(c *fakeCluster) { c.put(smallQuota.DeepCopy()) },
		"is not ready":                    func(c *fakeCluster) { c.markFailed("iris") },
	} {
		t.Run(want, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			prepare(c)
			c.config.Agent.Image = upgradedImage
			c.patchBinding(bindingName, rolloutAlways)
			c.assertConvergeUpdatesNothing()

			c.assertSubjects(bindingName, "iris Waiting")
			c.assertCondition(bindingName, "SubjectsBound", "True/Waiting", "iris: the rollout skips", want)
			c.assertOutdated(1)
		})
	}
}

func TestAlwaysLeavesAPinnedRevision(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchService("iris", "spec: {traffic: [{percent: 10}, {revisionName: iris-00002, percent: 90}]}")
	c.markReady("iris")
	c.config.Agent.Image = upgradedImage
	c.patchBinding(bindingName, rolloutAlways)
	c.convergeUntilReady("iris")

	c.assertRevisionCount(3, "iris")
	const want = "90% of the traffic goes to Revision iris-00002, which has an outdated sidecar"
	c.assertCondition(bindingName, "SubjectsBound", "True/Waiting", want)
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/Behind", want)
	c.assertOutdated(1)
}

func TestAlwaysHaltsAtAWrongImageUntilItIsCorrected(t *testing.T) {
	c := newClusterWithBoundServices(t, "a", "b", "c", "d")
	c.patchBinding(bindingName, rolloutAlways)
	c.config.Agent.Image = "agent:misspelled"
	c.assertConvergeUpdates("a", "b", "c")
	c.markFailed("a", "b", "c")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, "SubjectsBound", "Unknown", "halted")

	c.config.Agent.Image = AgentImage
	c.assertConvergeUpdates("a", "b", "c")
	c.convergeUntilReady("a", "b", "c")
	c.assertRevisionCount(2, "d")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
}

func TestAlwaysLeavesQueueProxyToKnative(t *testing.T) {
	c := newClusterWithServices(t, "iris")
	c.setQueueProxyImage(sidenoteQueueProxyImage)
	c.put(NewLoggerBinding(bindingName, rolloutAlways))
	c.convergeUntilReady("iris")
	c.assertOutdated(0)

	c.config.Agent.Image, c.config.Agent.QueueProxyImage = upgradedImage, "sidenote-queue-proxy:v2"
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, "SubjectsBound", "True/Waiting", "queue-sidecar-image: sidenote-queue-proxy:v2")
	c.assertOutdated(1)
}

func TestOutdatedSidecarsOutsideOfBindingsAreCounted(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	c.createReadyService("iris")
	c.put(NewClusterBinding("audit", rolloutAlways))
	c.convergeUntilReady("iris")
	c.deleteObject("audit")
	c.createReadyService("unlogged")
	c.put(NewClusterBinding("audit", rolloutAlways,
		"spec: {selector: {matchExpressions: [{key: serving.kubeflow.org/inferenceservice, operator: Exists}]}}"))

	c.config.Agent.Image = upgradedImage
	c.assertConvergeUpdatesNothing()
	c.assertOutdated(2)

	c.updateISVC(Predictor("timeout: 7"))
	c.convergeUntilReady(predictorName)
	c.assertOutdated(1)
}
