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

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// upstreamQueueProxy is the image repository of Knative's own queue-proxy.
const upstreamQueueProxy = "gcr.io/knative-releases/queue"

func TestAgentPlacement(t *testing.T) {
	tests := map[string]struct {
		queueProxyImage  string
		mountPodInfo     string
		logger           v1beta1.LoggerSpec
		sinkAudience     *string
		wantInQueueProxy bool
	}{
		"Sidenote queue-proxy": {
			queueProxyImage:  sidenoteQueueProxy + ":v1",
			mountPodInfo:     "allowed",
			wantInQueueProxy: true,
		},
		"other version of Sidenote queue-proxy": {
			queueProxyImage:  sidenoteQueueProxy + ":v0@sha256:1",
			mountPodInfo:     "enabled",
			wantInQueueProxy: true,
		},
		"pod info disabled": {
			queueProxyImage: sidenoteQueueProxy + ":v1",
			mountPodInfo:    "disabled",
		},
		"upstream queue-proxy": {
			queueProxyImage: upstreamQueueProxy + "@sha256:1",
			mountPodInfo:    "allowed",
		},
		"unknown queue-proxy image": {
			mountPodInfo: "allowed",
		},
		"logger has a spool": {
			queueProxyImage: sidenoteQueueProxy,
			mountPodInfo:    "allowed",
			logger:          v1beta1.LoggerSpec{Spool: &v1beta1.SpoolSpec{SizeLimit: new(resource.MustParse("1Gi"))}},
		},
		"logger has resources": {
			queueProxyImage: sidenoteQueueProxy,
			mountPodInfo:    "allowed",
			logger:          v1beta1.LoggerSpec{Resources: new(corev1.ResourceRequirements)},
		},
		"logger has pseudonyms": {
			queueProxyImage: sidenoteQueueProxy,
			mountPodInfo:    "allowed",
			logger: v1beta1.LoggerSpec{
				EventSpec: loggerspec.EventSpec{Redact: &loggerspec.Redact{Pseudonyms: []string{"userid"}}},
			},
		},
		"sink requires a token": {
			queueProxyImage: sidenoteQueueProxy,
			mountPodInfo:    "allowed",
			sinkAudience:    new("broker"),
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", map[string]string{
				podInfoFeature:                        test.mountPodInfo,
				"kubernetes.podspec-volumes-emptydir": "enabled",
			})
			cluster.ctx = knativeconfig.WithQueueProxyImage(cluster.ctx, test.queueProxyImage)
			service := cluster.newService(t,
				`{spec: {containers: [{image: model, readinessProbe: {httpGet: {path: /ready}}}]}}`)
			loggedService := newLoggedService(service, &test.logger)
			loggedService.Sink.Audience = test.sinkAudience

			template := cluster.admit(nil, service, &loggedService)

			if !sidecar.HasAgent(template) {
				t.Fatalf("agent was not injected: %v", cluster.checkInjectable(service, loggedService))
			}
			inQueueProxy := agentContainer(template) == nil
			if inQueueProxy != test.wantInQueueProxy {
				t.Fatalf("agent runs in queue-proxy: got %t, want %t", inQueueProxy, test.wantInQueueProxy)
			}
			if !inQueueProxy {
				return
			}

			if want := service.Spec.Template.Spec; !equality.Semantic.DeepEqual(want, template.Spec) {
				t.Errorf("unexpected pod spec (-want, +got):\n%s", cmp.Diff(want, template.Spec))
			}
			wantSettings, _ := loggedService.Settings(cluster.config)
			assertQueueProxyAnnotations(t, template, *wantSettings)
		})
	}
}

// assertQueueProxyAnnotations checks that the annotations of template configure the agent in queue-proxy.
func assertQueueProxyAnnotations(t *testing.T, template *sidecar.Template, wantSettings agentconfig.Settings) {
	t.Helper()
	if got := template.Annotations[servingconfig.QueueProxyPodInfoFeatureKey]; !strings.EqualFold(got, "enabled") {
		t.Errorf("got pod info annotation %q, want enabled", got)
	}

	var args []string
	if err := json.Unmarshal([]byte(template.Annotations[bindings.AgentAnnotationKey]), &args); err != nil {
		t.Fatalf("unmarshal agent annotation: %v", err)
	}
	config, problems := agentconfig.Parse(args)
	if len(problems) > 0 {
		t.Errorf("parse agent arguments: %v", problems)
	}
	if config.SettingsURL == "" {
		t.Error("got no settings URL, want one")
	}
	config.Settings.TemplateID = ""
	if !equality.Semantic.DeepEqual(wantSettings, config.Settings) {
		t.Errorf("got settings %+v, want %+v", config.Settings, wantSettings)
	}
}

// Upgrading Knative restores the upstream queue-proxy image, which stops the agents that ran in Sidenote's queue-proxy.
func TestDescribePlacementReportsMissingQueueProxy(t *testing.T) {
	sidenoteCluster := newTestCluster(t, "agent", map[string]string{podInfoFeature: "allowed"})
	upstreamCluster := sidenoteCluster
	upstreamCluster.ctx = knativeconfig.WithQueueProxyImage(sidenoteCluster.ctx, upstreamQueueProxy)

	service := sidenoteCluster.newService(t, minimalTemplate)
	loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})

	tests := map[string]struct {
		atInjection testCluster
		current     testCluster
		wantError   bool
	}{
		"in queue-proxy":                 {atInjection: sidenoteCluster, current: sidenoteCluster},
		"in a container":                 {atInjection: upstreamCluster, current: upstreamCluster},
		"Sidenote queue-proxy installed": {atInjection: upstreamCluster, current: sidenoteCluster},
		"Sidenote queue-proxy removed":   {atInjection: sidenoteCluster, current: upstreamCluster, wantError: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			template := test.atInjection.admit(nil, service, &loggedService)

			_, err := sidecar.DescribePlacement(template, test.current.desiredAgent(loggedService))

			if test.wantError {
				assertErrorContains(t, err, sidenoteCluster.config.Agent.QueueProxyImage)
			} else if err != nil {
				t.Errorf("got error %v, want nil", err)
			}
		})
	}
}
