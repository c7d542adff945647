/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"

	_ "knative.dev/pkg/system/testing"
)

const (
	testNamespace = "team-a"

	// minimalTemplate is the smallest valid Revision template.
	minimalTemplate = `{spec: {containers: [{image: model}]}}`

	// sidenoteQueueProxy is the image repository of Sidenote's queue-proxy in the tests.
	sidenoteQueueProxy = "agents.example/queue-proxy"

	// podInfoFeature is the Knative Serving feature flag that an agent in queue-proxy requires.
	podInfoFeature = "queueproxy.mount-podinfo"
)

// testCluster holds the configuration of Sidenote and Knative Serving, and simulates their webhooks.
type testCluster struct {
	config *config.Config
	// ctx carries Knative Serving's configuration.
	ctx context.Context
}

// newTestCluster returns a cluster with the given agent image and Knative Serving feature flags. Serving runs
// Sidenote's queue-proxy, but agents run inside queue-proxy only if the given features allow podInfoFeature, which is
// disabled by default.
func newTestCluster(t *testing.T, agentImage string, features map[string]string) testCluster {
	t.Helper()
	agentConfig, err := config.NewAgentFromConfigMap(&corev1.ConfigMap{
		Data: map[string]string{"image": agentImage, "queue-proxy-image": sidenoteQueueProxy + ":v1"},
	})
	if err != nil {
		t.Fatalf("parse config-agent: %v", err)
	}
	cfg := config.FromContextOrDefaults(t.Context())
	cfg.Agent = agentConfig

	servingConfig := servingconfig.FromContextOrDefaults(t.Context())
	servingConfig.Features, err = servingconfig.NewFeaturesConfigFromMap(features)
	if err != nil {
		t.Fatalf("parse config-features: %v", err)
	}
	ctx := servingconfig.ToContext(context.Background(), servingConfig)
	ctx = knativeconfig.WithQueueProxyImage(ctx, sidenoteQueueProxy+"@sha256:1")

	return testCluster{config: cfg, ctx: ctx}
}

// contextFor returns the context in which Knative Serving defaults and validates the template of service.
func (c testCluster) contextFor(service *servingv1.Service) context.Context {
	return apis.WithinParent(c.ctx, service.ObjectMeta)
}

func (c testCluster) desiredAgent(loggedService sidecar.LoggedService) *sidecar.Agent {
	return loggedService.DesiredAgent(c.ctx, c.config)
}

// setDefaults applies the defaults that Knative Serving's webhook sets on creation.
func (c testCluster) setDefaults(service *servingv1.Service) {
	service.SetDefaults(apis.WithinCreate(c.ctx))
}

// newService returns a defaulted Knative Service with the given template.
func (c testCluster) newService(t *testing.T, templateYAML string) *servingv1.Service {
	t.Helper()
	service := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: "iris", Namespace: testNamespace}}
	if err := yaml.UnmarshalStrict([]byte(templateYAML), &service.Spec.Template); err != nil {
		t.Fatalf("unmarshal template: %v", err)
	}
	c.setDefaults(service)
	return service
}

func (c testCluster) checkInjectable(service *servingv1.Service, loggedService sidecar.LoggedService) error {
	return sidecar.CheckInjectable(c.contextFor(service), &service.Spec.Template, c.desiredAgent(loggedService))
}

// admit returns the template that Sidenote's webhook would store. stored is nil on creation, and loggedService is nil
// if no binding selects the Service.
func (c testCluster) admit(
	stored, incoming *servingv1.Service, loggedService *sidecar.LoggedService,
) *sidecar.Template {
	ctx := c.contextFor(incoming)
	desiredAgent := func(userTemplate *sidecar.Template) *sidecar.Agent {
		if loggedService == nil {
			return nil
		}
		agent := c.desiredAgent(*loggedService)
		if sidecar.CheckInjectable(ctx, userTemplate, agent) != nil {
			return nil
		}
		return agent
	}

	var storedTemplate *sidecar.Template
	if stored != nil {
		storedTemplate = &stored.Spec.Template
	}
	return sidecar.Admit(ctx, storedTemplate, &incoming.Spec.Template, desiredAgent)
}

// mustInject admits a new Knative Service with a logger and returns it as stored. It fails the test if no agent was
// injected.
func (c testCluster) mustInject(
	t *testing.T, service *servingv1.Service, logger *v1beta1.LoggerSpec,
) *servingv1.Service {
	t.Helper()
	loggedService := newLoggedService(service, logger)
	stored := withTemplate(service, c.admit(nil, service, &loggedService))
	if !sidecar.HasAgent(&stored.Spec.Template) {
		t.Fatalf("agent was not injected: %v", c.checkInjectable(service, loggedService))
	}
	return stored
}

// removeAgent returns the user's template for a template of service.
func (c testCluster) removeAgent(service *servingv1.Service, template *sidecar.Template) *sidecar.Template {
	return sidecar.ExtractUserTemplate(c.contextFor(service), nil, template)
}

func newLoggedService(service *servingv1.Service, logger *v1beta1.LoggerSpec) sidecar.LoggedService {
	return sidecar.LoggedService{
		Namespace:        service.Namespace,
		Service:          service.Name,
		InferenceService: service.Name,
		Component:        v1beta1.PredictorComponent,
		Logger:           logger,
		MetadataSource:   metadata.Object{Annotations: service.Annotations, Labels: service.Labels},
		Sink:             &duckv1.Addressable{URL: apis.HTTP("broker-ingress.knative-eventing.svc.cluster.local")},
	}
}

// withTemplate returns a copy of service with a different template.
func withTemplate(service *servingv1.Service, template *sidecar.Template) *servingv1.Service {
	service = service.DeepCopy()
	service.Spec.Template = *template.DeepCopy()
	return service
}

// agentContainer returns a pointer to the agent container within template, or nil.
func agentContainer(template *sidecar.Template) *corev1.Container {
	return findContainer(template, v1beta1.AgentContainerName)
}

// modelContainer returns a pointer to the model container within template, whether or not the template has an agent.
func modelContainer(template *sidecar.Template) *corev1.Container {
	userTemplate := template
	if record := sidecar.GetInjectionRecord(template); record != nil {
		userTemplate = &record.Template
	}
	model, _ := sidecar.ServingContainer(userTemplate.Spec.Containers)
	return findContainer(template, model.Name)
}

func findContainer(template *sidecar.Template, name string) *corev1.Container {
	i := slices.IndexFunc(template.Spec.Containers, func(c corev1.Container) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return &template.Spec.Containers[i]
}

// assertTemplate compares two templates in their JSON form, which is what the API server receives.
func assertTemplate(t *testing.T, description string, want, got *sidecar.Template) {
	t.Helper()
	if diff := cmp.Diff(toJSON(t, want), toJSON(t, got)); diff != "" {
		t.Errorf("%s: unexpected template (-want, +got):\n%s", description, diff)
	}
}

func assertErrorContains(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want one containing %q", err, want)
	}
}

func toJSON(t *testing.T, value any) string {
	t.Helper()
	data, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		t.Fatalf("marshal %T: %v", value, err)
	}
	return string(data)
}
