/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/pkg/apis"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	reconcilertesting "knative.dev/pkg/reconciler/testing"
	knativewebhook "knative.dev/pkg/webhook"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	loggerbindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/loggerbinding"

	// Register the fake informers for injection.
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/clusterloggerbinding/fake"
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/loggerbinding/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/admissionregistration/v1/mutatingwebhookconfiguration/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota/fake"
	_ "knative.dev/pkg/injection/clients/namespacedkube/informers/core/v1/secret/fake"
	_ "knative.dev/pkg/system/testing"
	_ "knative.dev/serving/pkg/client/injection/client/fake"
)

// fakeAPIServer runs mutating admission as the API server does: first Knative Serving's defaulting, then the injection
// webhook. It stores nothing; its methods return the object that would be stored.
type fakeAPIServer struct {
	t       *testing.T
	ctx     context.Context
	webhook *controller.Impl
	// warnings are from the latest response.
	warnings []string
}

// newFakeAPIServer returns a server on which the namespace team-a has opted in to bindings.
func newFakeAPIServer(t *testing.T, agentImage string, loggerBindings ...*bindingsv1beta1.LoggerBinding) *fakeAPIServer {
	t.Helper()
	return newFakeAPIServerWithFeatures(t, nil, agentImage, loggerBindings...)
}

// newFakeAPIServerWithFeatures also takes the data of Knative Serving's ConfigMap config-features.
func newFakeAPIServerWithFeatures(
	t *testing.T, features map[string]string, agentImage string, loggerBindings ...*bindingsv1beta1.LoggerBinding,
) *fakeAPIServer {
	t.Helper()
	ctx, _ := reconcilertesting.SetupFakeContext(t, func(ctx context.Context) context.Context {
		return knativewebhook.WithOptions(ctx, knativewebhook.Options{ServiceName: "webhook", SecretName: SecretName})
	})
	ctx, cancel := context.WithCancel(ctx)
	t.Cleanup(cancel)

	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "config-features"}, Data: features}
	configMaps := kubeclient.Get(ctx).CoreV1().ConfigMaps("knative-serving")
	if _, err := configMaps.Create(ctx, configMap, metav1.CreateOptions{}); err != nil {
		t.Fatalf("create config-features: %v", err)
	}
	for _, b := range loggerBindings {
		if err := loggerbindinginformer.Get(ctx).Informer().GetIndexer().Add(b); err != nil {
			t.Fatalf("add LoggerBinding: %v", err)
		}
	}
	configWatcher := configmap.NewStaticWatcher(
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: config.LoggerConfigName}},
		&corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: config.AgentConfigName},
			Data:       map[string]string{"image": agentImage},
		},
	)

	server := &fakeAPIServer{t: t, ctx: ctx, webhook: NewInjectionController(ctx, configWatcher)}
	server.setOptInLabel("team-a", "true")
	return server
}

// forSubtest returns the same server, reporting failures to t.
func (s *fakeAPIServer) forSubtest(t *testing.T) *fakeAPIServer {
	return &fakeAPIServer{t: t, ctx: s.ctx, webhook: s.webhook}
}

// setOptInLabel creates or replaces a namespace, with the given value for the label that opts it in to bindings.
func (s *fakeAPIServer) setOptInLabel(namespaceName, value string) {
	s.t.Helper()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name:   namespaceName,
		Labels: map[string]string{bindings.IncludeLabelKey: value},
	}}
	if err := namespaceinformer.Get(s.ctx).Informer().GetIndexer().Update(namespace); err != nil {
		s.t.Fatalf("update namespace: %v", err)
	}
}

func (s *fakeAPIServer) create(object *unstructured.Unstructured) *unstructured.Unstructured {
	s.t.Helper()
	return s.mustAdmit(newRequest(s.t, nil, object))
}

func (s *fakeAPIServer) update(oldObject, object *unstructured.Unstructured) *unstructured.Unstructured {
	s.t.Helper()
	return s.mustAdmit(newRequest(s.t, oldObject, object))
}

// dryRun sends a dry-run request: a create if oldObject is nil, and an update otherwise.
func (s *fakeAPIServer) dryRun(oldObject, object *unstructured.Unstructured) *unstructured.Unstructured {
	s.t.Helper()
	request := newRequest(s.t, oldObject, object)
	request.DryRun = new(true)
	return s.mustAdmit(request)
}

func (s *fakeAPIServer) callWebhook(request *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	return s.webhook.Reconciler.(knativewebhook.AdmissionController).Admit(s.ctx, request)
}

// mustAdmit calls the webhook and returns the object with its patch applied. It fails the test if the request is
// rejected, or if the patch modifies anything but the template and the lastModifier annotation.
func (s *fakeAPIServer) mustAdmit(request *admissionv1.AdmissionRequest) *unstructured.Unstructured {
	s.t.Helper()
	response := s.callWebhook(request)
	s.warnings = response.Warnings
	if !response.Allowed {
		s.t.Fatalf("got rejection %+v, want the request to be allowed", response.Result)
	}
	if len(response.Patch) == 0 {
		return fromJSON(s.t, request.Object.Raw)
	}

	var operations []struct{ Path string }
	if err := json.Unmarshal(response.Patch, &operations); err != nil {
		s.t.Fatalf("decode patch: %v", err)
	}
	for _, operation := range operations {
		isTemplate := strings.HasPrefix(operation.Path, "/spec/template/")
		isLastModifier := operation.Path == "/metadata/annotations/serving.knative.dev~1lastModifier"
		if !isTemplate && !isLastModifier {
			s.t.Errorf("got a patch for %s, want only the template and lastModifier to be patched", operation.Path)
		}
	}

	patch, err := jsonpatch.DecodePatch(response.Patch)
	if err != nil {
		s.t.Fatalf("decode patch: %v", err)
	}
	result, err := patch.Apply(request.Object.Raw)
	if err != nil {
		s.t.Fatalf("apply patch %s: %v", response.Patch, err)
	}
	return fromJSON(s.t, result)
}

// newRequest returns the admission request for object after Knative Serving's defaulting. It is a create if oldObject
// is nil, and an update otherwise.
func newRequest(t *testing.T, oldObject, object *unstructured.Unstructured) *admissionv1.AdmissionRequest {
	t.Helper()
	request := &admissionv1.AdmissionRequest{
		UID:       "1",
		Operation: admissionv1.Create,
		Namespace: object.GetNamespace(),
		Name:      object.GetName(),
		DryRun:    new(false),
	}
	if oldObject != nil {
		request.Operation = admissionv1.Update
		request.OldObject.Raw = toJSON(t, oldObject)
	}
	request.Object.Raw = toJSON(t, withServingDefaults(t, request.Operation, object))
	return request
}

// withServingDefaults returns a copy of object with Knative Serving's defaults set in the template. Fields that the Go
// type does not have are kept, as on an API server that does not prune them.
func withServingDefaults(
	t *testing.T, operation admissionv1.Operation, object *unstructured.Unstructured,
) *unstructured.Unstructured {
	t.Helper()
	service := new(servingv1.Service)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, service); err != nil {
		t.Fatalf("convert to a Knative Service: %v", err)
	}

	ctx := apis.WithinCreate(t.Context())
	if operation == admissionv1.Update {
		ctx = apis.WithinUpdate(t.Context(), nil)
	}
	defaultedTemplate := service.Spec.Template.DeepCopy()
	defaultedTemplate.SetDefaults(ctx)

	result := object.DeepCopy()
	spec := result.Object["spec"].(map[string]any)
	template, err := mergeChanges(spec["template"], &service.Spec.Template, defaultedTemplate)
	if err != nil {
		t.Fatalf("merge defaults: %v", err)
	}
	spec["template"] = template
	return result
}

// mergeManifest returns what a client such as kubectl or Flux submits after merging a manifest into the stored object.
// Lists in the manifest replace the stored ones.
func mergeManifest(t *testing.T, stored, manifest *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	data, err := jsonpatch.MergePatch(toJSON(t, stored), toJSON(t, manifest))
	if err != nil {
		t.Fatalf("merge manifest: %v", err)
	}
	return fromJSON(t, data)
}

// replaceInJSON returns a copy of object in whose JSON encoding the first occurrence of from is replaced with to.
func replaceInJSON(t *testing.T, object *unstructured.Unstructured, from, to string) *unstructured.Unstructured {
	t.Helper()
	document := string(toJSON(t, object))
	if !strings.Contains(document, from) {
		t.Fatalf("%s not found in %s", from, document)
	}
	return fromJSON(t, []byte(strings.Replace(document, from, to, 1)))
}

func fromYAML(t *testing.T, manifest string) *unstructured.Unstructured {
	t.Helper()
	object := new(unstructured.Unstructured)
	if err := yaml.Unmarshal([]byte(manifest), &object.Object); err != nil {
		t.Fatalf("decode YAML: %v", err)
	}
	return object
}

func toYAML(t *testing.T, object *unstructured.Unstructured) string {
	t.Helper()
	data, err := yaml.Marshal(object.Object)
	if err != nil {
		t.Fatalf("encode YAML: %v", err)
	}
	return string(data)
}

func fromJSON(t *testing.T, data []byte) *unstructured.Unstructured {
	t.Helper()
	object := new(unstructured.Unstructured)
	if err := object.UnmarshalJSON(data); err != nil {
		t.Fatalf("decode JSON: %v", err)
	}
	return object
}

func toJSON(t *testing.T, object *unstructured.Unstructured) []byte {
	t.Helper()
	data, err := object.MarshalJSON()
	if err != nil {
		t.Fatalf("encode JSON: %v", err)
	}
	return data
}

func assertEqualObjects(t *testing.T, description string, got, want *unstructured.Unstructured) {
	t.Helper()
	if diff := cmp.Diff(toYAML(t, want), toYAML(t, got)); diff != "" {
		t.Errorf("unexpected %s (-want, +got): %s", description, diff)
	}
}

func assertJSONContains(t *testing.T, object *unstructured.Unstructured, substrings ...string) {
	t.Helper()
	document := string(toJSON(t, object))
	for _, substring := range substrings {
		if !strings.Contains(document, substring) {
			t.Errorf("got %s, want it to contain %s", document, substring)
		}
	}
}
