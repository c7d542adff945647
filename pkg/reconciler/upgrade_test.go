//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
	"github.com/sidenote-dev/sidenote/test/upgrade"
)

// storedCluster is what test/upgrade/testdata/earlier_cluster_test.go writes in an earlier commit.
type storedCluster struct {
	Services         map[string]*servingv1.Service
	Revisions        map[string]*servingv1.Revision
	RevisionCounts   map[string]int
	Binding          *bindingsv1beta1.LoggerBinding
	InferenceService *v1beta1.InferenceService
	// Pods has a pod for each Revision with a sidecar.
	Pods map[string]*storedPod
}

type storedPod struct {
	Args            []string
	Poll            struct{ Service, Nonce string }
	Answer          agentconfig.SignedSettings
	Initial, Polled podSettings
}

type podSettings struct {
	Off                 bool
	Sink, Mode, Payload string
	Metadata            map[string]string
}

func TestUpgradeOfRevisions(t *testing.T) {
	upgrade.ForEachCommit(t, func(t *testing.T, old upgrade.Build) {
		program := old.CompileTest(t, "pkg/reconciler", "earlier_cluster_test.go")
		for _, inQueueProxy := range []bool{false, true} {
			t.Run(fmt.Sprint("in queue-proxy: ", inQueueProxy), func(t *testing.T) {
				testUpgradeOfRevisions(t, program, inQueueProxy)
			})
		}
	})
}

func testUpgradeOfRevisions(t *testing.T, program string, inQueueProxy bool) {
	c := newFakeCluster(t)
	c.config.Agent.Image = "agent:upgraded"
	c.ctx = settingsroot.ToContext(c.ctx, settingsroot.Root{PrivateKey: rootKey, PublicKey: agentconfig.FormatRoot(rootKey)})
	if inQueueProxy {
		c.setQueueProxyImage(sidenoteQueueProxyImage)
	}
	var stored storedCluster
	c.runEarlier(program, nil, &stored, "-test.run=^TestEarlierCluster$", fmt.Sprint("-earlier.in-queue-proxy=", inQueueProxy))
	c.restore(&stored)

	wantKeys := map[string]string{predictorName: bindings.PinsAnnotationKey, "iris": bindings.LastValuesAnnotationKey}
	for name, key := range wantKeys {
		c.assertEqual("presence of "+key, c.services[name].Spec.Template.Annotations[key] != "", true)
	}
	_, hasArguments := c.services["iris"].Spec.Template.Annotations[bindings.AgentAnnotationKey]
	c.assertEqual("placement in queue-proxy", hasArguments, inQueueProxy)
	c.assertEqual("reading of the attempts", sidecar.WasInjectedByController(c.services["pinned"], stored.Binding.UID), true)

	// Neither the controllers, nor an edit of the stored object, nor an unchanged manifest creates a Revision.
	c.converge()
	for name, image := range map[string]string{"pinned": "model:v1", "iris": "model:v2"} {
		c.submitTemplate(name, &c.services[name].Spec.Template, "metadata: {labels: {edited: 'true'}}")
		manifest := NewKnativeService(name).Spec.Template
		manifest.Spec.Containers[0].Image = image
		c.submitTemplate(name, &manifest)
		c.assertEqual("warnings", len(c.warnings), 0)
	}
	c.converge()
	c.assertEqual("Revisions", c.revisionCounts, stored.RevisionCounts)
	lacksKey, wantReady := sidecar.LacksKey(&c.services["iris"].Spec.Template), "True"
	if lacksKey {
		wantReady = "False"
	}
	c.assertCondition(bindingName, apis.ConditionReady, wantReady)
	c.assertCondition(isvcName, v1beta1.LoggerReady, wantReady)

	// After an upgrade of queue-proxy, today's agent gets the old arguments.
	for name, pod := range stored.Pods {
		config, errs := agentconfig.Parse(pod.Args)
		c.must(errors.Join(errs...))
		s := config.Settings
		c.assertEqual("settings in the arguments of "+name, podSettings{
			Off: s.Off, Sink: s.Sink.URL, Mode: string(s.Mode), Payload: string(s.Payload), Metadata: s.Metadata,
		}, pod.Initial)
	}

	// The old sidecars keep their settings, and follow a change. Those without a key stop logging.
	c.assertOldSidecars(program, stored.Pods)
	c.patchService("pinned", Annotations("team: changed"))
	c.converge()
	stored.Pods[revisionName("pinned", 2)].Polled.Metadata["team"] = "changed"
	c.assertOldSidecars(program, stored.Pods)
	c.assertEqual("Revisions", c.revisionCounts, stored.RevisionCounts)

	// They also follow an amendment.
	c.put(NewClusterBinding("sites", amends, withSite))
	c.converge()
	stored.Pods = map[string]*storedPod{revisionName("pinned", 2): stored.Pods[revisionName("pinned", 2)]}
	stored.Pods[revisionName("pinned", 2)].Polled.Metadata["site"] = "berlin"
	c.assertOldSidecars(program, stored.Pods)
	c.assertEqual("Revisions", c.revisionCounts, stored.RevisionCounts)

	// Only rollout: Always replaces a sidecar's container, or gives it a key. The traffic of iris names an older Revision.
	c.patchBinding(bindingName, rolloutAlways)
	if inQueueProxy && !lacksKey {
		c.assertConvergeUpdatesNothing()
		return
	}
	model := c.services["pinned"].Spec.Template.Spec.Containers[0].Image
	c.assertConvergeUpdates("pinned")
	c.assertEqual("lack of a key", sidecar.LacksKey(&c.services["pinned"].Spec.Template), false)
	if !inQueueProxy {
		c.assertImages("pinned", model, c.config.Agent.Image)
	}
}

// runEarlier runs a test of an earlier commit, which gets and returns JSON.
func (c *fakeCluster) runEarlier(program string, input, output any, args ...string) {
	c.t.Helper()
	path := filepath.Join(c.t.TempDir(), "objects.json")
	content, err := json.Marshal(input)
	c.must(err)
	c.must(os.WriteFile(path, content, 0o600))
	upgrade.Run(c.t, program, append(args, "-earlier.file", path)...)
	content, err = os.ReadFile(path)
	c.must(err)
	c.must(json.Unmarshal(content, output))
}

// restore adds the stored objects, with their generations.
func (c *fakeCluster) restore(stored *storedCluster) {
	for _, object := range []kubeObject{stored.Binding, stored.InferenceService} {
		c.setResourceVersion(object)
		c.must(c.listers.Indexer(object).Add(object))
	}
	for name, service := range stored.Services {
		c.services[name] = service
		c.putService(service.DeepCopy())
	}
	c.revisions, c.revisionCounts = stored.Revisions, maps.Clone(stored.RevisionCounts)
}

// assertOldSidecars answers the poll of each pod, and checks what the earlier commit makes of the answer.
func (c *fakeCluster) assertOldSidecars(program string, pods map[string]*storedPod) {
	c.t.Helper()
	for name, pod := range pods {
		var status int
		poll := agentconfig.Poll{Service: pod.Poll.Service, Nonce: pod.Poll.Nonce}
		status, pod.Answer = c.settingsServer.Respond(c.ctx, poll, c.pollKey(pod))
		c.assertEqual("status of the poll of "+name, status, http.StatusOK)
	}
	var restarted map[string]*storedPod
	c.runEarlier(program, pods, &restarted, "-test.run=^TestEarlierPods$")
	for name, pod := range pods {
		if c.pollKey(pod) == "" {
			c.assertEqual("off in "+name, restarted[name].Polled.Off, true)
		} else {
			c.assertEqual("settings of "+name, restarted[name].Polled, pod.Polled)
		}
	}
}

// pollKey returns the key in a pod's arguments, or "".
func (c *fakeCluster) pollKey(pod *storedPod) string {
	config, _ := agentconfig.Parse(pod.Args)
	settingsURL, err := url.Parse(config.SettingsURL)
	c.must(err)
	key, _ := settingsURL.User.Password()
	return key
}
