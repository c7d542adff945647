/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
)

// The steps are those of the guide: the mount, the Revisions, and then the rule.
func TestMountedKeySparesTheRevision(t *testing.T) {
	c := newClusterWithServices(t, "iris")
	c.putNamespace(testNamespace, inProduction)
	c.put(NewLoggerBinding(bindingName, rolloutNow, "spec: {logger: {metadata: [{attribute: userid, header: X-User}]}}"))
	c.convergeUntilReady("iris")

	c.config.Agent.MountsPseudonymKey = true
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, apis.ConditionReady, "True")

	pod := c.deployNewImage("iris").Spec
	c.convergeUntilReady("iris")
	const dir = "/var/run/sidenote/pseudonyms"
	agent := pod.Containers[1]
	c.assertEqual("Secret", pod.Volumes[0].Secret, &corev1.SecretVolumeSource{SecretName: "sidenote-pseudonyms", Optional: new(true)})
	c.assertEqual("mounts", agent.VolumeMounts, []corev1.VolumeMount{{Name: pod.Volumes[0].Name, MountPath: dir, ReadOnly: true}})
	c.assertEqual("has the flag", slices.Contains(agent.Args, "--pseudonym-key-file="+dir+"/key"), true)
	c.assertEqual("mounts of the model", len(pod.Containers[0].VolumeMounts), 0)

	c.putExample("pseudonyms.md", "pseudonyms")
	c.assertConvergeUpdatesNothing()
	settings := c.pollSettings("iris")
	c.assertEqual("pseudonyms", settings.Redact.Pseudonyms(), []string{"userid", "sessionid"})
	c.assertEqual("header", settings.Attributes[0].Header, "X-User")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertCondition("pseudonyms", apis.ConditionReady, "True")

	// Neither the rule's end nor the mount's creates a Revision.
	c.patchBinding("pseudonyms", "spec: {logger: {redact: {pseudonyms: null, values: [email]}}}")
	c.config.Agent.MountsPseudonymKey = false
	c.assertConvergeUpdatesNothing()
	c.assertEqual("volumes of the next Revision", len(c.deployNewImage("iris").Spec.Volumes), 0)
}

func TestAmendmentWithoutMountCreatesNoRevision(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.putNamespace(testNamespace, inProduction)
	c.patchBinding(bindingName, rolloutOnNextChange)

	c.putExample("pseudonyms.md", "pseudonyms")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/PseudonymKeyMissing", "sidenote-pseudonyms")
	c.assertEqual("pseudonyms", c.pollSettings("iris").Redact.Pseudonyms(), []string{"userid", "sessionid"})
	c.assertCondition("pseudonyms", apis.ConditionReady, "False", "models/iris", "Revision iris-00002", "drop the attributes")

	c.deployNewImage("iris")
	c.convergeUntilReady("iris")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	c.assertCondition("pseudonyms", apis.ConditionReady, "True")
	c.assertCondition("pseudonyms", v1beta1.AgentCurrent, "True")
}

func TestAmendmentNamesEachRevisionWithoutPseudonyms(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.putNamespace(testNamespace, inProduction)
	c.patchBinding(bindingName, rolloutOnNextChange)
	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage
	c.restartControllers()
	c.deployImage("model:v2", routeTo(2))

	c.putExample("pseudonyms.md", "pseudonyms")
	c.putExample("bind-services.md", "privacy")
	c.assertConvergeUpdatesNothing()
	c.assertCondition("pseudonyms", v1beta1.AgentCurrent, "False/PseudonymKeyMissing",
		"Revision iris-00002 are outdated, and omit all bodies", "Revision iris-00003 do not mount the Secret")
	c.assertSubjects("pseudonyms", "models/iris NotBound")
	c.assertCondition("privacy", apis.ConditionReady, "True")
	c.assertCondition("privacy", v1beta1.AgentCurrent, "True")
}

// newClusterWithMountedKey returns a cluster in production, whose bound service iris mounts the key.
func newClusterWithMountedKey(t *testing.T) *fakeCluster {
	c := newClusterWithServices(t, "iris")
	c.putNamespace(testNamespace, inProduction)
	c.config.Agent.MountsPseudonymKey = true
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.convergeUntilReady("iris")
	c.patchBinding(bindingName, rolloutOnNextChange)
	return c
}

func TestAmendmentNamesTheRevisionThatIsTooOldForAPath(t *testing.T) {
	c := newClusterWithMountedKey(t)
	c.forgetSettingsVersion("iris", 2)
	c.config.Agent.Image = upgradedImage

	c.putExample("pseudonyms.md", "pseudonyms")
	c.patchBinding(bindingName, "spec: {logger: {metadata: [{attribute: other, field: app/user}]}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition("pseudonyms", v1beta1.AgentCurrent, "True")

	c.patchBinding(bindingName, "spec: {logger: {metadata: [{attribute: userid, field: app/user}]}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition("pseudonyms", v1beta1.AgentCurrent, "False/FieldsIgnored", "iris-00002", "omit all bodies")
}

func TestAmendmentNamesThePseudonymsThatNoLoggerHas(t *testing.T) {
	c := newClusterWithMountedKey(t)
	c.putExample("pseudonyms.md", "pseudonyms")
	c.patchBinding("pseudonyms", "spec: {logger: {redact: {pseudonyms: [user, session, customer]}}}")
	c.assertConvergeUpdatesNothing()
	// An earlier sidecar knows only the long names.
	c.assertEqual("pseudonyms", c.pollSettings("iris").Redact.Pseudonyms(), []string{"user", "session", "customer", "userid", "sessionid"})
	c.assertCondition("pseudonyms", v1beta1.LoggerValid, "False/Ignored", `"customer" is not an attribute`)
	c.assertEqual("problems", len(c.bindingStatus("pseudonyms").Problems), 1)
	c.assertCondition("pseudonyms", apis.ConditionReady, "True")

	c.patchBinding(bindingName, "spec: {logger: {metadata: [{attribute: customer, header: X-Customer}]}}")
	c.assertConvergeUpdatesNothing()
	c.assertCondition("pseudonyms", v1beta1.LoggerValid, "True")
}
