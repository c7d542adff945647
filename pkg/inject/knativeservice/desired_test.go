/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"

	_ "knative.dev/pkg/system/testing"
)

// The image repositories of the two queue-proxy builds.
const (
	sidenoteQueueProxy = "sidenote-queue-proxy"
	upstreamQueueProxy = "upstream-queue-proxy"
)

var spoolPatch = fixture.Logger("spool: {sizeLimit: 1Gi}")

// reconcile simulates the controller and the API server for the predictor. It computes the desired Knative Service,
// defaults it, increments its generation if the spec changed, and records that generation in the status of isvc.
func reconcile(
	ctx context.Context, isvc *v1beta1.InferenceService, existing *servingv1.Service, problems v1beta1.Problems,
) *servingv1.Service {
	component := NewComponent(isvc, v1beta1.PredictorComponent)
	var agent *sidecar.Agent
	if component.Spec.Logger != nil {
		cfg := config.FromContextOrDefaults(ctx)
		cfg.Agent.Image = cmp.Or(cfg.Agent.Image, "agent:v1")
		agent = component.LoggedService().DesiredAgent(ctx, cfg)
	}

	service, _ := DesiredService(ctx, component, existing, agent, problems)
	switch {
	case existing == nil:
		service.SetDefaults(apis.WithinCreate(ctx))
	case equality.Semantic.DeepEqual(existing, service):
		return existing
	default:
		service.SetDefaults(apis.WithinUpdate(ctx, existing))
	}
	if existing == nil || !equality.Semantic.DeepEqual(existing.Spec, service.Spec) {
		service.Generation++
	}

	isvc.Status.Components = map[v1beta1.ComponentType]v1beta1.ComponentStatus{
		v1beta1.PredictorComponent: {ServiceGeneration: service.Generation},
	}
	return service
}

// clusterOption changes the cluster configuration that a context carries.
type clusterOption func(context.Context) context.Context

func withNewServingDefaults(ctx context.Context) context.Context {
	servingConfig := servingconfig.FromContextOrDefaults(ctx)
	servingConfig.Defaults.EnableServiceLinks = new(true)
	servingConfig.Defaults.RevisionTimeoutSeconds = 77
	servingConfig.Features.SecurePodDefaults = servingconfig.Enabled
	return servingconfig.ToContext(ctx, servingConfig)
}

func withNewAgentImage(ctx context.Context) context.Context {
	cfg := config.FromContextOrDefaults(ctx)
	cfg.Agent.Image = "agent:v2"
	return config.ToContext(ctx, cfg)
}

// withQueueProxy makes Knative Serving run the given queue-proxy image, and allows agents to run in Sidenote's
// queue-proxy.
func withQueueProxy(image string) clusterOption {
	return func(ctx context.Context) context.Context {
		cfg := config.FromContextOrDefaults(ctx)
		cfg.Agent.QueueProxyImage = sidenoteQueueProxy + ":v1"
		servingConfig := servingconfig.FromContextOrDefaults(ctx)
		servingConfig.Features.QueueProxyMountPodInfo = servingconfig.Allowed

		ctx = config.ToContext(ctx, cfg)
		ctx = servingconfig.ToContext(ctx, servingConfig)
		return knativeconfig.WithQueueProxyImage(ctx, image)
	}
}

// Each Revision starts new model pods and may need an additional GPU. docs/guides/bind-services.md lists the changes
// that create one.
func TestChangesThatCreateRevision(t *testing.T) {
	tests := map[string]struct {
		// initialPatch and initialCluster apply when the InferenceService is created.
		initialPatch   string
		initialCluster clusterOption
		// userChange and clusterChange are applied afterwards.
		userChange    string
		clusterChange clusterOption

		wantNewRevision bool
		// wantContainers is the number of containers in the first Revision. It is not checked if it is zero.
		wantContainers int
	}{
		"change image": {
			userChange:      fixture.Model("image: model:v2"),
			wantNewRevision: true,
		},
		"add spool": {
			userChange:      spoolPatch,
			wantNewRevision: true,
		},
		"change autoscaling target": {
			userChange:      fixture.Annotations(`autoscaling.knative.dev/target: "5"`),
			wantNewRevision: true,
		},
		"add logger": {
			initialPatch:    fixture.Predictor("logger: null"),
			userChange:      fixture.Logger(""),
			wantNewRevision: true,
		},

		"remove logger":            {userChange: fixture.Predictor("logger: null")},
		"change logged annotation": {userChange: fixture.Annotations("team: research")},
		"change Helm label":        {userChange: "metadata: {labels: {helm.sh/chart: model-1.2.3}}"},
		"change mode":              {userChange: fixture.Logger("mode: request")},
		"change sink":              {userChange: fixture.Logger("url: http://collector.example")},
		"change rollout duration":  {userChange: fixture.Annotations("serving.knative.dev/rollout-duration: 60s")},
		"upgrade agent":            {clusterChange: withNewAgentImage},
		"change Serving defaults":  {clusterChange: withNewServingDefaults},
		"change Serving defaults with duplicate environment variables": {
			initialPatch: fixture.Model(
				"image: model, env: [{name: A, value: a}, {name: B, value: $(A)}, {name: A, value: b}]"),
			clusterChange: withNewServingDefaults,
		},

		"add spool to agent in queue-proxy": {
			initialCluster:  withQueueProxy(sidenoteQueueProxy),
			userChange:      spoolPatch,
			wantNewRevision: true,
			wantContainers:  1,
		},
		"change image with agent in queue-proxy": {
			initialCluster:  withQueueProxy(sidenoteQueueProxy),
			userChange:      fixture.Model("image: model:v2"),
			wantNewRevision: true,
			wantContainers:  1,
		},
		"change mode of agent in queue-proxy": {
			initialCluster: withQueueProxy(sidenoteQueueProxy),
			userChange:     fixture.Logger("mode: request"),
			wantContainers: 1,
		},
		"switch to Sidenote queue-proxy": {
			initialCluster: withQueueProxy(upstreamQueueProxy),
			clusterChange:  withQueueProxy(sidenoteQueueProxy),
			wantContainers: 2,
		},
		"switch to upstream queue-proxy": {
			initialCluster: withQueueProxy(sidenoteQueueProxy),
			clusterChange:  withQueueProxy(upstreamQueueProxy),
			wantContainers: 1,
		},
		"upgrade Sidenote queue-proxy": {
			initialCluster: withQueueProxy(sidenoteQueueProxy + ":v1"),
			clusterChange:  withQueueProxy(sidenoteQueueProxy + ":v2"),
			wantContainers: 1,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			if test.initialCluster != nil {
				ctx = test.initialCluster(ctx)
			}
			isvc := fixture.InferenceService(test.initialPatch)
			problems := make(v1beta1.Problems)

			service := reconcile(ctx, isvc, nil, problems)
			got := len(service.Spec.Template.Spec.Containers)
			if test.wantContainers > 0 && got != test.wantContainers {
				t.Errorf("got %d containers, want %d", got, test.wantContainers)
			}

			isvc = fixture.Patched(isvc, test.userChange)
			if test.clusterChange != nil {
				ctx = test.clusterChange(ctx)
			}
			// Reconcile repeatedly to check that the Service converges.
			for range 3 {
				service = reconcile(ctx, isvc, service, problems)
			}

			wantGeneration := int64(1)
			if test.wantNewRevision {
				wantGeneration = 2
			}
			if service.Generation != wantGeneration {
				t.Errorf("got generation %d, want %d", service.Generation, wantGeneration)
			}
			if len(problems) > 0 {
				t.Errorf("got problems %v, want none", problems)
			}
		})
	}
}

// A change by another client is reverted three times. After that, the status names the client, and the change is no
// longer reverted.
func TestExternalChangesAreReverted(t *testing.T) {
	const maxReverts = 3

	tests := map[string]struct {
		change        func(*sidecar.Template)
		wantCondition apis.ConditionType
	}{
		"model changed": {
			change:        func(template *sidecar.Template) { template.Spec.Containers[0].Image = "mirror/model" },
			wantCondition: v1beta1.AgentCurrent,
		},
		"probe changed on the sidecar": {
			change:        func(template *sidecar.Template) { template.Spec.Containers[1].ReadinessProbe.SuccessThreshold = 2 },
			wantCondition: v1beta1.AgentCurrent,
		},
		"agent removed": {
			change: func(template *sidecar.Template) {
				isAgent := func(c corev1.Container) bool { return c.Name == v1beta1.AgentContainerName }
				template.Spec.Containers = slices.DeleteFunc(template.Spec.Containers, isAgent)
			},
			wantCondition: v1beta1.LoggerReady,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			isvc := fixture.InferenceService(fixture.Model("image: model, readinessProbe: {tcpSocket: {}, successThreshold: 1}"))
			problems := make(v1beta1.Problems)
			service := reconcile(t.Context(), isvc, nil, problems)
			originalTemplate := service.Spec.Template.DeepCopy()

			for round := 1; round <= maxReverts+2; round++ {
				test.change(&service.Spec.Template)
				service.Generation++
				service.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "mirror", Time: new(metav1.Now())}}

				service = reconcile(t.Context(), isvc, service, problems)

				isReverted := gocmp.Equal(originalTemplate, &service.Spec.Template, fixture.IgnoreTemplateID)
				if want := round <= maxReverts; isReverted != want {
					t.Errorf("round %d: got reverted %t, want %t", round, isReverted, want)
				}
			}

			got := problems[test.wantCondition]
			if len(got) == 0 || !strings.Contains(got[0].Err.Message, `"mirror"`) {
				t.Errorf("got problems %v, want one for %s that names the client", problems, test.wantCondition)
			}
		})
	}
}

// If Knative Serving would reject the agent, the model is served without an agent, or with the one it already has.
func TestModelIsServedWhenAgentIsRejected(t *testing.T) {
	tests := map[string]struct {
		loggerPatch     string
		disabledFeature string
		// If hasAgent is true, the Service is created with an agent before loggerPatch is applied.
		hasAgent      bool
		wantCondition apis.ConditionType
	}{
		"multi-container disabled": {
			loggerPatch:     fixture.Logger(""),
			disabledFeature: "multi-container",
			wantCondition:   v1beta1.LoggerReady,
		},
		"spool with emptyDir disabled": {
			loggerPatch:     spoolPatch,
			disabledFeature: "kubernetes.podspec-volumes-emptydir",
			wantCondition:   v1beta1.LoggerReady,
		},
		"spool added later with emptyDir disabled": {
			loggerPatch:     spoolPatch,
			disabledFeature: "kubernetes.podspec-volumes-emptydir",
			hasAgent:        true,
			wantCondition:   v1beta1.AgentCurrent,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := contextWithFeatures(t, map[string]string{test.disabledFeature: "disabled"})
			isvc := fixture.InferenceService()
			problems := make(v1beta1.Problems)
			var service *servingv1.Service
			if test.hasAgent {
				service = reconcile(ctx, isvc, nil, problems)
			}

			isvc = fixture.Patched(isvc, test.loggerPatch)
			for range 3 {
				service = reconcile(ctx, isvc, service, problems)
			}

			if errs := service.Validate(ctx).Filter(apis.ErrorLevel); errs != nil {
				t.Errorf("got validation errors %v, want none", errs)
			}
			if service.Generation != 1 {
				t.Errorf("got generation %d, want 1", service.Generation)
			}
			if got := sidecar.HasAgent(&service.Spec.Template); got != test.hasAgent {
				t.Errorf("HasAgent: got %t, want %t", got, test.hasAgent)
			}
			if len(problems[test.wantCondition]) == 0 {
				t.Errorf("got problems %v, want one for %s", problems, test.wantCondition)
			}
		})
	}
}

func TestProbeIsDroppedOnlyWithAnnotation(t *testing.T) {
	withProbe := fixture.Model("image: model, livenessProbe: {httpGet: {path: /live}}")
	tests := map[string]struct {
		features             map[string]string
		patch                string
		wantAgent, wantProbe bool
	}{
		"default": {wantProbe: true},
		"multi-container-probing": {
			features:  map[string]string{"multi-container-probing": "enabled"},
			wantAgent: true,
			wantProbe: true,
		},
		"without-probes": {patch: fixture.Annotations(`bindings.sidenote.dev/without-probes: "true"`), wantAgent: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := withNewAgentImage(contextWithFeatures(t, test.features))
			isvc := fixture.InferenceService(withProbe, test.patch)
			problems := make(v1beta1.Problems)

			template := &reconcile(ctx, isvc, nil, problems).Spec.Template

			hasProbe := template.Spec.Containers[0].LivenessProbe != nil
			if hasAgent := sidecar.HasAgent(template); hasAgent != test.wantAgent || hasProbe != test.wantProbe {
				t.Errorf("got sidecar %t and probe %t, want %t and %t", hasAgent, hasProbe, test.wantAgent, test.wantProbe)
			}
			reports := map[string]any{
				"LoggerReady": problems[v1beta1.LoggerReady],
				"admission":   Validate(ctx, isvc).Filter(apis.WarningLevel),
			}
			for source, report := range reports {
				if namesFeature := strings.Contains(fmt.Sprint(report), "multi-container-probing"); namesFeature == test.wantAgent {
					t.Errorf("%s: got %v, want the remedy only without a sidecar", source, report)
				}
			}
		})
	}
}
