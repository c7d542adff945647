/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// The tests in this file check properties of admission on randomly generated Knative Services.

const (
	initialAgentImage  = "agents.example/agent:v1"
	upgradedAgentImage = "agents.example/agent:v2"
)

// scenario is a generated Knative Service before and after admission injected the agent.
type scenario struct {
	generator generator
	// cluster is where the Service was created.
	cluster testCluster
	// upgradedCluster is the same cluster later: it has a new agent image, and podInfoFeature might have changed.
	upgradedCluster testCluster
	loggedService   sidecar.LoggedService

	// manifest is the Service as the user wrote it.
	manifest *servingv1.Service
	// userService is manifest with Knative Serving's defaults.
	userService *servingv1.Service
	// stored is userService after admission.
	stored *servingv1.Service
}

// storedBySeed lets the tests share the first admission of each scenario, because Knative's validation is slow.
var storedBySeed = make(map[uint64]*servingv1.Service)

func newScenario(t *testing.T, seed uint64) scenario {
	t.Helper()
	s := scenario{generator: newGenerator(seed)}

	features := s.generator.features()
	s.cluster = newTestCluster(t, initialAgentImage, features)
	s.manifest = s.generator.service()

	features[podInfoFeature] = s.generator.features()[podInfoFeature]
	s.upgradedCluster = newTestCluster(t, upgradedAgentImage, features)

	s.userService = s.manifest.DeepCopy()
	s.cluster.setDefaults(s.userService)
	s.loggedService = s.generator.loggedService(s.userService)
	if storedBySeed[seed] == nil {
		storedBySeed[seed] = withTemplate(s.userService, s.cluster.admit(nil, s.userService, &s.loggedService))
	}
	s.stored = storedBySeed[seed].DeepCopy()
	return s
}

// forEachScenario runs check on each generated scenario in which the agent was injected, until the first failure.
func forEachScenario(t *testing.T, check func(*testing.T, scenario)) {
	t.Helper()
	seeds := 300
	if testing.Short() {
		seeds = 20
	}

	injections := 0
	for seed := range uint64(seeds) {
		s := newScenario(t, seed)
		if !sidecar.HasAgent(&s.stored.Spec.Template) {
			continue
		}
		injections++
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { check(t, s) })
		if t.Failed() {
			return
		}
	}
	if injections < seeds/4 {
		t.Errorf("got %d injectable templates from %d seeds, want at least %d", injections, seeds, seeds/4)
	}
}

func TestInjectRemoveRoundTrip(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		userTemplate := &s.userService.Spec.Template
		storedTemplate := &s.stored.Spec.Template

		assertTemplate(t, "ExtractUserTemplate", userTemplate, s.cluster.removeAgent(s.stored, storedTemplate))
		assertTemplate(t, "ReplaceUserTemplate", storedTemplate,
			sidecar.ReplaceUserTemplate(storedTemplate, userTemplate))

		withDefaults := storedTemplate.DeepCopy()
		withDefaults.SetDefaults(s.cluster.contextFor(s.stored))
		assertTemplate(t, "SetDefaults after admission", storedTemplate, withDefaults)
	})
}

// A probe of the agent's proxy port waits behind the requests of a full agent, so it must not restart a container.
func TestOnlyReadinessProbesUseProxyPort(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		for _, container := range s.stored.Spec.Template.Spec.Containers {
			probes := toJSON(t, []*corev1.Probe{container.LivenessProbe, container.StartupProbe})
			// Knative Serving directs these probes of the serving container to its port, if they name none.
			hasDefaultPort := container.Name == v1beta1.AgentContainerName && strings.Contains(probes, `"port": 0`)
			if hasDefaultPort || strings.Contains(probes, fmt.Sprint(v1beta1.AgentPort)) {
				t.Errorf("container %s: got the liveness and startup probes %s", container.Name, probes)
			}
		}
	})
}

func TestAdmitKeepsAgentInUnchangedTemplate(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		updates := map[string]*servingv1.Service{
			"stored Service":                 s.stored,
			"defaulted manifest":             s.userService,
			"original manifest":              s.manifest,
			"kubectl apply":                  kubectlApply(s.stored, s.userService),
			"record annotation dropped":      withoutRecord(s.stored),
			"change outside of the template": withNonTemplateChanges(s.stored),
		}

		changedLoggedService := s.loggedService
		changedLoggedService.Logger = s.loggedService.Logger.DeepCopy()
		changedLoggedService.Logger.Payload = agentconfig.PayloadNone
		loggedServices := map[string]*sidecar.LoggedService{
			"same binding":    &s.loggedService,
			"changed binding": &changedLoggedService,
			"no binding":      nil,
		}

		for updateName, incoming := range updates {
			for bindingName, loggedService := range loggedServices {
				got := s.upgradedCluster.admit(s.stored, incoming, loggedService)
				assertTemplate(t, updateName+", "+bindingName, &s.stored.Spec.Template, got)
			}
		}
	})
}

func TestAdmitDoesNotInjectIntoUnchangedTemplate(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		want := &s.userService.Spec.Template
		assertTemplate(t, "same template", want, s.cluster.admit(s.userService, s.userService, &s.loggedService))
		assertTemplate(t, "client supplies an agent", want, s.cluster.admit(s.userService, s.stored, &s.loggedService))
	})
}

// userEdits are changes that a user can make to a template, whether or not it has an agent.
var userEdits = map[string]func(*sidecar.Template){
	"change image": changeModelImage,
	"add environment variable": func(template *sidecar.Template) {
		model := modelContainer(template)
		model.Env = append(model.Env, corev1.EnvVar{Name: "NEW", Value: "1"})
	},
	"add annotation": func(template *sidecar.Template) {
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, "autoscaling.knative.dev/max-scale", "3")
	},
	"change timeout": func(template *sidecar.Template) {
		template.Spec.TimeoutSeconds = new(int64(33))
	},
	"add volume": func(template *sidecar.Template) {
		template.Spec.Volumes = slices.Insert(template.Spec.Volumes, 0, corev1.Volume{
			Name:         "new",
			VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}},
		})
		model := modelContainer(template)
		model.VolumeMounts = append(model.VolumeMounts, corev1.VolumeMount{Name: "new", MountPath: "/new"})
	},
	"change Revision name": func(template *sidecar.Template) {
		template.Name = "iris-v2"
	},
}

func changeModelImage(template *sidecar.Template) {
	modelContainer(template).Image = "registry.example/model:v2"
}

func TestAdmitReinjectsAfterUserEdit(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		editName := pick(s.generator, slices.Sorted(maps.Keys(userEdits))...)
		editedUserService := s.userService.DeepCopy()
		userEdits[editName](&editedUserService.Spec.Template)
		editedStored := s.stored.DeepCopy()
		userEdits[editName](&editedStored.Spec.Template)

		revisionName := editedUserService.Spec.Template.Name
		if revisionName != "" && revisionName == s.userService.Spec.Template.Name {
			// Knative Serving rejects a changed template that keeps its Revision name.
			return
		}

		// An update must give the same result as creating the edited Service in the upgraded cluster.
		want := s.upgradedCluster.admit(nil, editedUserService, &s.loggedService)
		// Only require an agent if the old one had a container. An agent that ran in queue-proxy might need a container
		// now, and is then not injected if Serving rejects the model's probes.
		hadContainer := agentContainer(&s.stored.Spec.Template) != nil
		if hadContainer && !sidecar.HasAgent(want) {
			t.Fatalf("%s: got no agent, want one", editName)
		}
		if agent := agentContainer(want); agent != nil && agent.Image != upgradedAgentImage {
			t.Fatalf("%s: got agent image %s, want %s", editName, agent.Image, upgradedAgentImage)
		}

		updates := map[string]*servingv1.Service{
			"edited manifest":       editedUserService,
			"edited stored Service": editedStored,
			"kubectl apply":         kubectlApply(s.stored, editedUserService),
		}
		for updateName, incoming := range updates {
			name := editName + ", " + updateName
			got := s.upgradedCluster.admit(s.stored, incoming, &s.loggedService)
			assertTemplate(t, name, want, got)

			// Dry runs and webhook reinvocation pass the result through admission again.
			result := withTemplate(s.stored, got)
			assertTemplate(t, name+", reinvoked", got, s.upgradedCluster.admit(s.stored, result, &s.loggedService))
			afterResubmit := s.cluster.admit(result, editedUserService, &s.loggedService)
			assertTemplate(t, name+", stored and resubmitted", got, afterResubmit)
			assertTemplate(t, name+", no binding", &editedUserService.Spec.Template,
				s.upgradedCluster.admit(s.stored, incoming, nil))
		}
	})
}

// While a namespace is opted out, the webhook is not called. A client that deploys another model during that time
// leaves a stale injection record behind, because the client preserves annotations that it does not know.
func TestAdmitAfterUpdateThatBypassedWebhook(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		editedUserService := s.userService.DeepCopy()
		changeModelImage(&editedUserService.Spec.Template)
		stored := kubectlApply(s.stored, editedUserService)

		got := s.upgradedCluster.admit(stored, kubectlApply(stored, editedUserService), &s.loggedService)
		assertTemplate(t, "same manifest again", &stored.Spec.Template, got)

		got = s.upgradedCluster.admit(stored, kubectlApply(stored, s.userService), &s.loggedService)
		if got.Name == "" {
			assertTemplate(t, "rollback", &s.userService.Spec.Template, s.cluster.removeAgent(stored, got))
		}
	})
}

func TestAdmitCreateWithAgentPresent(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		assertTemplate(t, "reinvoked", &s.stored.Spec.Template, s.cluster.admit(nil, s.stored, &s.loggedService))
		assertTemplate(t, "copy without a binding", &s.userService.Spec.Template, s.cluster.admit(nil, s.stored, nil))
	})
}

// Another mutating webhook, such as a policy engine, changes every container including the agent's, before or after
// Sidenote's webhook. The model must end up with that webhook's changes and no others.
func TestAdmitWithOtherMutatingWebhook(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		// The API server calls the policy, then Sidenote's webhook, and then reinvokes both.
		userService := applyPolicy(s.userService)
		firstPass := withTemplate(userService, s.cluster.admit(nil, userService, &s.loggedService))
		stored := withTemplate(userService, s.cluster.admit(nil, applyPolicy(firstPass), &s.loggedService))
		assertTemplate(t, "policy changes are kept", &applyPolicy(firstPass).Spec.Template, &stored.Spec.Template)
		assertTemplate(t, "ExtractUserTemplate", &userService.Spec.Template,
			s.cluster.removeAgent(stored, &stored.Spec.Template))

		updates := map[string]*servingv1.Service{
			"manifest resubmitted":           userService,
			"change outside of the template": applyPolicy(withNonTemplateChanges(stored)),
		}
		for name, incoming := range updates {
			assertTemplate(t, name, &stored.Spec.Template, s.upgradedCluster.admit(stored, incoming, &s.loggedService))
		}

		// The policy is installed after the agent was injected.
		updates = map[string]*servingv1.Service{
			"new policy on stored Service": applyPolicy(s.stored),
			"new policy on manifest":       applyPolicy(s.userService),
		}
		for name, incoming := range updates {
			got := s.upgradedCluster.admit(s.stored, incoming, &s.loggedService)
			assertTemplate(t, name, &applyPolicy(s.userService).Spec.Template, s.cluster.removeAgent(stored, got))
		}
	})
}

// Knative Serving's defaults can change with an upgrade. An update that leaves the template alone must still not
// create a Revision.
func TestAdmitIgnoresChangedServingDefaults(t *testing.T) {
	forEachScenario(t, func(t *testing.T, s scenario) {
		servingConfig := *servingconfig.FromContext(s.cluster.ctx)
		servingConfig.Defaults = new(*servingConfig.Defaults)
		servingConfig.Defaults.RevisionTimeoutSeconds = 77
		servingConfig.Defaults.ContainerConcurrency = 7
		servingConfig.Defaults.EnableServiceLinks = new(true)
		servingConfig.Features = new(*servingConfig.Features)
		servingConfig.Features.SecurePodDefaults = servingconfig.Enabled
		s.upgradedCluster.ctx = servingconfig.ToContext(context.Background(), &servingConfig)

		incoming := withNonTemplateChanges(s.stored)
		incoming.SetDefaults(apis.WithinUpdate(s.upgradedCluster.ctx, s.stored))

		got := s.upgradedCluster.admit(s.stored, incoming, &s.loggedService)
		assertTemplate(t, "change outside of the template", &s.stored.Spec.Template, got)
	})
}

// kubectlApply simulates applying a manifest to a stored Service: it merges maps, and replaces the lists that the
// manifest has.
func kubectlApply(stored, manifest *servingv1.Service) *servingv1.Service {
	result := stored.DeepCopy()
	target := &result.Spec.Template
	patch := manifest.Spec.Template.DeepCopy()

	target.Name = patch.Name
	maps.Copy(target.Annotations, patch.Annotations)
	target.Spec.TimeoutSeconds = patch.Spec.TimeoutSeconds
	target.Spec.Containers = patch.Spec.Containers
	if len(patch.Spec.Volumes) > 0 {
		target.Spec.Volumes = patch.Spec.Volumes
	}
	return result
}

// applyPolicy simulates a mutating webhook that redirects images to a mirror and adds a default CPU limit.
func applyPolicy(service *servingv1.Service) *servingv1.Service {
	service = service.DeepCopy()
	for i := range service.Spec.Template.Spec.Containers {
		container := &service.Spec.Template.Spec.Containers[i]
		container.Image = strings.Replace(container.Image, "agents.example", "mirror.example/proxy", 1)

		limits := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}
		maps.Copy(limits, container.Resources.Limits)
		container.Resources.Limits = limits
	}
	return service
}

// withoutRecord returns a copy of service without the injection record.
func withoutRecord(service *servingv1.Service) *servingv1.Service {
	service = service.DeepCopy()
	delete(service.Spec.Template.Annotations, bindings.RecordAnnotationKey)
	return service
}

// withNonTemplateChanges returns a copy of service with different labels and traffic.
func withNonTemplateChanges(service *servingv1.Service) *servingv1.Service {
	service = service.DeepCopy()
	service.Labels = map[string]string{"tier": "gold"}
	service.Spec.Traffic = []servingv1.TrafficTarget{{LatestRevision: new(true), Percent: new(int64(100))}}
	return service
}
