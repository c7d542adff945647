/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/apis/duck"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
)

// This file contains the part of fakeCluster that calls Sidenote's webhook. The methods create, update and dryRun store
// nothing. They take and return generic JSON, because the webhook must keep fields that the Go types lack.

// The users of admission requests.
const (
	ownerUser      = "owner"
	controllerUser = "system:serviceaccount:knative-testing:controller"
)

// newTeamCluster returns a cluster in which the namespace team-a has opted in to bindings.
func newTeamCluster(t *testing.T, agentImage string, loggerBindings ...*bindingsv1beta1.LoggerBinding) *fakeCluster {
	c := newFakeCluster(t)
	c.config.Agent.Image = agentImage
	c.putNamespace("team-a")
	for _, b := range loggerBindings {
		c.put(b)
	}
	return c
}

// forSubtest returns the same cluster, reporting failures to t.
func (c *fakeCluster) forSubtest(t *testing.T) *fakeCluster {
	clone := *c
	clone.t = t
	return &clone
}

// setOptInLabel creates or replaces a namespace, with the given value for the label that opts it in to bindings.
func (c *fakeCluster) setOptInLabel(namespace, value string) {
	c.putNamespace(namespace, "metadata: {labels: {"+bindings.IncludeLabelKey+": '"+value+"'}}")
}

// freezeWebhookCache keeps later changes of the cluster from the webhook's informers, until catchUp is called.
func (c *fakeCluster) freezeWebhookCache() (catchUp func()) {
	frozen := make(Listers)
	for _, indexer := range c.listers {
		for _, object := range indexer.List() {
			c.must(frozen.Indexer(object.(kubeObject)).Add(object))
		}
	}
	c.webhook.BindingResolver = frozen.GetBindingResolver()
	return func() { c.webhook.BindingResolver = c.bindingResolver }
}

func (c *fakeCluster) create(object *unstructured.Unstructured) *unstructured.Unstructured {
	c.t.Helper()
	return c.mustAdmit(newRequest(c.t, nil, object))
}

func (c *fakeCluster) update(oldObject, object *unstructured.Unstructured) *unstructured.Unstructured {
	c.t.Helper()
	return c.mustAdmit(newRequest(c.t, oldObject, object))
}

// dryRun sends a dry-run request: a create if oldObject is nil, and an update otherwise.
func (c *fakeCluster) dryRun(oldObject, object *unstructured.Unstructured) *unstructured.Unstructured {
	c.t.Helper()
	request := newRequest(c.t, oldObject, object)
	request.DryRun = new(true)
	return c.mustAdmit(request)
}

func (c *fakeCluster) mustAdmit(request *admissionv1.AdmissionRequest) *unstructured.Unstructured {
	c.t.Helper()
	result, err := c.admit(request)
	c.must(err)
	return fromJSON(c.t, result)
}

// admit calls the webhook and returns the object with its patch applied. It fails the test if the patch modifies
// anything but the template and the lastModifier annotation.
func (c *fakeCluster) admit(request *admissionv1.AdmissionRequest) ([]byte, error) {
	c.t.Helper()
	response := c.webhook.Admit(c.ctx, request)
	c.warnings = response.Warnings
	if !response.Allowed {
		return nil, &apierrors.StatusError{ErrStatus: *response.Result}
	}
	if len(response.Patch) == 0 {
		return request.Object.Raw, nil
	}

	var operations []struct{ Path string }
	c.must(json.Unmarshal(response.Patch, &operations))
	for _, operation := range operations {
		isTemplate := strings.HasPrefix(operation.Path, "/spec/template/")
		isLastModifier := operation.Path == "/metadata/annotations/serving.knative.dev~1lastModifier"
		if !isTemplate && !isLastModifier {
			c.t.Errorf("got a patch for %s, want only the template and lastModifier to be patched", operation.Path)
		}
	}
	return applyPatch(c.t, request.Object.Raw, response.Patch), nil
}

func applyPatch(t *testing.T, document, encodedPatch []byte) []byte {
	t.Helper()
	patch, err := jsonpatch.DecodePatch(encodedPatch)
	if err != nil {
		t.Fatalf("decode patch: %v", err)
	}
	result, err := patch.Apply(document)
	if err != nil {
		t.Fatalf("apply patch %s: %v", encodedPatch, err)
	}
	return result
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
	service := toService(t, object)
	ctx := apis.WithinCreate(t.Context())
	if operation == admissionv1.Update {
		ctx = apis.WithinUpdate(t.Context(), nil)
	}
	defaulted := service.DeepCopy()
	defaulted.Spec.Template.SetDefaults(ctx)
	patch, err := duck.CreateBytePatch(service, defaulted)
	if err != nil {
		t.Fatalf("create patch: %v", err)
	}
	// The Go type has empty fields, such as a container's name, that the document may lack.
	patch = bytes.ReplaceAll(patch, []byte(`"op":"replace"`), []byte(`"op":"add"`))
	return fromJSON(t, applyPatch(t, toJSON(t, object), patch))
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
	data, err := yaml.YAMLToJSON([]byte(manifest))
	if err != nil {
		t.Fatalf("decode YAML: %v", err)
	}
	return fromJSON(t, data)
}

// toService drops the fields that the Go type lacks.
func toService(t *testing.T, object *unstructured.Unstructured) *servingv1.Service {
	t.Helper()
	service := new(servingv1.Service)
	if err := json.Unmarshal(toJSON(t, object), service); err != nil {
		t.Fatalf("decode Knative Service: %v", err)
	}
	return service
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
	if diff := cmp.Diff(want.Object, got.Object); diff != "" {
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
