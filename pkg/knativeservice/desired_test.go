/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"

	_ "knative.dev/pkg/system/testing"
)

var spool = Logger("spool: {sizeLimit: 1Gi}")

// decided returns what the predictor is to have, as the API server stores it.
func decided(ctx context.Context, is *v1beta1.InferenceService, live *servingv1.Service, problems v1beta1.Problems) *servingv1.Service {
	c := NewComponent(is, v1beta1.PredictorComponent)
	var agent *sidecar.Agent
	if c.Spec.Logger != nil {
		cluster := config.FromContextOrDefaults(ctx)
		cluster.Agent.Image = cmp.Or(cluster.Agent.Image, "agent:v1")
		agent = c.Subject().DesiredAgent(ctx, cluster)
	}
	service, _ := DesiredService(ctx, c, live, agent, problems)
	switch {
	case live == nil:
		service.SetDefaults(apis.WithinCreate(ctx))
	case equality.Semantic.DeepEqual(live, service):
		return live
	default:
		service.SetDefaults(apis.WithinUpdate(ctx, live))
	}
	if live == nil || !equality.Semantic.DeepEqual(live.Spec, service.Spec) {
		service.Generation++
	}
	is.Status.Components = map[v1beta1.ComponentType]v1beta1.ComponentStatus{v1beta1.PredictorComponent: {ServiceGeneration: service.Generation}}
	return service
}

// Each Revision can cost a GPU. docs/architecture/revisions.md says when there is one.
func TestWhatCreatesARevision(t *testing.T) {
	newDefaults := func(ctx context.Context) context.Context {
		serving := servingconfig.FromContextOrDefaults(ctx)
		serving.Defaults.EnableServiceLinks, serving.Defaults.RevisionTimeoutSeconds = new(true), 77
		serving.Features.SecurePodDefaults = servingconfig.Enabled
		return servingconfig.ToContext(ctx, serving)
	}
	newAgent := func(ctx context.Context) context.Context {
		cluster := config.FromContextOrDefaults(ctx)
		cluster.Agent.Image = "agent:v2"
		return config.ToContext(ctx, cluster)
	}
	// Knative Serving runs this queue-proxy, and ours is the agent's place.
	queueProxy := func(image string) func(context.Context) context.Context {
		return func(ctx context.Context) context.Context {
			cluster, serving := config.FromContextOrDefaults(ctx), servingconfig.FromContextOrDefaults(ctx)
			cluster.Agent.QueueProxyImage, serving.Features.QueueProxyMountPodInfo = "ours:v1", servingconfig.Allowed
			return knativeconfig.WithQueueProxyImage(config.ToContext(servingconfig.ToContext(ctx, serving), cluster), image)
		}
	}
	for what, test := range map[string]struct {
		given     string
		before    func(context.Context) context.Context
		owner     string
		platform  func(context.Context) context.Context
		revisions int64
		// containers are those of the first Revision, if it matters.
		containers int
	}{
		"a spool in queue-proxy":          {before: queueProxy("ours"), owner: spool, revisions: 2, containers: 1},
		"an image in queue-proxy":         {before: queueProxy("ours"), owner: Model("image: model:v2"), revisions: 2, containers: 1},
		"a mode in queue-proxy":           {before: queueProxy("ours"), owner: Logger("mode: request"), revisions: 1, containers: 1},
		"our queue-proxy":                 {before: queueProxy("knatives"), platform: queueProxy("ours"), revisions: 1, containers: 2},
		"Knative's own queue-proxy":       {before: queueProxy("ours"), platform: queueProxy("knatives"), revisions: 1, containers: 1},
		"another queue-proxy of Sidenote": {before: queueProxy("ours:v1"), platform: queueProxy("ours:v2"), revisions: 1, containers: 1},

		"an image":                     {owner: Model("image: model:v2"), revisions: 2},
		"a spool":                      {owner: spool, revisions: 2},
		"a target of the autoscaler":   {owner: Annotations(`autoscaling.knative.dev/target: "5"`), revisions: 2},
		"a logger where there is none": {given: Predictor("logger: null"), owner: Logger(""), revisions: 2},

		"the logger's end":          {owner: Predictor("logger: null"), revisions: 1},
		"a listed annotation":       {owner: Annotations("team: research"), revisions: 1},
		"a label of a tool's":       {owner: "metadata: {labels: {helm.sh/chart: model-1.2.3}}", revisions: 1},
		"a mode":                    {owner: Logger("mode: request"), revisions: 1},
		"a sink":                    {owner: Logger("url: http://collector.example"), revisions: 1},
		"how a Service rolls out":   {owner: Annotations("serving.knative.dev/rollout-duration: 60s"), revisions: 1},
		"a new agent":               {platform: newAgent, revisions: 1},
		"other defaults of Serving": {platform: newDefaults, revisions: 1},
		"an odd environment":        {given: Model("image: model, env: [{name: A, value: a}, {name: B, value: $(A)}, {name: A, value: b}]"), platform: newDefaults, revisions: 1},
	} {
		t.Run(what, func(t *testing.T) {
			ctx, is, problems := t.Context(), InferenceService(test.given), make(v1beta1.Problems)
			if test.before != nil {
				ctx = test.before(ctx)
			}
			live := decided(ctx, is, nil, problems)
			if got := len(live.Spec.Template.Spec.Containers); test.containers > 0 && got != test.containers {
				t.Errorf("%d containers, want %d", got, test.containers)
			}
			is = Patched(is, test.owner)
			if test.platform != nil {
				ctx = test.platform(ctx)
			}
			for range 3 {
				live = decided(ctx, is, live, problems)
			}
			if live.Generation != test.revisions || len(problems) > 0 {
				t.Errorf("%d Revisions, want %d: %v", live.Generation, test.revisions, problems)
			}
		})
	}
}

// What another client changes is reverted. After three rounds the status names the client instead.
func TestAnotherClientsChangeIsReverted(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*sidecar.Template)
		says   apis.ConditionType
	}{
		"the model": {func(t *sidecar.Template) { t.Spec.Containers[0].Image = "mirror/model" }, v1beta1.AgentCurrent},
		"no agent": {func(t *sidecar.Template) {
			t.Spec.Containers = slices.DeleteFunc(t.Spec.Containers, func(c corev1.Container) bool { return c.Name == v1beta1.AgentContainerName })
		}, v1beta1.LoggerReady},
	} {
		is, problems := InferenceService(), make(v1beta1.Problems)
		live := decided(t.Context(), is, nil, problems)
		want := live.Spec.Template.DeepCopy()
		for round := range 5 {
			test.change(&live.Spec.Template)
			live.Generation++
			live.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "mirror", Time: new(metav1.Now())}}
			live = decided(t.Context(), is, live, problems)
			if isReverted := equality.Semantic.DeepEqual(want, &live.Spec.Template); isReverted != (round < 3) {
				t.Errorf("%s, round %d: reverted is %v", what, round, isReverted)
			}
		}
		if said := problems[test.says]; len(said) == 0 || !strings.Contains(said[0].Message, `"mirror"`) {
			t.Errorf("%s: the problems are %v", what, problems)
		}
	}
}

// Where Knative Serving refuses the agent, the model is served without it, or with the one that it has.
func TestTheModelIsServedWhereTheAgentIsRefused(t *testing.T) {
	for what, test := range map[string]struct {
		logger   string
		features map[string]string
		hasAgent bool
		says     apis.ConditionType
	}{
		"several containers": {Logger(""), map[string]string{"multi-container": "disabled"}, false, v1beta1.LoggerReady},
		"a spool":            {spool, map[string]string{"kubernetes.podspec-volumes-emptydir": "disabled"}, false, v1beta1.LoggerReady},
		"a spool, later":     {spool, map[string]string{"kubernetes.podspec-volumes-emptydir": "disabled"}, true, v1beta1.AgentCurrent},
	} {
		ctx, is, problems := withFeatures(t, test.features), InferenceService(), make(v1beta1.Problems)
		var live *servingv1.Service
		if test.hasAgent {
			live = decided(ctx, is, nil, problems)
		}
		is = Patched(is, test.logger)
		for range 3 {
			live = decided(ctx, is, live, problems)
		}
		if err := live.Validate(ctx).Filter(apis.ErrorLevel); err != nil || live.Generation != 1 || sidecar.HasAgent(&live.Spec.Template) != test.hasAgent {
			t.Errorf("%s: generation %d, %v", what, live.Generation, err)
		}
		if len(problems[test.says]) == 0 {
			t.Errorf("%s: nothing says so: %v", what, problems)
		}
	}
}
