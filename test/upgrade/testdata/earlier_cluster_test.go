/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// TestUpgradeOfRevisions copies this file into pkg/reconciler of each earlier commit, and runs its two tests there. So it
// may use only the helpers that all of these commits have.
package reconciler_test

import (
	"encoding/json"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

var (
	earlierFile         = flag.String("earlier.file", "", "the JSON file to write, or to read and replace")
	earlierInQueueProxy = flag.Bool("earlier.in-queue-proxy", false, "run the agents in queue-proxy")
)

// earlierPod is a new pod of a Revision.
type earlierPod struct {
	Args []string
	Poll struct{ Service, Nonce string }
	// Answer is the controller's response to Poll.
	Answer agentconfig.SignedSettings
	// Initial and Polled describe the sidecar's settings before and after it has applied Answer.
	Initial, Polled map[string]any
}

func (p *earlierPod) start(c *fakeCluster) {
	config, errs := agentconfig.Parse(p.Args)
	c.must(errors.Join(errs...))
	c.must(p.Answer.Verify(agentconfig.FormatRoot(rootKey), agentconfig.Poll{Service: p.Poll.Service, Nonce: p.Poll.Nonce}))
	polled, err := agentconfig.ParseSettings(p.Answer.YAML)
	c.must(err)
	describe := func(s agentconfig.Settings) map[string]any {
		return map[string]any{"off": s.Off, "sink": s.Sink.URL, "mode": s.Mode, "payload": s.Payload, "metadata": s.Metadata}
	}
	p.Initial, p.Polled = describe(config.Settings), describe(config.SettingsFor(&polled))
}

func writeEarlierFile(c *fakeCluster, value any) {
	content, err := json.Marshal(value)
	c.must(err)
	c.must(os.WriteFile(*earlierFile, content, 0o600))
}

// TestEarlierCluster writes the objects of a cluster in which each of Sidenote's annotations occurs.
func TestEarlierCluster(t *testing.T) {
	c := newFakeCluster(t)
	root := settingsroot.Root{PrivateKey: rootKey, PublicKey: agentconfig.FormatRoot(rootKey)}
	c.ctx = settingsroot.ToContext(c.ctx, root)
	if *earlierInQueueProxy {
		c.setQueueProxyImage(sidenoteQueueProxyImage)
	}

	// The Revision that adds the sidecar pins this digest.
	resolveImage := func(serviceName string) {
		revision := c.revisions[revisionName(serviceName, 1)]
		revision.Status.ContainerStatuses = []servingv1.ContainerStatus{
			{Name: revision.Spec.Containers[0].Name, ImageDigest: "model@sha256:" + strings.Repeat("1", 64)},
		}
	}

	c.put(InferenceService(withTransformer, withoutLogger))
	c.convergeUntilReady(predictorName, transformerName)
	resolveImage(predictorName)
	c.patchISVC(Logger("metadataAnnotations: [team, owner], spool: {}"))
	c.convergeUntilReady(predictorName, transformerName)

	// Both services are rolled out. Then iris gets another team, and another model beside the old one.
	for _, name := range []string{"iris", "pinned"} {
		c.createReadyService(name, Annotations("team: 'a=$(B) $$'"))
		resolveImage(name)
	}
	c.put(NewLoggerBinding(bindingName, rolloutNow, "spec: {logger: {mode: response, payload: None}}"))
	c.convergeUntilReady("iris", "pinned")
	c.convergeUntilReady("iris", "pinned")
	c.patchService("iris", Annotations("team: second"))
	c.converge()
	c.deployImage("model:v2", Annotations("team: third"), routeTo(2))

	pods := map[string]*earlierPod{}
	for name, revision := range c.revisions {
		pod := new(earlierPod)
		if args, exists := revision.Annotations[bindings.AgentAnnotationKey]; exists {
			c.must(json.Unmarshal([]byte(args), &pod.Args))
		}
		for _, container := range revision.Spec.Containers {
			if container.Name != v1beta1.AgentContainerName {
				continue
			}
			for _, arg := range container.Args {
				pod.Args = append(pod.Args, strings.ReplaceAll(arg, "$$", "$")) // As the kubelet does.
			}
		}
		if pod.Args == nil {
			continue
		}
		pod.Poll.Service, pod.Poll.Nonce = testNamespace+"/"+name[:strings.LastIndex(name, "-")], name
		_, pod.Answer = c.settingsServer.Answer(c.ctx, agentconfig.Poll{Service: pod.Poll.Service, Nonce: pod.Poll.Nonce})
		pod.start(c)
		pods[name] = pod
	}
	writeEarlierFile(c, map[string]any{
		"Services": c.services, "Revisions": c.revisions, "RevisionCounts": c.revisionCounts, "Pods": pods,
		"Binding": c.getObject(bindingName), "InferenceService": c.isvc(),
	})
}

// TestEarlierPods starts the pods of the file again, with the answers that the file now has.
func TestEarlierPods(t *testing.T) {
	c := newFakeCluster(t)
	content, err := os.ReadFile(*earlierFile)
	c.must(err)
	var pods map[string]*earlierPod
	c.must(json.Unmarshal(content, &pods))
	for _, pod := range pods {
		pod.start(c)
	}
	writeEarlierFile(c, pods)
}
