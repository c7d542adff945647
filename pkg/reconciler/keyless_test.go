/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"net/http"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// introduceKeys is the upgrade after which new sidecars get a key. It must create no Revision, which can cost a GPU.
func (c *fakeCluster) introduceKeys() {
	c.t.Helper()
	c.ctx = settingsroot.ToContext(c.ctx, settingsroot.Root{PrivateKey: rootKey})
	c.assertConvergeUpdatesNothing()
}

func TestPollWithoutAKeyTurnsLoggingOff(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.introduceKeys()

	// A sidecar that has run since before the upgrade has an ETag of the earlier controller.
	poll := agentconfig.Poll{Service: testNamespace + "/iris", Nonce: "1", ETag: `"4711-18c5f0a2b3d4e5f6;a1;b2"`}
	status, answer := c.settingsServer.Respond(c.ctx, poll, "")
	c.assertEqual("status", status, http.StatusOK)
	c.must(answer.Verify(agentconfig.FormatRoot(rootKey), poll))
	settings, err := agentconfig.ParseSettings(answer.YAML)
	c.must(err)
	c.assertEqual("settings", settings, agentconfig.Settings{Off: true})

	poll.ETag = answer.ETag
	status, _ = c.settingsServer.Respond(c.ctx, poll, "")
	c.assertEqual("status of the next poll", status, http.StatusNotModified)
}

// The sidecars of 0.3 and 0.4 would accept the answer that logging is off.
func TestDroppingTheKeyFromAPollTurnsNoLoggingOff(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.introduceKeys()

	poll := agentconfig.Poll{Service: testNamespace + "/iris", Nonce: "1"}
	status, answer := c.settingsServer.Respond(c.ctx, poll, settingsroot.FromContext(c.ctx).PollKey(testNamespace))
	c.assertEqual("status with the key", status, http.StatusOK)

	poll.ETag = answer.ETag
	for _, poll.Service = range []string{poll.Service, "absent/absent"} {
		status, answer = c.settingsServer.Respond(c.ctx, poll, "")
		c.assertEqual("status for "+poll.Service, status, http.StatusUnauthorized)
		c.assertEqual("answer for "+poll.Service, answer, agentconfig.SignedSettings{})
	}
}

func TestOnlyAlwaysReplacesASidecarWithoutAKey(t *testing.T) {
	for _, inQueueProxy := range []bool{false, true} {
		t.Run(fmt.Sprint("in queue-proxy: ", inQueueProxy), func(t *testing.T) {
			c := newClusterWithServices(t, "iris")
			if inQueueProxy {
				c.setQueueProxyImage(sidenoteQueueProxyImage)
			}
			c.put(NewLoggerBinding(bindingName, rolloutNow))
			c.put(NewClusterBinding("privacy", amends, withRedact))
			c.convergeUntilReady("iris")

			c.introduceKeys()
			c.assertSubjects(bindingName, "iris NotBound")
			c.assertCondition(bindingName, apis.ConditionReady, "False", "Revision iris-00002", "log nothing", "rollout: Always")
			c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/KeyMissing")
			c.assertCondition("privacy", apis.ConditionReady, "False", "Revision iris-00002")

			c.patchBinding(bindingName, rolloutAlways)
			c.assertConvergeUpdates("iris")
			c.assertSubjects(bindingName, "iris NotBound") // The old Revision still serves.
			c.convergeUntilReady("iris")
			c.assertRevisionCount(3, "iris")
			c.assertEqual("lack of a key", sidecar.LacksKey(&c.services["iris"].Spec.Template), false)
			c.assertCondition(bindingName, apis.ConditionReady, "True")
			c.assertCondition("privacy", apis.ConditionReady, "True")

			c.patchService("iris", "spec: {traffic: [{percent: 100}, {revisionName: iris-00002, tag: old}]}")
			c.convergeUntilReady("iris")
			c.assertCondition(bindingName, apis.ConditionReady, "False", "Revision iris-00002", "remove the tag old")
			c.assertRevisionCount(3, "iris")
		})
	}
}

func TestInferenceServiceWithoutAKeyIsNotLogged(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	c.introduceKeys()
	c.assertCondition(isvcName, v1beta1.LoggerReady, "False/KeyMissing", "log nothing")
	c.assertCondition(isvcName, apis.ConditionReady, "True")

	c.updateISVC(withModelV2)
	c.convergeUntilReady(predictorName)
	c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
}
