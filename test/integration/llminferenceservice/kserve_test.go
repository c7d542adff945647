/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llminferenceservice tests config/llminferenceservice. KServe's LLMInferenceService controller renders a pod
// against a fake cluster, and the pod's containers then run as local processes.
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
	kubefake "k8s.io/client-go/kubernetes/fake"
	kubescheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	lwsapi "sigs.k8s.io/lws/api/leaderworkerset/v1"
	"sigs.k8s.io/yaml"

	"github.com/kserve/kserve/pkg/apis/serving/v1alpha2"
	"github.com/kserve/kserve/pkg/controller/v1alpha2/llmisvc"
	kservescheme "github.com/kserve/kserve/pkg/scheme"
)

const (
	kserveNamespace  = "kserve"
	serviceNamespace = "team-a"
)

// renderOptions are the inputs of renderPod.
type renderOptions struct {
	// kserveVersion selects the KServe release whose configuration and presets are used, such as "v0.20.0".
	kserveVersion string
	// spec is the spec of the LLMInferenceService, in YAML flow style.
	spec      string
	enableTLS bool
	// certDir is where the certificates that the pod would mount are written.
	certDir string
}

// renderPod runs KServe's controller once for an LLMInferenceService named my-llm, and returns the spec of the pod that
// serves its requests.
func renderPod(t *testing.T, opts renderOptions) *corev1.PodSpec {
	t.Helper()
	service := decodeYAML[v1alpha2.LLMInferenceService](t, []byte(`
metadata: {name: my-llm, namespace: `+serviceNamespace+`, uid: "1", annotations: {team: 'risk\EU'}}
spec: `+opts.spec))
	sidenoteConfigs := loadConfigs(t, "../../../config/llminferenceservice/*.yaml")

	kserveDir := downloadKServe(t, opts.kserveVersion)
	kserveConfig := loadKServeConfig(t, kserveDir, opts.enableTLS)
	cluster := fake.NewClientBuilder().
		WithScheme(newScheme(t)).
		WithStatusSubresource(service).
		WithObjects(service, kserveConfig).
		WithObjects(sidenoteConfigs...).
		WithObjects(loadConfigs(t, kserveDir+"/config/llmisvcconfig/config-*.yaml")...).
		Build()
	for _, config := range sidenoteConfigs {
		assertConfigAdmitted(t, cluster, config.(*v1alpha2.LLMInferenceServiceConfig))
	}

	reconciler := llmisvc.LLMISVCReconciler{
		Client:        cluster,
		Clientset:     kubefake.NewClientset(kserveConfig),
		EventRecorder: record.NewFakeRecorder(100),
		// The controller uses this unreachable server only to discover routing APIs, after it has created the workload.
		Config: &rest.Config{Host: "127.0.0.1:1"},
		Validator: func(ctx context.Context, mergedService *v1alpha2.LLMInferenceService) error {
			_, err := new(v1alpha2.LLMInferenceServiceValidator).ValidateCreate(ctx, mergedService)
			return err
		},
	}
	request := ctrl.Request{NamespacedName: client.ObjectKeyFromObject(service)}
	// An error only matters if there is no workload.
	_, reconcileErr := reconciler.Reconcile(t.Context(), request)

	writeCertificates(t, cluster, opts.certDir)
	podSpec, ok := findPodSpec(t.Context(), cluster)
	if !ok {
		t.Fatalf("KServe created neither a Deployment nor a LeaderWorkerSet: %v", reconcileErr)
	}
	return podSpec
}

func newScheme(t *testing.T) *runtime.Scheme {
	t.Helper()
	scheme := runtime.NewScheme()
	if err := kubescheme.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	if err := kservescheme.AddLLMISVCAPIs(scheme); err != nil {
		t.Fatal(err)
	}
	return scheme
}

// downloadKServe downloads a version of KServe's Go module and returns its directory.
func downloadKServe(t *testing.T, version string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", "github.com/kserve/kserve@"+version)
	output, downloadErr := cmd.Output()

	var module struct{ Dir string }
	if err := json.Unmarshal(output, &module); err != nil || module.Dir == "" {
		t.Fatalf("download KServe %s: %v: %s", version, downloadErr, output)
	}
	return module.Dir
}

// loadKServeConfig returns KServe's default inferenceservice-config ConfigMap.
func loadKServeConfig(t *testing.T, kserveDir string, enableTLS bool) *corev1.ConfigMap {
	t.Helper()
	config := decodeYAML[corev1.ConfigMap](t, readFile(t, kserveDir+"/config/configmap/inferenceservice.yaml"))
	config.Namespace = kserveNamespace
	if enableTLS {
		const tlsField = `"enableLLMInferenceServiceTLS": true,`
		config.Data["ingress"] = strings.Replace(config.Data["ingress"], "{", "{"+tlsField, 1)
	}
	return config
}

// loadConfigs returns the LLMInferenceServiceConfigs in the files that match pattern, placed in KServe's namespace.
func loadConfigs(t *testing.T, pattern string) []client.Object {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}

	var configs []client.Object
	for _, file := range files {
		config := decodeYAML[v1alpha2.LLMInferenceServiceConfig](t, readFile(t, file))
		config.Namespace = kserveNamespace
		configs = append(configs, config)
	}
	return configs
}

// assertConfigAdmitted validates an LLMInferenceServiceConfig as KServe's webhook does.
func assertConfigAdmitted(t *testing.T, cluster client.Client, config *v1alpha2.LLMInferenceServiceConfig) {
	t.Helper()
	controllerConfig, err := llmisvc.LoadConfig(t.Context(), cluster)
	if err != nil {
		t.Fatalf("load KServe's configuration: %v", err)
	}

	validator := v1alpha2.LLMInferenceServiceConfigValidator{
		ConfigValidationFunc: func(_ context.Context, config *v1alpha2.LLMInferenceServiceConfig) error {
			_, err := llmisvc.ReplaceVariables(llmisvc.LLMInferenceServiceSample(), config, controllerConfig)
			return err
		},
	}
	if _, err := validator.ValidateCreate(t.Context(), config); err != nil {
		t.Errorf("KServe's webhook rejects the config: %v", err)
	}
}

// writeCertificates writes the self-signed certificates that KServe generated, if any, to dir.
func writeCertificates(t *testing.T, cluster client.Client, dir string) {
	t.Helper()
	var secret corev1.Secret
	key := client.ObjectKey{Namespace: serviceNamespace, Name: "my-llm-kserve-self-signed-certs"}
	if err := cluster.Get(t.Context(), key, &secret); err != nil {
		return
	}
	for name, content := range secret.Data {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// findPodSpec returns the pod spec of a single-node Deployment, or of the leader of a multi-node LeaderWorkerSet.
func findPodSpec(ctx context.Context, cluster client.Client) (*corev1.PodSpec, bool) {
	var deployment appsv1.Deployment
	deploymentKey := client.ObjectKey{Namespace: serviceNamespace, Name: "my-llm-kserve"}
	if err := cluster.Get(ctx, deploymentKey, &deployment); err == nil {
		return &deployment.Spec.Template.Spec, true
	}

	var leaderWorkerSet lwsapi.LeaderWorkerSet
	leaderWorkerSetKey := client.ObjectKey{Namespace: serviceNamespace, Name: "my-llm-kserve-mn"}
	if err := cluster.Get(ctx, leaderWorkerSetKey, &leaderWorkerSet); err == nil {
		return &leaderWorkerSet.Spec.LeaderWorkerTemplate.LeaderTemplate.Spec, true
	}
	return nil, false
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// decodeYAML decodes YAML or JSON into a new T. Unknown fields fail the test.
func decodeYAML[T any](t *testing.T, content []byte) *T {
	t.Helper()
	object := new(T)
	if err := yaml.UnmarshalStrict(content, object); err != nil {
		t.Fatalf("decode %T: %v", object, err)
	}
	return object
}
