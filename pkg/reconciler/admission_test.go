/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/serving/pkg/apis/serving"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// predictorManifest is a Knative Service as KServe writes it for a predictor. The Go type has no unknownField.
const predictorManifest = `
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: iris-predictor
  namespace: team-a
  labels: {serving.kserve.io/inferenceservice: iris, component: predictor}
spec:
  unknownField: 1
  template:
    metadata:
      labels: {component: predictor}
      annotations: {team: a}
    spec:
      unknownField: {nested: null}
      containers:
      - name: kserve-container
        image: registry.example/model:v1
        unknownField: [1]
        resources: {limits: {cpu: 1000m}}
        ports: [{containerPort: 8080, protocol: TCP}]
`

// bindingManifest selects the Knative Services of the KServe InferenceService iris.
const bindingManifest = `
metadata: {name: payloads, namespace: team-a, generation: 1}
spec:
  subject:
    kind: Service
    selector: {matchLabels: {serving.kserve.io/inferenceservice: iris}}
  logger: {metadataAnnotations: [team]}
status:
  observedGeneration: 1
  sink: {url: "http://broker.example"}
`

// withAgentVolumes is a patch for the binding that gives the agent a spool volume and a token volume.
const withAgentVolumes = "{spec: {logger: {spool: {sizeLimit: 1Gi}}}, status: {sink: {audience: broker}}}"

func newPredictor(t *testing.T) *unstructured.Unstructured {
	t.Helper()
	return fromYAML(t, predictorManifest)
}

func newBinding(patches ...string) *bindingsv1beta1.LoggerBinding {
	return fixture.Patched(fixture.FromYAML[bindingsv1beta1.LoggerBinding](bindingManifest), patches...)
}

func withNextModel(t *testing.T, service *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	return replaceInJSON(t, service, "model:v1", "model:v2")
}

// containerImages returns "<name> <image>" for each container in the template.
func containerImages(service *unstructured.Unstructured) []string {
	containers, _, _ := unstructured.NestedSlice(service.Object, "spec", "template", "spec", "containers")

	var images []string
	for _, item := range containers {
		container := item.(map[string]any)
		images = append(images, fmt.Sprintf("%s %s", container["name"], container["image"]))
	}
	return images
}

func TestAdmitInjectsAgent(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	stored := c.create(newPredictor(t))

	want := []string{"kserve-container registry.example/model:v1", "sidenote-agent agent:v1"}
	if got := containerImages(stored); !slices.Equal(got, want) {
		t.Errorf("got containers %v, want %v", got, want)
	}
	// Unknown fields and the notation of quantities are preserved.
	assertJSONContains(t, stored, `"unknownField":{"nested":null}`, `"unknownField":[1]`, `"cpu":"1000m"`)
	// The agent is configured from the binding and from KServe's metadata.
	assertJSONContains(t, stored,
		`--metadata=team=a`,
		`url: http://broker.example`,
		`component: predictor`,
		`inferenceService: iris`,
		`"bindings.sidenote.dev/binding":"LoggerBinding payloads"`,
	)

	assertEqualObjects(t, "dry run result", c.dryRun(nil, newPredictor(t)), stored)
	assertEqualObjects(t, "reinvocation result", c.create(stored), stored)
}

func TestAdmitWarnsOfServiceWithoutSidecar(t *testing.T) {
	tests := map[string]struct {
		// from is replaced with to in the JSON encoding of the service.
		from, to     string
		bindingPatch string
		want         []string
	}{
		"liveness probe": {
			from: `"name":"kserve-container"`,
			to:   `"name":"model","livenessProbe":{"tcpSocket":{}}`,
			want: []string{"livenessProbe of container model", "multi-container-probing: enabled", "without-probes"},
		},
		"reserved port": {from: "8080", to: "9081", want: []string{"port 9081", "use a different port"}},
		"own sink": {
			from:         "model:v1",
			to:           "model:v2",
			bindingPatch: "status: {sink: {url: http://iris-predictor.team-a}}",
			want:         []string{"this service itself", "use another sink"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := newTeamCluster(t, "agent:v1", newBinding(test.bindingPatch))
			stored := c.create(newPredictor(t))
			service := replaceInJSON(t, newPredictor(t), test.from, test.to)

			c.create(service)
			assertOneWarning(t, c.warnings, test.want...)
			c.update(stored, service)
			assertOneWarning(t, c.warnings, test.want...)

			service.SetLabels(nil)
			c.create(service)
			if len(c.warnings) > 0 {
				t.Errorf("service that no binding selects: got warnings %q, want none", c.warnings)
			}
		})
	}
}

// Knative Serving rejects such a service with its own message.
func TestAdmitDoesNotWarnOfInvalidService(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	c.create(replaceInJSON(t, newPredictor(t), "model:v1", "?"))
	if len(c.warnings) > 0 {
		t.Errorf("got warnings %q, want none", c.warnings)
	}
}

func assertOneWarning(t *testing.T, warnings []string, substrings ...string) {
	t.Helper()
	for _, want := range substrings {
		if len(warnings) != 1 || !strings.Contains(warnings[0], want) {
			t.Errorf("got warnings %q, want one that contains %q", warnings, want)
		}
	}
}

// The name is not known yet at admission. The agent must be injected anyway: injecting it later would create a second
// Revision, which might need a spare GPU.
func TestAdmitInjectsAgentWithGenerateName(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	stored := c.create(replaceInJSON(t, newPredictor(t), `"name":"iris-predictor"`, `"generateName":"iris-"`))

	// The settings URL ends after the namespace.
	assertJSONContains(t, stored, "sidenote-agent", `/team-a/"`)

	stored.SetName("iris-x7k2p")
	assertEqualObjects(t, "result of a no-op update", c.update(stored, stored), stored)
}

// After a namespace opts out, the next template change removes the agent. The webhook also removes the agent's volumes,
// which would otherwise survive the merge of a manifest without volumes.
func TestAdmitRemovesAgentAfterOptOut(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding(withAgentVolumes))
	// A merge patch would drop the null value.
	manifest := replaceInJSON(t, newPredictor(t), `{"nested":null}`, `{}`)
	stored := c.create(manifest)
	assertJSONContains(t, stored, "sidenote-tokens", "sidenote-spool")

	c.setOptInLabel("team-a", "false")

	newManifest := withNextModel(t, manifest)
	want := newTeamCluster(t, "agent:v1").create(newManifest)
	got := c.update(stored, mergeManifest(t, stored, newManifest))
	assertEqualObjects(t, "result of a model update", got, want)

	got = c.update(stored, mergeManifest(t, stored, manifest))
	assertEqualObjects(t, "result of a no-op update", got, stored)
}

// Merging a manifest while the webhook is unavailable removes the agent but leaves the injection record. The webhook
// must not clean that up later, because that would create a Revision.
func TestAdmitKeepsOrphanedInjectionRecord(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	manifest := withNextModel(t, newPredictor(t))
	stored := mergeManifest(t, c.create(newPredictor(t)), manifest)
	stored = withServingDefaults(t, admissionv1.Create, stored)

	for _, optIn := range []string{"false", "true"} {
		c.setOptInLabel("team-a", optIn)
		got := c.update(stored, mergeManifest(t, stored, manifest))
		assertEqualObjects(t, "result with opt-in label "+optIn, got, stored)
	}
}

// A copy of an injected Knative Service must end up the same as if it had been created from the user's manifest.
func TestAdmitReinjectsCopiedService(t *testing.T) {
	teamBBinding := newBinding("metadata: {namespace: team-b}", "status: {sink: {url: http://team-b.example}}")
	c := newTeamCluster(t, "agent:v1", newBinding(), teamBBinding)
	c.setOptInLabel("team-b", "true")
	c.setOptInLabel("team-c", "true")
	stored := c.create(newPredictor(t))

	tests := []struct {
		name string
		// The copy is made by replacing from with to in the JSON encoding.
		from, to string
		// wantSinkHost is empty if the copy must not have an agent.
		wantSinkHost string
	}{{
		name:         "namespace with another binding",
		from:         `"namespace":"team-a"`,
		to:           `"namespace":"team-b"`,
		wantSinkHost: "team-b.example",
	}, {
		name: "namespace without a binding",
		from: `"namespace":"team-a"`,
		to:   `"namespace":"team-c"`,
	}, {
		name: "namespace that has not opted in",
		from: `"namespace":"team-a"`,
		to:   `"namespace":"team-d"`,
	}, {
		name:         "different name",
		from:         `"name":"iris-predictor"`,
		to:           `"name":"copy"`,
		wantSinkHost: "broker.example",
	}, {
		name: "labels no longer match the selector",
		from: `"serving.kserve.io/inferenceservice":"iris"`,
		to:   `"a":"b"`,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := c.forSubtest(t)
			want := c.create(replaceInJSON(t, newPredictor(t), test.from, test.to))
			got := c.create(replaceInJSON(t, stored, test.from, test.to))
			assertEqualObjects(t, "copy", got, want)

			if test.wantSinkHost != "" {
				assertJSONContains(t, got, "sidenote-agent", test.wantSinkHost)
			} else if data := toJSON(t, got); bytes.Contains(data, []byte("sidenote-agent")) {
				t.Errorf("got %s, want no agent", data)
			}
		})
	}
}

// In every reconcile, KServe submits its desired Knative Service as a dry run and then replaces the whole spec with the
// result. Neither request may change the stored template.
func TestAdmitKeepsAgentAcrossKServeReconciles(t *testing.T) {
	stored := newTeamCluster(t, "agent:v1", newBinding()).create(newPredictor(t))

	clusters := map[string]*fakeCluster{
		"no change":       newTeamCluster(t, "agent:v1", newBinding()),
		"new agent image": newTeamCluster(t, "agent:v2", newBinding()),
		"binding deleted": newTeamCluster(t, "agent:v2"),
	}
	for name, c := range clusters {
		t.Run(name, func(t *testing.T) {
			c := c.forSubtest(t)
			for range 10 {
				dryRunResult := c.dryRun(stored, newPredictor(t))
				assertEqualObjects(t, "dry run result", dryRunResult, stored)

				got := c.update(stored, newKServeUpdate(stored, dryRunResult))
				assertEqualObjects(t, "update result", got, stored)
			}
		})
	}
}

// newKServeUpdate returns the object that KServe's controller submits after its dry run.
func newKServeUpdate(stored, dryRunResult *unstructured.Unstructured) *unstructured.Unstructured {
	spec := dryRunResult.DeepCopy().Object["spec"].(map[string]any)
	podSpec := spec["template"].(map[string]any)["spec"].(map[string]any)
	if _, found := podSpec["enableServiceLinks"]; !found {
		podSpec["enableServiceLinks"] = false
	}

	update := stored.DeepCopy()
	update.Object["spec"] = spec
	return update
}

// Knative Serving's defaulting sees the manifest without the agent and records the user as lastModifier. Serving's
// validation would then reject the update if the spec turns out to be unchanged.
func TestAdmitRestoresLastModifier(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	manifest := newPredictor(t)
	manifest.SetAnnotations(map[string]string{serving.UpdaterAnnotation: "user"})
	stored := c.create(manifest)
	stored.SetAnnotations(map[string]string{serving.UpdaterAnnotation: "controller"})

	result := c.update(stored, manifest)
	if got, want := result.GetAnnotations()[serving.UpdaterAnnotation], "controller"; got != want {
		t.Errorf("unchanged spec: got lastModifier %q, want %q", got, want)
	}

	result = c.update(stored, withNextModel(t, manifest))
	if got, want := result.GetAnnotations()[serving.UpdaterAnnotation], "user"; got != want {
		t.Errorf("changed spec: got lastModifier %q, want %q", got, want)
	}
}

// The controller updates running Knative Services to inject the agent. Its credentials must not allow any other change.
func TestAdmitRestrictsControllerUpdates(t *testing.T) {
	bound, unbound := newTeamCluster(t, "agent:v1", newBinding()), newTeamCluster(t, "agent:v1")
	plain := unbound.create(newPredictor(t))
	injected := bound.create(plain)
	withOtherModel := replaceInJSON(t, injected, `"image":"registry.example/model:v1"`, `"image":"other"`)
	request := func(oldObject, object *unstructured.Unstructured) *admissionv1.AdmissionRequest {
		request := newRequest(t, oldObject, object)
		request.UserInfo.Username = controllerUser
		return request
	}

	// The injection is admitted, and any other change is dropped.
	for name, object := range map[string]*unstructured.Unstructured{
		"no other change":   injected,
		"model image":       withOtherModel,
		"agent image":       replaceInJSON(t, injected, `"image":"agent:v1"`, `"image":"other"`),
		"unknown field":     replaceInJSON(t, injected, `"unknownField":[1]`, `"unknownField":[2]`),
		"a service account": replaceInJSON(t, injected, `"containers"`, `"serviceAccountName":"admin","containers"`),
	} {
		assertEqualObjects(t, "result with "+name, bound.mustAdmit(request(plain, object)), injected)
	}

	for name, test := range map[string]struct {
		cluster           *fakeCluster
		oldObject, object *unstructured.Unstructured
	}{
		"inject with a forged record":        {bound, plain, replaceInJSON(t, injected, `model:v1\"`, `other\"`)},
		"inject without a binding":           {unbound, plain, injected},
		"remove the agent without a binding": {unbound, injected, plain},
		"remove the agent despite a binding": {bound, injected, plain},
		"change the model with an agent":     {bound, injected, withOtherModel},
		"change the model without an agent":  {unbound, plain, withNextModel(t, plain)},
	} {
		if _, err := test.cluster.admit(request(test.oldObject, test.object)); !apierrors.IsConflict(err) {
			t.Errorf("%s: got the error %v, want a conflict", name, err)
		}
	}
}

// encoding/json skips a field of the wrong type. A sidecar built from the other fields would have the wrong port.
func TestAdmitLeavesPartlyDecodedServiceUnchanged(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	request := newRequest(t, nil, newPredictor(t))
	request.Object.Raw = bytes.Replace(request.Object.Raw, []byte(":8080"), []byte(`:"9000"`), 1)

	response := c.webhook.Admit(c.ctx, request)

	if !response.Allowed || len(response.Patch) > 0 {
		t.Errorf("got rejection %+v and patch %s, want neither", response.Result, response.Patch)
	}
	assertOneWarning(t, response.Warnings, "decode object", "containerPort")
}

func TestAdmitPassesThroughOtherRequests(t *testing.T) {
	c := newTeamCluster(t, "agent:v1", newBinding())
	predictor := newPredictor(t)
	terminatingPredictor := replaceInJSON(t, predictor,
		`"metadata":{`, `"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z",`)

	create := func(document []byte) *admissionv1.AdmissionRequest {
		return &admissionv1.AdmissionRequest{Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: document}}
	}
	encoded := runtime.RawExtension{Raw: toJSON(t, predictor)}
	requests := map[string]*admissionv1.AdmissionRequest{
		"delete":                         {Operation: admissionv1.Delete, OldObject: encoded},
		"status update":                  {Operation: admissionv1.Update, SubResource: "status", Object: encoded},
		"terminating object":             newRequest(t, predictor, withNextModel(t, terminatingPredictor)),
		"object that fails to decode":    create([]byte(`{"spec":{"template":{"spec":{"containers":7}}}}`)),
		"object without a spec":          create([]byte(`{"metadata":{"name":"a"}}`)),
		"null object":                    create([]byte(`null`)),
		"object that no binding selects": newRequest(t, nil, replaceInJSON(t, predictor, "team-a", "team-b")),
	}
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			response := c.webhook.Admit(c.ctx, request)
			if !response.Allowed {
				t.Errorf("got rejection %+v, want the request to be allowed", response.Result)
			}
			if len(response.Patch) > 0 {
				t.Errorf("got patch %s, want none", response.Patch)
			}
		})
	}
}
