/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

func TestWhereTheAgentRuns(t *testing.T) {
	const ours = "agents.example/queue-proxy"
	size := resource.MustParse("1Gi")
	for what, test := range map[string]struct {
		image, feature string
		logger         v1beta1.LoggerSpec
		audience       *string
		isInQueueProxy bool
	}{
		"our queue-proxy":             {image: ours + ":v1", feature: "allowed", isInQueueProxy: true},
		"of another version":          {image: ours + ":v0@sha256:1", feature: "enabled", isInQueueProxy: true},
		"without annotations":         {image: ours + ":v1", feature: "disabled"},
		"Knative's own":               {image: "gcr.io/knative-releases/queue@sha256:1", feature: "allowed"},
		"of which nobody knows":       {feature: "allowed"},
		"a spool":                     {image: ours, feature: "allowed", logger: v1beta1.LoggerSpec{Spool: &v1beta1.SpoolSpec{SizeLimit: &size}}},
		"resources":                   {image: ours, feature: "allowed", logger: v1beta1.LoggerSpec{Resources: new(corev1.ResourceRequirements)}},
		"a sink that asks for tokens": {image: ours, feature: "allowed", audience: new("broker")},
	} {
		t.Run(what, func(t *testing.T) {
			c := clusterWith(t, "agent", map[string]string{queueProxy: test.feature, "kubernetes.podspec-volumes-emptydir": "enabled"})
			c.ctx = knativeconfig.WithQueueProxyImage(c.ctx, test.image)
			service := c.service(t, `{spec: {containers: [{image: model, readinessProbe: {httpGet: {path: /ready}}}]}}`)
			subject := subjectOf(service, &test.logger)
			subject.Sink.Audience = test.audience
			template := c.admit(nil, service, &subject)
			if !sidecar.HasAgent(template) || (agentOf(template) == nil) != test.isInQueueProxy {
				t.Fatalf("the template is %s", written(t, template))
			}
			if !test.isInQueueProxy {
				return
			}
			if !equality.Semantic.DeepEqual(service.Spec.Template.Spec, template.Spec) {
				t.Errorf("the pod is another one: %s", cmp.Diff(service.Spec.Template.Spec, template.Spec))
			}
			var arguments []string
			if err := json.Unmarshal([]byte(template.Annotations[bindings.AgentAnnotationKey]), &arguments); err != nil {
				t.Fatal(err)
			}
			config, problems := agentconfig.Parse(arguments)
			if want, _ := subject.Settings(c.Config); len(problems) > 0 || config.SettingsURL == "" || !equality.Semantic.DeepEqual(*want, config.Settings) {
				t.Errorf("queue-proxy reads %+v, %v", config, problems)
			}
			if value := template.Annotations[servingconfig.QueueProxyPodInfoFeatureKey]; !strings.EqualFold(value, "enabled") {
				t.Errorf("queue-proxy sees no annotation: %q", value)
			}
		})
	}
}

// An upgrade of Knative brings its own queue-proxy back.
func TestAnAgentWithoutItsPlaceIsReported(t *testing.T) {
	ours := clusterWith(t, "agent", map[string]string{queueProxy: "allowed"})
	knatives := ours
	knatives.ctx = knativeconfig.WithQueueProxyImage(ours.ctx, "gcr.io/knative-releases/queue")
	service := ours.service(t, `{spec: {containers: [{image: model}]}}`)
	subject := subjectOf(service, &v1beta1.LoggerSpec{})
	for what, test := range map[string]struct {
		before, now cluster
		sends       bool
	}{
		"in queue-proxy": {ours, ours, true}, "in a container": {knatives, knatives, true},
		"in a container beside our queue-proxy": {knatives, ours, true}, "nowhere": {ours, knatives, false},
	} {
		place, err := sidecar.DescribePlacement(test.before.admit(nil, service, &subject), test.now.agent(subject))
		if (err == nil) != test.sends || err != nil && !strings.Contains(err.Error(), ours.Agent.QueueProxyImage) {
			t.Errorf("%s: %q, %v", what, place, err)
		}
	}
}
