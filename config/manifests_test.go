/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"knative.dev/pkg/configmap"
)

// readManifests returns all objects that "ko apply -f config" installs.
func readManifests(t *testing.T) []*unstructured.Unstructured {
	t.Helper()
	files, err := filepath.Glob("*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("got the manifests %v and the error %v, want at least one file", files, err)
	}
	var objects []*unstructured.Unstructured
	for _, file := range files {
		objects = append(objects, readManifest(t, file)...)
	}
	return objects
}

func readManifest(t *testing.T, file string) []*unstructured.Unstructured {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	var objects []*unstructured.Unstructured
	decoder := utilyaml.NewYAMLToJSONDecoder(bytes.NewReader(content))
	for {
		object := &unstructured.Unstructured{}
		err := decoder.Decode(&object.Object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatalf("failed to decode %s: %v", file, err)
		}
		if object.Object != nil {
			objects = append(objects, object)
		}
	}
}

// readObjects returns the objects of one kind as type T. It fails the test if there are none or one has unknown fields.
func readObjects[T any](t *testing.T, kind string) []T {
	t.Helper()
	var typedObjects []T
	for _, object := range readManifests(t) {
		if object.GetKind() != kind {
			continue
		}
		var typedObject T
		err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(object.Object, &typedObject, true)
		if err != nil {
			t.Errorf("failed to convert %s %s: %v", kind, object.GetName(), err)
		}
		typedObjects = append(typedObjects, typedObject)
	}

	if len(typedObjects) == 0 {
		t.Fatalf("got no %s, want at least one", kind)
	}
	return typedObjects
}

func TestObjectsHaveStandardLabels(t *testing.T) {
	want := labels.Set{"app.kubernetes.io/name": "sidenote", "app.kubernetes.io/version": "devel"}
	for _, object := range readManifests(t) {
		if !selectorMatches(want, object.GetLabels()) {
			t.Errorf("%s %s: got labels %v, want %v", object.GetKind(), object.GetName(), object.GetLabels(), want)
		}
	}
}

func TestConfigMapExampleChecksums(t *testing.T) {
	for _, configMap := range readObjects[corev1.ConfigMap](t, "ConfigMap") {
		example, ok := configMap.Data[configmap.ExampleKey]
		if !ok {
			t.Errorf("%s has no %s key", configMap.Name, configmap.ExampleKey)
		}

		got := configMap.Annotations[configmap.ExampleChecksumAnnotation]
		if want := configmap.Checksum(example); got != want {
			t.Errorf("%s: got checksum %s, want %s: run hack/update-codegen.sh", configMap.Name, got, want)
		}
	}
}

// The Deployments must meet the restricted Pod Security Standard
// (https://kubernetes.io/docs/concepts/security/pod-security-standards) and have a read-only root file system.
func TestDeploymentsAreRestricted(t *testing.T) {
	deployments := readObjects[appsv1.Deployment](t, "Deployment")
	if len(deployments) != 3 {
		t.Errorf("got %d Deployments, want 3: two controllers and the webhook", len(deployments))
	}

	for _, deployment := range deployments {
		t.Run(deployment.Name, func(t *testing.T) {
			podSpec := deployment.Spec.Template.Spec
			if podSpec.HostNetwork || podSpec.HostPID || podSpec.HostIPC {
				t.Error("the pod must not use host namespaces")
			}
			for _, volume := range podSpec.Volumes {
				isAllowedType := volume.ConfigMap != nil || volume.EmptyDir != nil ||
					volume.Projected != nil || volume.Secret != nil
				if !isAllowedType {
					t.Errorf("volume %s must be a configMap, emptyDir, projected or secret volume", volume.Name)
				}
			}
			for _, container := range slices.Concat(podSpec.InitContainers, podSpec.Containers) {
				assertContainerRestricted(t, container)
			}
		})
	}
}

func assertContainerRestricted(t *testing.T, container corev1.Container) {
	t.Helper()
	require := func(ok bool, requirement string) {
		t.Helper()
		if !ok {
			t.Errorf("container %s %s", container.Name, requirement)
		}
	}

	require(len(container.Resources.Requests) == 2, "must have CPU and memory requests")
	require(len(container.Resources.Limits) == 2, "must have CPU and memory limits")
	require(container.ReadinessProbe != nil, "must have a readiness probe")
	require(container.LivenessProbe != nil, "must have a liveness probe")
	require(strings.HasPrefix(container.Image, "ko://github.com/sidenote-dev/sidenote/cmd/"), "must be built by ko")
	for _, port := range container.Ports {
		require(port.HostPort == 0, "must not use a host port")
	}

	securityContext := container.SecurityContext
	if securityContext == nil {
		t.Errorf("container %s must have a security context", container.Name)
		return
	}
	require(isSetTo(securityContext.AllowPrivilegeEscalation, false), "must set allowPrivilegeEscalation to false")
	require(!isSetTo(securityContext.Privileged, true), "must not be privileged")
	require(isSetTo(securityContext.RunAsNonRoot, true), "must set runAsNonRoot")
	require(!isSetTo(securityContext.RunAsUser, 0), "must not run as user 0")
	require(isSetTo(securityContext.ReadOnlyRootFilesystem, true), "must set readOnlyRootFilesystem")

	capabilities := securityContext.Capabilities
	dropsAll := capabilities != nil && slices.Equal(capabilities.Drop, []corev1.Capability{"ALL"})
	require(dropsAll && len(capabilities.Add) == 0, "must drop all capabilities")

	seccompProfile := securityContext.SeccompProfile
	require(seccompProfile != nil && seccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault,
		"must use the RuntimeDefault seccomp profile")
}

// With a single replica, draining its node would block all changes to InferenceServices.
func TestWebhookIsHighlyAvailable(t *testing.T) {
	deployments := readObjects[appsv1.Deployment](t, "Deployment")
	i := slices.IndexFunc(deployments, func(deployment appsv1.Deployment) bool { return deployment.Name == "webhook" })
	if i < 0 {
		t.Fatal("webhook Deployment not found")
	}
	webhook := deployments[i]
	podLabels := webhook.Spec.Template.Labels

	for _, deployment := range deployments {
		if replicas := deployment.Spec.Replicas; replicas == nil || *replicas < 2 {
			t.Errorf("%s has fewer than 2 replicas", deployment.Name)
		}
	}

	var topologyKeys []string
	for _, constraint := range webhook.Spec.Template.Spec.TopologySpreadConstraints {
		topologyKeys = append(topologyKeys, constraint.TopologyKey)
		// A single-node cluster must still be able to run both replicas.
		if got := constraint.WhenUnsatisfiable; got != corev1.ScheduleAnyway {
			t.Errorf("%s: got whenUnsatisfiable %s, want ScheduleAnyway", constraint.TopologyKey, got)
		}
		if selector := constraint.LabelSelector.MatchLabels; !selectorMatches(selector, podLabels) {
			t.Errorf("%s: got selector %v, want one that matches %v", constraint.TopologyKey, selector, podLabels)
		}
	}
	if !slices.Contains(topologyKeys, corev1.LabelHostname) {
		t.Errorf("got topology keys %v, want them to include %s", topologyKeys, corev1.LabelHostname)
	}

	var budgets []policyv1.PodDisruptionBudget
	for _, budget := range readObjects[policyv1.PodDisruptionBudget](t, "PodDisruptionBudget") {
		if budget.Namespace == webhook.Namespace && selectorMatches(budget.Spec.Selector.MatchLabels, podLabels) {
			budgets = append(budgets, budget)
		}
	}
	if len(budgets) != 1 {
		t.Fatalf("got %d PodDisruptionBudgets, want 1", len(budgets))
	}
	if got := budgets[0].Spec.MinAvailable; got == nil || got.IntValue() != 1 {
		t.Errorf("got minAvailable %v, want 1", got)
	}
}

// client-go's default of 5 QPS is too low to resync every service of a large cluster.
func TestControllersRaiseClientRateLimit(t *testing.T) {
	for _, deployment := range readObjects[appsv1.Deployment](t, "Deployment") {
		if deployment.Name == "webhook" {
			continue
		}

		env := make(map[string]string)
		for _, envVar := range deployment.Spec.Template.Spec.Containers[0].Env {
			env[envVar.Name] = envVar.Value
		}
		for _, name := range []string{"KUBE_API_QPS", "KUBE_API_BURST"} {
			if limit, err := strconv.Atoi(env[name]); err != nil || limit < 50 {
				t.Errorf("%s: got %s=%q, want at least 50", deployment.Name, name, env[name])
			}
		}
	}
}

// selectorMatches reports whether selector is non-empty and matches objectLabels.
func selectorMatches(selector, objectLabels labels.Set) bool {
	return len(selector) > 0 && labels.SelectorFromValidatedSet(selector).Matches(objectLabels)
}

// isSetTo reports whether an optional field is set and equal to want.
func isSetTo[T comparable](field *T, want T) bool {
	return field != nil && *field == want
}
