/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

const namespace = "team-a"

// cluster is the configuration of Sidenote and of Knative Serving.
type cluster struct {
	*config.Config
	ctx context.Context
}

func clusterWith(t *testing.T, image string, features map[string]string) cluster {
	t.Helper()
	agent, err := config.NewAgentFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"image": image, "queue-proxy-image": "agents.example/queue-proxy:v1"}})
	if err != nil {
		t.Fatal(err)
	}
	c := cluster{Config: config.FromContextOrDefaults(t.Context())}
	c.Agent = agent
	serving := servingconfig.FromContextOrDefaults(t.Context())
	if serving.Features, err = servingconfig.NewFeaturesConfigFromMap(features); err != nil {
		t.Fatal(err)
	}
	// By default config-features keeps annotations from it.
	c.ctx = knativeconfig.WithQueueProxyImage(servingconfig.ToContext(context.Background(), serving), "agents.example/queue-proxy@sha256:1")
	return c
}

// of returns a context in which Serving defaults and validates the template of a Knative Service.
func (c cluster) of(service *servingv1.Service) context.Context {
	return apis.WithinParent(c.ctx, service.ObjectMeta)
}

func (c cluster) agent(subject sidecar.Subject) *sidecar.Agent {
	return subject.DesiredAgent(c.ctx, c.Config)
}

// defaulted sets Serving's defaults as its webhook does at the creation.
func (c cluster) defaulted(service *servingv1.Service) *servingv1.Service {
	service.SetDefaults(apis.WithinCreate(c.ctx))
	return service
}

// service reads a template as people write it.
func (c cluster) service(t *testing.T, template string) *servingv1.Service {
	t.Helper()
	service := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: "iris", Namespace: namespace}}
	if err := yaml.UnmarshalStrict([]byte(template), &service.Spec.Template); err != nil {
		t.Fatal(err)
	}
	return c.defaulted(service)
}

// admit returns what a Knative Service is stored with. Without a subject nothing binds it.
func (c cluster) admit(stored, arrived *servingv1.Service, subject *sidecar.Subject) *sidecar.Template {
	var before *sidecar.Template
	if stored != nil {
		before = &stored.Spec.Template
	}
	return sidecar.Admit(c.of(arrived), before, &arrived.Spec.Template, func(owner *sidecar.Template) *sidecar.Agent {
		if subject == nil {
			return nil
		}
		agent := c.agent(*subject)
		if sidecar.CheckInjectable(c.of(arrived), owner, agent) != nil {
			return nil
		}
		return agent
	})
}

func subjectOf(service *servingv1.Service, logger *v1beta1.LoggerSpec) sidecar.Subject {
	return sidecar.Subject{
		Namespace: service.Namespace, Service: service.Name, InferenceService: service.Name, Component: v1beta1.PredictorComponent,
		Logger: logger, Metadata: metadata.Object{Annotations: service.Annotations, Labels: service.Labels},
		Sink: &duckv1.Addressable{URL: apis.HTTP("broker-ingress.knative-eventing.svc.cluster.local")},
	}
}

// withTemplate returns a copy of a Knative Service with another template.
func withTemplate(service *servingv1.Service, template *sidecar.Template) *servingv1.Service {
	service = service.DeepCopy()
	service.Spec.Template = *template.DeepCopy()
	return service
}

func same(t *testing.T, what string, want, got *sidecar.Template) {
	t.Helper()
	if diff := cmp.Diff(written(t, want), written(t, got)); diff != "" {
		t.Errorf("%s (-want, +got): %s", what, diff)
	}
}

// written returns a value as the API server gets it.
func written(t *testing.T, value any) string {
	t.Helper()
	data, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func agentOf(template *sidecar.Template) *corev1.Container {
	for i := range template.Spec.Containers {
		if template.Spec.Containers[i].Name == v1beta1.AgentContainerName {
			return &template.Spec.Containers[i]
		}
	}
	return nil
}

// bound is a Knative Service before and after admission added an agent.
type bound struct {
	generator
	cluster
	// later is the cluster after an upgrade.
	later   cluster
	subject sidecar.Subject
	// manifest is the Knative Service as its owner wrote it, bare with Serving's defaults, and stored with the agent.
	manifest, bare, stored *servingv1.Service
}

// forEachTemplate runs a check on generated templates that can have the agent.
func forEachTemplate(t *testing.T, check func(*testing.T, bound)) {
	t.Helper()
	const templates = 300
	count := 0
	for seed := range uint64(templates) {
		g := newGenerator(seed)
		features := g.features()
		b := bound{generator: g, cluster: clusterWith(t, "agents.example/agent:v1", features), manifest: g.service()}
		features[queueProxy] = g.features()[queueProxy]
		b.later = clusterWith(t, "agents.example/agent:v2", features)
		b.bare = b.defaulted(b.manifest.DeepCopy())
		b.subject = g.subject(b.bare)
		b.stored = withTemplate(b.bare, b.admit(nil, b.bare, &b.subject))
		if !sidecar.HasAgent(&b.stored.Spec.Template) {
			continue
		}
		count++
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { check(t, b) })
		if t.Failed() {
			return
		}
	}
	if count < templates/4 {
		t.Errorf("only %d of %d templates can have the agent: the generator tests too little", count, templates)
	}
}

func TestToRemoveTheAgentRestoresTheTemplate(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		same(t, "without the agent", &b.bare.Spec.Template, sidecar.Remove(b.of(b.stored), nil, &b.stored.Spec.Template))
		defaulted := b.stored.Spec.Template.DeepCopy()
		defaulted.SetDefaults(b.of(b.stored))
		same(t, "with Serving's defaults", &b.stored.Spec.Template, defaulted)
		same(t, "renewed", &b.stored.Spec.Template, sidecar.ReplaceUserTemplate(&b.stored.Spec.Template, &b.bare.Spec.Template))
	})
}

func TestATemplateThatItsOwnerLeavesKeepsItsAgent(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		newer := b.subject
		newer.Logger = newer.Logger.DeepCopy()
		newer.Logger.Payload = agentconfig.PayloadNone
		for what, updated := range map[string]*servingv1.Service{
			"as it is stored":            b.stored,
			"with Serving's defaults":    b.bare,
			"as its owner wrote it":      b.manifest,
			"applied by kubectl":         applied(b.stored, b.bare),
			"without the annotation":     withoutRecord(b.stored),
			"by an administrator's edit": relabelled(b.stored),
		} {
			for which, subject := range map[string]*sidecar.Subject{"the same binding": &b.subject, "a changed binding": &newer, "no binding": nil} {
				same(t, what+", "+which, &b.stored.Spec.Template, b.later.admit(b.stored, updated, subject))
			}
		}
	})
}

func TestATemplateThatItsOwnerLeavesGetsNoAgent(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		same(t, "the same", &b.bare.Spec.Template, b.admit(b.bare, b.bare, &b.subject))
		same(t, "with somebody's agent", &b.bare.Spec.Template, b.admit(b.bare, b.stored, &b.subject))
	})
}

// edits are changes that an owner makes to a template, with or without the agent.
var edits = map[string]func(*sidecar.Template){
	"a new image": func(t *sidecar.Template) { model(t).Image = "registry.example/model:v2" },
	"a variable": func(t *sidecar.Template) {
		model(t).Env = append(model(t).Env, corev1.EnvVar{Name: "NEW", Value: "1"})
	},
	"an annotation": func(t *sidecar.Template) {
		annotations := map[string]string{"autoscaling.knative.dev/max-scale": "3"}
		maps.Copy(annotations, t.Annotations)
		t.Annotations = annotations
	},
	"a timeout": func(t *sidecar.Template) { t.Spec.TimeoutSeconds = new(int64(33)) },
	"a volume": func(t *sidecar.Template) {
		t.Spec.Volumes = append([]corev1.Volume{{Name: "new", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}, t.Spec.Volumes...)
		model(t).VolumeMounts = append(model(t).VolumeMounts, corev1.VolumeMount{Name: "new", MountPath: "/new"})
	},
	"another name of the Revision": func(t *sidecar.Template) { t.Name = "iris-v2" },
}

// model returns the container that serves the model.
func model(template *sidecar.Template) *corev1.Container {
	of := template
	if record := sidecar.GetInjectionRecord(template); record != nil {
		of = &record.Template
	}
	served, _ := sidecar.ServingContainer(of.Spec.Containers)
	i := slices.IndexFunc(template.Spec.Containers, func(c corev1.Container) bool { return c.Name == served.Name })
	return &template.Spec.Containers[i]
}

func TestAChangeOfTheOwnerMakesTheAgentAnew(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		what := one(b.generator, slices.Sorted(maps.Keys(edits))...)
		bare, stored := b.bare.DeepCopy(), b.stored.DeepCopy()
		edits[what](&bare.Spec.Template)
		edits[what](&stored.Spec.Template)
		if bare.Spec.Template.Name != "" && bare.Spec.Template.Name == b.bare.Spec.Template.Name {
			// Serving refuses it.
			return
		}
		want := b.later.admit(nil, bare, &b.subject)
		// What fits into queue-proxy may have no container: Serving refuses some probes beside it.
		hadContainer := agentOf(&b.stored.Spec.Template) != nil
		if agent := agentOf(want); hadContainer && !sidecar.HasAgent(want) || agent != nil && agent.Image != "agents.example/agent:v2" {
			t.Fatalf("%s: the agent is %+v", what, agent)
		}
		for how, updated := range map[string]*servingv1.Service{
			"of the bare template": bare, "of the bound template": stored, "applied by kubectl": applied(b.stored, bare),
		} {
			got := b.later.admit(b.stored, updated, &b.subject)
			same(t, what+" "+how, want, got)
			// A dry run and a webhook that is called again.
			same(t, what+" "+how+", asked again", got, b.later.admit(b.stored, withTemplate(b.stored, got), &b.subject))
			same(t, what+" "+how+", without a binding", &bare.Spec.Template, b.later.admit(b.stored, updated, nil))
			same(t, what+" "+how+", stored and sent again", got, b.admit(withTemplate(b.stored, got), bare, &b.subject))
		}
	})
}

// While the namespace is opted out, a client deploys another model. It leaves annotations that it doesn't know.
func TestADeploymentWithoutAdmissionCounts(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		other := b.bare.DeepCopy()
		edits["a new image"](&other.Spec.Template)
		stored := applied(b.stored, other)
		same(t, "the same again", &stored.Spec.Template, b.later.admit(stored, applied(stored, other), &b.subject))
		rolledBack := b.later.admit(stored, applied(stored, b.bare), &b.subject)
		if rolledBack.Name == "" {
			same(t, "rolled back", &b.bare.Spec.Template, sidecar.Remove(b.of(stored), nil, rolledBack))
		}
	})
}

func TestACreatedTemplateGetsTheAgent(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		same(t, "created, asked again", &b.stored.Spec.Template, b.admit(nil, b.stored, &b.subject))
		same(t, "a copy of a bound one, without a binding", &b.bare.Spec.Template, b.admit(nil, b.stored, nil))
	})
}

// A policy changes every container, also the agent's, before or after the webhook. The model stays as it is.
func TestAPolicyChangesNoModel(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		policy := func(service *servingv1.Service) *servingv1.Service {
			service = service.DeepCopy()
			for i := range service.Spec.Template.Spec.Containers {
				container := &service.Spec.Template.Spec.Containers[i]
				container.Image = strings.Replace(container.Image, "agents.example", "mirror.example/proxy", 1)
				if _, limited := container.Resources.Limits[corev1.ResourceCPU]; !limited {
					limits := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}
					maps.Copy(limits, container.Resources.Limits)
					container.Resources.Limits = limits
				}
			}
			return service
		}
		mutated := policy(b.bare)
		// The policy, the webhook, and both again.
		once := withTemplate(mutated, b.admit(nil, mutated, &b.subject))
		stored := withTemplate(mutated, b.admit(nil, policy(once), &b.subject))
		same(t, "stored as the policy wants it", &policy(once).Spec.Template, &stored.Spec.Template)
		same(t, "the owner's template", &mutated.Spec.Template, sidecar.Remove(b.of(stored), nil, &stored.Spec.Template))
		for what, updated := range map[string]*servingv1.Service{"its owner sends it again": mutated, "a label changes": policy(relabelled(stored))} {
			same(t, what, &stored.Spec.Template, b.later.admit(stored, updated, &b.subject))
		}
		// A policy that comes later.
		for what, updated := range map[string]*servingv1.Service{"a bound one": policy(b.stored), "by its owner": policy(b.bare)} {
			got := b.later.admit(b.stored, updated, &b.subject)
			if diff := cmp.Diff(written(t, &policy(b.bare).Spec.Template), written(t, sidecar.Remove(b.of(stored), nil, got))); diff != "" {
				t.Errorf("%s: the model (-want, +got): %s", what, diff)
			}
		}
	})
}

// Serving's defaults may be others after an upgrade. A client that adds a label sends what is stored.
func TestNewDefaultsOfServingChangeNoTemplate(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, b bound) {
		serving := *servingconfig.FromContext(b.ctx)
		defaults := *serving.Defaults
		defaults.RevisionTimeoutSeconds, defaults.ContainerConcurrency, defaults.EnableServiceLinks = 77, 7, new(true)
		serving.Defaults = &defaults
		features := *serving.Features
		features.SecurePodDefaults = servingconfig.Enabled
		serving.Features = &features
		b.later.ctx = servingconfig.ToContext(context.Background(), &serving)
		updated := relabelled(b.stored)
		updated.SetDefaults(apis.WithinUpdate(b.later.ctx, b.stored))
		same(t, "with a label", &b.stored.Spec.Template, b.later.admit(b.stored, updated, &b.subject))
	})
}

// applied returns what a kubectl apply of a manifest makes of a stored object: it merges maps and replaces the lists that the
// manifest has.
func applied(stored, manifest *servingv1.Service) *servingv1.Service {
	updated := stored.DeepCopy()
	template := manifest.Spec.Template.DeepCopy()
	updated.Spec.Template.Name = template.Name
	maps.Copy(updated.Spec.Template.Annotations, template.Annotations)
	updated.Spec.Template.Spec.TimeoutSeconds = template.Spec.TimeoutSeconds
	updated.Spec.Template.Spec.Containers = template.Spec.Containers
	if len(template.Spec.Volumes) > 0 {
		updated.Spec.Template.Spec.Volumes = template.Spec.Volumes
	}
	return updated
}

func withoutRecord(service *servingv1.Service) *servingv1.Service {
	service = service.DeepCopy()
	delete(service.Spec.Template.Annotations, bindings.RecordAnnotationKey)
	return service
}

func relabelled(service *servingv1.Service) *servingv1.Service {
	service = service.DeepCopy()
	service.Labels = map[string]string{"tier": "gold"}
	service.Spec.Traffic = []servingv1.TrafficTarget{{LatestRevision: new(true), Percent: new(int64(100))}}
	return service
}
