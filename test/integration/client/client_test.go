/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package client_test checks that another Go module can use Sidenote's API types and generated clientset. Its module
// path is outside Sidenote's, so it would not compile if a field of the API types required an internal package.
package client_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	eventingduckv1 "knative.dev/eventing/pkg/apis/duck/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/tracker"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	servingv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// newLogger returns a logger with every field set. The webhook would reject it, because sink and url are mutually
// exclusive, but these tests cover only serialization.
func newLogger() *servingv1beta1.LoggerSpec {
	return &servingv1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{
			Mode:                agentconfig.ModeResponse,
			Profile:             agentconfig.ProfileKServe,
			MetadataAnnotations: []string{"team", "example.com/*"},
			Metadata: []loggerspec.MetadataSource{
				{Attribute: "owner", Annotation: "example.org/owner"},
				{Attribute: "app", Label: "app.kubernetes.io/name"},
				{Attribute: "tenant", Header: "X-Tenant"},
				{Attribute: "stage", Value: "production"},
			},
			Paths:               []string{"/v1/*", "!/v1/internal/*"},
			Payload:             agentconfig.PayloadNone,
			PayloadOptOutHeader: "X-No-Log",
			Redact:              &loggerspec.Redact{Fields: []string{"salary"}, Values: []string{"email"}},
			MaxPayloadBytes:     new(int64(65536)),
			Streams:             agentconfig.StreamMerged,
			Sampling:            &loggerspec.Sampling{Percent: "0.5", By: "sessionid", Of: agentconfig.SampleBodies},
			UsageEvents:         true,
		},
		Sink: &duckv1.Destination{
			Ref: &duckv1.KReference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "payloads"},
		},
		URL: apis.HTTPS("collector.example.com"),
		Delivery: &servingv1beta1.DeliverySpec{
			DeadLetterSink: &duckv1.Destination{URI: apis.HTTPS("dead-letters.example.com")},
			Retry:          new(int32(3)),
			BackoffPolicy:  new(eventingduckv1.BackoffPolicyLinear),
			BackoffDelay:   new("PT0.5S"),
			Timeout:        new("PT5S"),
			RetryAfterMax:  new("PT10S"),
			MaxInFlight:    new(int32(4)),
		},
		Spool: &servingv1beta1.SpoolSpec{SizeLimit: new(resource.MustParse("1Gi"))},
		Resources: &corev1.ResourceRequirements{
			Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m")},
			Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("256Mi")},
		},
	}
}

// loggerJSON is the expected encoding of newLogger.
const loggerJSON = `{
	"mode": "response",
	"profile": "kserve",
	"metadataAnnotations": ["team", "example.com/*"],
	"metadata": [
		{"attribute": "owner", "annotation": "example.org/owner"},
		{"attribute": "app", "label": "app.kubernetes.io/name"},
		{"attribute": "tenant", "header": "X-Tenant"},
		{"attribute": "stage", "value": "production"}
	],
	"paths": ["/v1/*", "!/v1/internal/*"],
	"payload": "None",
	"payloadOptOutHeader": "X-No-Log",
	"redact": {"fields": ["salary"], "values": ["email"]},
	"maxPayloadBytes": 65536,
	"streams": "merged",
	"sampling": {"percent": "0.5", "by": "sessionid", "of": "Bodies"},
	"usageEvents": true,
	"sink": {"ref": {"apiVersion": "eventing.knative.dev/v1", "kind": "Broker", "name": "payloads"}},
	"url": "https://collector.example.com",
	"delivery": {
		"deadLetterSink": {"uri": "https://dead-letters.example.com"},
		"retry": 3,
		"backoffPolicy": "linear",
		"backoffDelay": "PT0.5S",
		"timeout": "PT5S",
		"retryAfterMax": "PT10S",
		"maxInFlight": 4
	},
	"spool": {"sizeLimit": "1Gi"},
	"resources": {"requests": {"cpu": "50m"}, "limits": {"memory": "256Mi"}}
}`

func TestCreateInferenceService(t *testing.T) {
	inferenceService := &servingv1beta1.InferenceService{
		ObjectMeta: metav1.ObjectMeta{Name: "my-model"},
		Spec: servingv1beta1.InferenceServiceSpec{
			Predictor: servingv1beta1.PredictorSpec{
				PodSpec: corev1.PodSpec{Containers: []corev1.Container{{Name: "model", Image: "model:v1"}}},
				Logger:  newLogger(),
			},
		},
	}
	clientset := newClientset(t, "/apis/serving.kubeflow.org/v1beta1/namespaces/models/inferenceservices", `{
		"apiVersion": "serving.kubeflow.org/v1beta1",
		"kind": "InferenceService",
		"metadata": {"name": "my-model"},
		"spec": {
			"predictor": {
				"containers": [{"name": "model", "image": "model:v1", "resources": {}}],
				"logger": `+loggerJSON+`
			}
		}
	}`)

	client := clientset.ServingV1beta1().InferenceServices("models")
	got, err := client.Create(t.Context(), inferenceService, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(inferenceService.Spec, got.Spec); diff != "" {
		t.Errorf("unexpected spec in the response (-want, +got): %s", diff)
	}
}

func TestCreateLoggerBinding(t *testing.T) {
	binding := &bindingsv1beta1.LoggerBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "payloads"},
		Spec: bindingsv1beta1.LoggerBindingSpec{
			Subject: tracker.Reference{APIVersion: "serving.knative.dev/v1", Kind: "Service", Name: "my-model"},
			CommonSpec: bindingsv1beta1.CommonSpec{
				Logger:  newLogger(),
				Rollout: bindingsv1beta1.RolloutNow,
			},
		},
	}
	clientset := newClientset(t, "/apis/bindings.sidenote.dev/v1beta1/namespaces/models/loggerbindings", `{
		"apiVersion": "bindings.sidenote.dev/v1beta1",
		"kind": "LoggerBinding",
		"metadata": {"name": "payloads"},
		"spec": {
			"subject": {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": "my-model"},
			"logger": `+loggerJSON+`,
			"rollout": "Now"
		}
	}`)

	client := clientset.BindingsV1beta1().LoggerBindings("models")
	got, err := client.Create(t.Context(), binding, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(binding.Spec, got.Spec); diff != "" {
		t.Errorf("unexpected spec in the response (-want, +got): %s", diff)
	}
}

// This test fails when a field is added to LoggerSpec but not to newLogger.
func TestNewLoggerSetsEveryField(t *testing.T) {
	logger := reflect.ValueOf(*newLogger())
	for _, field := range reflect.VisibleFields(logger.Type()) {
		if field.Tag.Get("json") != "-" && logger.FieldByIndex(field.Index).IsZero() {
			t.Errorf("newLogger does not set %s", field.Name)
		}
	}
}

// newClientset returns a clientset for a fake API server. The server expects a POST of wantJSON to wantPath, and
// responds with the object that it received.
func newClientset(t *testing.T, wantPath, wantJSON string) versioned.Interface {
	t.Helper()
	var wantObject map[string]any
	if err := json.Unmarshal([]byte(wantJSON), &wantObject); err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != wantPath {
			t.Errorf("got %s %s, want POST %s", r.Method, r.URL.Path, wantPath)
		}

		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Errorf("failed to read the request body: %v", err)
		}
		var gotObject map[string]any
		if err := json.Unmarshal(body, &gotObject); err != nil {
			t.Errorf("failed to decode the request body %q: %v", body, err)
		}
		// Like a real API server, ignore the status of a new object.
		delete(gotObject, "status")
		if diff := cmp.Diff(wantObject, gotObject); diff != "" {
			t.Errorf("unexpected request body (-want, +got): %s", diff)
		}

		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		if _, err := w.Write(body); err != nil {
			t.Errorf("failed to write the response: %v", err)
		}
	}))
	t.Cleanup(server.Close)

	clientset, err := versioned.NewForConfig(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return clientset
}
