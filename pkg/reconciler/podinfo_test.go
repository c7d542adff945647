/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"strings"
	"testing"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
)

func (c *fakeCluster) setServingVersion(version string) {
	configMap := knativeconfig.Deployment(c.ctx).DeepCopy()
	configMap.Labels = map[string]string{"app.kubernetes.io/version": version}
	c.ctx = knativeconfig.WithDeployment(c.ctx, configMap)
}

func TestWhichReleasesOfServingLogInQueueProxy(t *testing.T) {
	for version, wantContainers := range map[string]int{
		"": 1, "devel": 1, "20270105-7f1183ec": 1, "1.3.0": 1, "1.24.2": 1, "1.25.0": 2, "v1.25.0-rc.1": 2, "2.0.0": 2,
	} {
		c := newClusterWithServices(t, "iris")
		c.setQueueProxyImage(sidenoteQueueProxyImage)
		c.setServingVersion(version)
		c.put(NewLoggerBinding(bindingName, rolloutNow))
		c.convergeUntilReady("iris")
		c.assertEqual("containers with "+version, len(c.services["iris"].Spec.Template.Spec.Containers), wantContainers)
	}
}

func TestUpgradeOfServingEndsLoggingInQueueProxy(t *testing.T) {
	for _, rollout := range []string{rolloutNow, rolloutAlways} {
		c := newClusterWithServices(t, "iris")
		c.setQueueProxyImage(sidenoteQueueProxyImage)
		c.put(NewLoggerBinding(bindingName, rollout))
		c.convergeUntilReady("iris")

		c.setServingVersion("1.25.0")
		c.assertConvergeUpdatesNothing()
		c.submitTemplate("iris", c.services["iris"].Spec.Template.DeepCopy())
		c.assertRevisionCount(2, "iris")
		c.assertCondition(bindingName, bindingsv1beta1.SubjectsBound, "False", config.NoPodInfoReason, "create a new Revision")

		c.assertEqual("container count", len(c.deployNewImage("iris").Spec.Containers), 2)
		c.convergeUntilReady("iris")
		c.assertSubjects(bindingName, "iris Bound")
		if got := c.bindingStatus(bindingName).Subjects[0].Message; !strings.Contains(got, config.NoPodInfoReason) {
			t.Errorf("got the message %q, want the reason for the container", got)
		}
	}
}

func TestUpgradeOfServingKeepsTheRevisionOfAnInferenceService(t *testing.T) {
	c := newClusterWithISVC(t)
	c.setQueueProxyImage(sidenoteQueueProxyImage)
	c.convergeUntilReady(predictorName)

	c.setServingVersion("1.25.0")
	c.converge()
	c.assertCondition(isvcName, v1beta1.LoggerReady, "False/NoAgent", config.NoPodInfoReason)
	c.assertRevisionCount(1, predictorName)
}
