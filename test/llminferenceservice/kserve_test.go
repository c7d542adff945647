/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llminferenceservice tests config/llminferenceservice with KServe's own controller.
package llminferenceservice

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientgo "k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	lwsapi "sigs.k8s.io/lws/api/leaderworkerset/v1"
	"sigs.k8s.io/yaml"

	"github.com/kserve/kserve/pkg/apis/serving/v1alpha2"
	"github.com/kserve/kserve/pkg/controller/v1alpha2/llmisvc"
	kserve "github.com/kserve/kserve/pkg/scheme"
)

// pod has KServe's controller make the pod of a model, with the presets of a version of KServe. The certificates
// that it mounts come into a folder.
func pod(t *testing.T, version, spec string, tls bool, certificates string) *corev1.PodSpec {
	t.Helper()
	known := runtime.NewScheme()
	if err := scheme.AddToScheme(known); err != nil {
		t.Fatal(err)
	}
	if err := kserve.AddLLMISVCAPIs(known); err != nil {
		t.Fatal(err)
	}
	model := read[v1alpha2.LLMInferenceService](t, []byte(`
metadata: {name: my-llm, namespace: team-a, uid: "1", annotations: {team: 'risk\EU'}}
spec: `+spec))
	config := read[corev1.ConfigMap](t, file(t, folder(t, version)+"/config/configmap/inferenceservice.yaml"))
	config.Namespace = "kserve"
	if tls {
		config.Data["ingress"] = strings.Replace(config.Data["ingress"], "{", `{"enableLLMInferenceServiceTLS": true,`, 1)
	}
	ours := read[v1alpha2.LLMInferenceServiceConfig](t, file(t, "../../config/llminferenceservice/sidenote.yaml"))
	objects := []client.Object{model, config, ours}
	presets, _ := filepath.Glob(folder(t, version) + "/config/llmisvcconfig/config-*.yaml")
	for _, preset := range presets {
		object := read[v1alpha2.LLMInferenceServiceConfig](t, file(t, preset))
		object.Namespace = "kserve"
		objects = append(objects, object)
	}
	cluster := fake.NewClientBuilder().WithScheme(known).WithStatusSubresource(model).WithObjects(objects...).Build()
	admit(t, cluster, ours)
	controller := llmisvc.LLMISVCReconciler{
		Client: cluster, Clientset: clientgo.NewClientset(config), EventRecorder: record.NewFakeRecorder(100),
		Config: &rest.Config{Host: "127.0.0.1:1"}, // It asks there which routes it can make, when the pods are made.
		Validator: func(ctx context.Context, merged *v1alpha2.LLMInferenceService) error {
			_, err := new(v1alpha2.LLMInferenceServiceValidator).ValidateCreate(ctx, merged)
			return err
		},
	}
	_, err := controller.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(model)})

	var secret corev1.Secret
	_ = cluster.Get(t.Context(), client.ObjectKey{Namespace: "team-a", Name: "my-llm-kserve-self-signed-certs"}, &secret)
	for name, content := range secret.Data {
		if err := os.WriteFile(filepath.Join(certificates, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var deployment appsv1.Deployment
	var set lwsapi.LeaderWorkerSet
	if cluster.Get(t.Context(), client.ObjectKey{Namespace: "team-a", Name: "my-llm-kserve"}, &deployment) == nil {
		return &deployment.Spec.Template.Spec
	}
	if cluster.Get(t.Context(), client.ObjectKey{Namespace: "team-a", Name: "my-llm-kserve-mn"}, &set) == nil {
		return &set.Spec.LeaderWorkerTemplate.LeaderTemplate.Spec
	}
	t.Fatal("KServe makes no pod:", err)
	return nil
}

// admit validates the file as KServe's webhook does.
func admit(t *testing.T, cluster client.Client, config *v1alpha2.LLMInferenceServiceConfig) {
	t.Helper()
	settings, err := llmisvc.LoadConfig(t.Context(), cluster)
	if err != nil {
		t.Fatal(err)
	}
	webhook := v1alpha2.LLMInferenceServiceConfigValidator{
		ConfigValidationFunc: func(_ context.Context, config *v1alpha2.LLMInferenceServiceConfig) error {
			_, err := llmisvc.ReplaceVariables(llmisvc.LLMInferenceServiceSample(), config, settings)
			return err
		},
	}
	if _, err := webhook.ValidateCreate(t.Context(), config); err != nil {
		t.Error(err)
	}
}

// folder returns where the module of a version of KServe is.
func folder(t *testing.T, version string) string {
	t.Helper()
	output, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", "github.com/kserve/kserve@"+version).Output()
	var module struct{ Dir string }
	if json.Unmarshal(output, &module) != nil || module.Dir == "" {
		t.Fatalf("%v: %s", err, output)
	}
	return module.Dir
}

func file(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func read[T any](t *testing.T, content []byte) *T {
	t.Helper()
	object := new(T)
	if err := yaml.UnmarshalStrict(content, object); err != nil {
		t.Fatal(err)
	}
	return object
}
