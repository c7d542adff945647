/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"encoding/json"
	"slices"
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
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	pkgreconciler "knative.dev/pkg/reconciler"
	reconcilertesting "knative.dev/pkg/reconciler/testing"
	"knative.dev/pkg/system"
	knativewebhook "knative.dev/pkg/webhook"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	bindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/testing/fixture"

	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/clusterloggerbinding/fake"
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/admissionregistration/v1/mutatingwebhookconfiguration/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota/fake"
	_ "knative.dev/pkg/injection/clients/namespacedkube/informers/core/v1/secret/fake"
	_ "knative.dev/pkg/system/testing"
)

// apiServer asks the webhook as an API server does, after Serving's defaulting.
type apiServer struct {
	*testing.T
	ctx  context.Context
	impl *controller.Impl
}

func newAPIServer(t *testing.T, agentImage string, all ...*v1alpha1.LoggerBinding) apiServer {
	t.Helper()
	ctx, _ := reconcilertesting.SetupFakeContext(t, func(ctx context.Context) context.Context {
		return knativewebhook.WithOptions(ctx, knativewebhook.Options{ServiceName: "webhook", SecretName: SecretName})
	})
	ctx, cancel := context.WithCancel(ctx)
	t.Cleanup(cancel)
	for _, binding := range all {
		if err := bindinginformer.Get(ctx).Informer().GetIndexer().Add(binding); err != nil {
			t.Fatal(err)
		}
	}
	apiServer{T: t, ctx: ctx}.include("team-a", "true")
	return apiServer{t, ctx, NewInjectionController(ctx, configmap.NewStaticWatcher(
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: config.LoggerConfigName}},
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: config.AgentConfigName}, Data: map[string]string{"image": agentImage}},
	))}
}

// payloads selects each Knative Service of KServe's InferenceService iris.
func payloads() *v1alpha1.LoggerBinding {
	return fixture.FromYAML[v1alpha1.LoggerBinding](`
metadata: {name: payloads, namespace: team-a, generation: 1}
spec: {subject: {kind: Service, selector: {matchLabels: {serving.kserve.io/inferenceservice: iris}}}, logger: {metadataAnnotations: [team]}}
status: {observedGeneration: 1, sink: {url: "http://broker.example"}}`)
}

// kserves is a predictor as KServe writes it. The Go type lacks surprise.
const kserves = `
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: iris-predictor, namespace: team-a, labels: {serving.kserve.io/inferenceservice: iris, component: predictor}}
spec:
  surprise: 1
  template:
    metadata: {labels: {component: predictor}, annotations: {team: a}}
    spec:
      surprise: {deep: null}
      containers:
      - name: kserve-container
        image: registry.example/model:v1
        surprise: [1]
        resources: {limits: {cpu: 1000m}}
        ports: [{containerPort: 8080, protocol: TCP}]
`

// admit returns the object as it is stored: with Serving's defaults, and with the
// patch of the webhook.
func (a apiServer) admit(old, updated *unstructured.Unstructured, dryRun bool) *unstructured.Unstructured {
	a.Helper()
	defaulted := updated.DeepCopy()
	setServingsDefaults(a.T, old, defaulted)
	request := &admissionv1.AdmissionRequest{
		UID: "1", Operation: admissionv1.Create, Namespace: updated.GetNamespace(), Name: updated.GetName(), DryRun: new(dryRun),
		Object: runtime.RawExtension{Raw: raw(a.T, defaulted)},
	}
	if old != nil {
		request.Operation, request.OldObject.Raw = admissionv1.Update, raw(a.T, old)
	}
	return a.reply(request)
}

func (a apiServer) reply(request *admissionv1.AdmissionRequest) *unstructured.Unstructured {
	a.Helper()
	response := a.impl.Reconciler.(knativewebhook.AdmissionController).Admit(a.ctx, request)
	if !response.Allowed {
		a.Fatalf("the request is refused: %+v", response.Result)
	}
	stored := request.Object.Raw
	if len(response.Patch) > 0 {
		var operations []struct{ Path string }
		if err := json.Unmarshal(response.Patch, &operations); err != nil {
			a.Fatal(err)
		}
		for _, operation := range operations {
			if !strings.HasPrefix(operation.Path, "/spec/template/") && operation.Path != "/metadata/annotations/serving.knative.dev~1lastModifier" {
				a.Errorf("the patch touches %s", operation.Path)
			}
		}
		patch, err := jsonpatch.DecodePatch(response.Patch)
		if err != nil {
			a.Fatal(err)
		}
		if stored, err = patch.Apply(stored); err != nil {
			a.Fatalf("the API server can't apply the patch %s: %v", response.Patch, err)
		}
	}
	result := new(unstructured.Unstructured)
	if err := result.UnmarshalJSON(stored); err != nil {
		a.Fatal(err)
	}
	return result
}

// setServingsDefaults sets the defaults that the test relies on, and leaves what
// the Go type lacks, as an API server without pruning would.
func setServingsDefaults(t *testing.T, old, updated *unstructured.Unstructured) {
	t.Helper()
	service := new(servingv1.Service)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(updated.Object, service); err != nil {
		t.Fatal(err)
	}
	before := service.DeepCopy()
	ctx := apis.WithinCreate(t.Context())
	if old != nil {
		ctx = apis.WithinUpdate(t.Context(), nil)
	}
	service.Spec.Template.SetDefaults(ctx)
	spec := updated.Object["spec"].(map[string]any)
	template, err := mergeChanges(spec["template"], &before.Spec.Template, &service.Spec.Template)
	if err != nil {
		t.Fatal(err)
	}
	spec["template"] = template
}

func object(t *testing.T, manifest string) *unstructured.Unstructured {
	t.Helper()
	object := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(manifest), &object.Object); err != nil {
		t.Fatal(err)
	}
	return object
}

func written(t *testing.T, object *unstructured.Unstructured) string {
	t.Helper()
	data, err := yaml.Marshal(object.Object)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func raw(t *testing.T, object *unstructured.Unstructured) []byte {
	t.Helper()
	data, err := object.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func containers(object *unstructured.Unstructured) (names []string) {
	list, _, _ := unstructured.NestedSlice(object.Object, "spec", "template", "spec", "containers")
	for _, container := range list {
		names = append(names, container.(map[string]any)["name"].(string)+" "+container.(map[string]any)["image"].(string))
	}
	return names
}

func (a apiServer) same(what string, want, got *unstructured.Unstructured) {
	a.Helper()
	if diff := cmp.Diff(written(a.T, want), written(a.T, got)); diff != "" {
		a.Errorf("%s (-want, +got): %s", what, diff)
	}
}

// edited returns a copy in which a text is another one.
func edited(t *testing.T, object *unstructured.Unstructured, from, to string) *unstructured.Unstructured {
	t.Helper()
	text := string(raw(t, object))
	if !strings.Contains(text, from) {
		t.Fatalf("there is no %s in %s", from, text)
	}
	changed := new(unstructured.Unstructured)
	if err := changed.UnmarshalJSON([]byte(strings.Replace(text, from, to, 1))); err != nil {
		t.Fatal(err)
	}
	return changed
}

// kserveReconciles updates a Knative Service as KServe's controller does: with what
// a dry run made of its own object.
func (a apiServer) kserveReconciles(stored, desired *unstructured.Unstructured) (dry, updated *unstructured.Unstructured) {
	a.Helper()
	dry = a.admit(stored, desired, true)
	updated = stored.DeepCopy()
	spec := dry.DeepCopy().Object["spec"].(map[string]any)
	pod := spec["template"].(map[string]any)["spec"].(map[string]any)
	if _, found := pod["enableServiceLinks"]; !found {
		pod["enableServiceLinks"] = false
	}
	updated.Object["spec"] = spec
	return dry, a.admit(stored, updated, false)
}

func TestAKnativeServiceGetsTheAgent(t *testing.T) {
	api := newAPIServer(t, "agent:v1", payloads())
	stored := api.admit(nil, object(t, kserves), false)
	if want := []string{"kserve-container registry.example/model:v1", "sidenote-agent agent:v1"}; !slices.Equal(containers(stored), want) {
		t.Errorf("the containers are %v, want %v", containers(stored), want)
	}
	for _, text := range []string{`"surprise":{"deep":null}`, `"surprise":[1]`, `"cpu":"1000m"`, `--metadata=team=a`, `url: http://broker.example`, `component: predictor`, `inferenceService: iris`, `"bindings.sidenote.dev/binding":"LoggerBinding payloads"`} {
		if !strings.Contains(string(raw(t, stored)), text) {
			t.Errorf("there is no %s in %s", text, raw(t, stored))
		}
	}
	api.same("a dry run", stored, api.admit(nil, object(t, kserves), true))
	api.same("asked again", stored, api.admit(nil, stored, false))
}

// A second Revision for the name could cost a GPU.
func TestAServiceWithAGeneratedNameGetsTheAgentAtOnce(t *testing.T) {
	api := newAPIServer(t, "agent:v1", payloads())
	created := api.admit(nil, edited(t, object(t, kserves), `"name":"iris-predictor"`, `"generateName":"iris-"`), false)
	if text := string(raw(t, created)); !strings.Contains(text, "sidenote-agent") || !strings.Contains(text, `/team-a/"`) {
		t.Fatalf("no agent asks for settings of the namespace: %s", text)
	}
	created.SetName("iris-x7k2p")
	api.same("an update", created, api.admit(created, created, false))
}

// include says whether a namespace has opted in.
func (a apiServer) include(name, value string) {
	a.Helper()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{bindings.IncludeLabelKey: value}}}
	if err := namespaceinformer.Get(a.ctx).Informer().GetIndexer().Update(namespace); err != nil {
		a.Fatal(err)
	}
}

// applied returns what a client sends that merges a manifest into what is stored, as kubectl and Flux do: lists of the
// manifest replace those that are there.
func applied(t *testing.T, stored, manifest *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	merged, err := jsonpatch.MergePatch(raw(t, stored), raw(t, manifest))
	if err != nil {
		t.Fatal(err)
	}
	result := new(unstructured.Unstructured)
	if err := result.UnmarshalJSON(merged); err != nil {
		t.Fatal(err)
	}
	return result
}

// withVolumes has agents mount a token and a spool.
const withVolumes = "{spec: {logger: {spool: {sizeLimit: 1Gi}}}, status: {sink: {audience: broker}}}"

// The next deployment in a namespace that opted out takes the agent with it, and the volumes that the manifest doesn't name.
func TestTheAgentLeavesWithTheNextDeployment(t *testing.T) {
	api := newAPIServer(t, "agent:v1", fixture.Patched(payloads(), withVolumes))
	// A merge drops what is null.
	manifest := edited(t, object(t, kserves), `{"deep":null}`, `{}`)
	stored := api.admit(nil, manifest, false)
	if !strings.Contains(string(raw(t, stored)), "sidenote-tokens") || !strings.Contains(string(raw(t, stored)), "sidenote-spool") {
		t.Fatalf("the agent has no volumes: %s", raw(t, stored))
	}
	api.include("team-a", "false")
	next := edited(t, manifest, "model:v1", "model:v2")
	api.same("a new model", newAPIServer(t, "agent:v1").admit(nil, next, false), api.admit(stored, applied(t, stored, next), false))
	api.same("without a change", stored, api.admit(stored, applied(t, stored, manifest), false))
}

// Without the webhook, Serving refuses volumes that stay, unless the manifest has a list of its own.
func TestAnEmptyListOfVolumesGetsAnOwnerOut(t *testing.T) {
	stored := newAPIServer(t, "agent:v1", fixture.Patched(payloads(), withVolumes)).admit(nil, object(t, kserves), false)
	next := edited(t, object(t, kserves), "model:v1", "model:v2")
	for manifest, isTaken := range map[*unstructured.Unstructured]bool{
		next: false, edited(t, next, `"containers":[`, `"volumes":[],"containers":[`): true,
	} {
		sent, service := applied(t, stored, manifest), new(servingv1.Service)
		setServingsDefaults(t, stored, sent)
		if err := json.Unmarshal(raw(t, sent), service); err != nil {
			t.Fatal(err)
		}
		if err := service.Spec.Template.Validate(t.Context()).Filter(apis.ErrorLevel); (err == nil) != isTaken {
			t.Errorf("Serving takes %s: %v", raw(t, manifest), err)
		}
	}
}

// Without the webhook, an owner's manifest removes the agent and leaves the record. To remove that would create a Revision.
func TestARecordThatLostItsAgentStays(t *testing.T) {
	api := newAPIServer(t, "agent:v1", payloads())
	next := edited(t, object(t, kserves), "model:v1", "model:v2")
	stored := applied(t, api.admit(nil, object(t, kserves), false), next)
	setServingsDefaults(t, nil, stored)
	for _, included := range []string{"false", "true"} {
		api.include("team-a", included)
		api.same("included: "+included, stored, api.admit(stored, applied(t, stored, next), false))
	}
}

func TestACopyGetsTheAgentOfItsPlace(t *testing.T) {
	const own = "own.example"
	ofTeamB := payloads()
	ofTeamB.Namespace, ofTeamB.Status.Sink.URL = "team-b", apis.HTTP(own)
	api := newAPIServer(t, "agent:v1", payloads(), ofTeamB)
	api.include("team-b", "true")
	api.include("team-c", "true")
	stored := api.admit(nil, object(t, kserves), false)
	for what, test := range map[string]struct{ from, to, sink string }{
		"in a namespace with a binding":      {`"namespace":"team-a"`, `"namespace":"team-b"`, own},
		"in one without a binding":           {`"namespace":"team-a"`, `"namespace":"team-c"`, ""},
		"in one that hasn't opted in":        {`"namespace":"team-a"`, `"namespace":"team-d"`, ""},
		"with another name":                  {`"name":"iris-predictor"`, `"name":"copy"`, "broker.example"},
		"that the binding no longer selects": {`"serving.kserve.io/inferenceservice":"iris"`, `"a":"b"`, ""},
	} {
		want := api.admit(nil, edited(t, object(t, kserves), test.from, test.to), false)
		got := api.admit(nil, edited(t, stored, test.from, test.to), false)
		api.same("a copy "+what, want, got)
		if text := string(raw(t, got)); strings.Contains(text, "sidenote-agent") != (test.sink != "") || !strings.Contains(text, test.sink) {
			t.Errorf("a copy %s should send to %q: %s", what, test.sink, text)
		}
	}
}

// KServe replaces the whole specification, in a dry run and then with what came of
// it, at each of its reconciles.
func TestWhatKServeReplacesKeepsItsAgent(t *testing.T) {
	stored := newAPIServer(t, "agent:v1", payloads()).admit(nil, object(t, kserves), false)
	for what, api := range map[string]apiServer{
		"the same": newAPIServer(t, "agent:v1", payloads()), "a new agent": newAPIServer(t, "agent:v2", payloads()), "no binding": newAPIServer(t, "agent:v2"),
	} {
		for range 10 {
			dry, updated := api.kserveReconciles(stored, object(t, kserves))
			api.same(what+", the dry run", stored, dry)
			api.same(what+", the update", stored, updated)
		}
	}
}

// Serving's defaulting sees a manifest without the agent and writes who applies it.
// Its validation then refuses a user who changed nothing.
func TestTheOwnerMayApplyWhatTheControllerChanged(t *testing.T) {
	api := newAPIServer(t, "agent:v1", payloads())
	const by = `annotations: {serving.knative.dev/lastModifier: owner}, `
	manifest := strings.Replace(kserves, "metadata: {", "metadata: {"+by, 1)
	stored := edited(t, api.admit(nil, object(t, manifest), false), `"owner"`, `"controller"`)
	for image, want := range map[string]string{"model:v1": "controller", "model:v2": "owner"} {
		applied := api.admit(stored, object(t, strings.Replace(manifest, "model:v1", image, 1)), false)
		if got := applied.GetAnnotations()[serving.UpdaterAnnotation]; got != want {
			t.Errorf("%s was last changed by %q, want %q", image, got, want)
		}
	}
}

// The controller gives running services the agent. Its token must not be of use for anything else.
func TestTheControllerAddsTheAgentAndNothingElse(t *testing.T) {
	unbound, api := newAPIServer(t, "agent:v1"), newAPIServer(t, "agent:v1", payloads())
	without := unbound.admit(nil, object(t, kserves), false)
	with := api.admit(nil, without, false)
	const model, agent = `"image":"registry.example/model:v1"`, `"image":"agent:v1"`
	for what, test := range map[string]struct {
		api               apiServer
		stored, sent, got *unstructured.Unstructured
	}{
		"the agent":                          {api, without, with, with},
		"the agent, with another model":      {api, without, edited(t, with, model, `"image":"other"`), with},
		"the agent, with another image":      {api, without, edited(t, with, agent, `"image":"other"`), with},
		"the agent, with an unknown field":   {api, without, edited(t, with, `"surprise":[1]`, `"surprise":[2]`), with},
		"the agent, as another user":         {api, without, edited(t, with, `"containers"`, `"serviceAccountName":"admin","containers"`), with},
		"the agent, with another record":     {api, without, edited(t, with, `model:v1\"`, `other\"`), nil},
		"the agent where no binding selects": {unbound, without, with, nil},
		"no agent where no binding selects":  {unbound, with, without, without},
		"no agent where a binding selects":   {api, with, without, nil},
		"another model, with the agent":      {api, with, edited(t, with, model, `"image":"other"`), nil},
		"another model, without an agent":    {unbound, without, edited(t, without, model, `"image":"other"`), nil},
	} {
		request := &admissionv1.AdmissionRequest{
			UID: "1", Operation: admissionv1.Update, Namespace: "team-a", Name: "iris-predictor",
			Object: runtime.RawExtension{Raw: raw(t, test.sent)}, OldObject: runtime.RawExtension{Raw: raw(t, test.stored)},
		}
		request.UserInfo.Username = "system:serviceaccount:" + system.Namespace() + ":controller"
		if test.got != nil {
			api.same(what, test.got, test.api.reply(request))
		} else if response := test.api.impl.Reconciler.(knativewebhook.AdmissionController).Admit(api.ctx, request); response.Allowed {
			t.Errorf("%s: it is permitted", what)
		}
	}
}

func TestARequestThatIsNotForTheWebhookPasses(t *testing.T) {
	api := newAPIServer(t, "agent:v1", payloads())
	valid := raw(t, object(t, kserves))
	for what, request := range map[string]*admissionv1.AdmissionRequest{
		"a deletion":                    {Operation: admissionv1.Delete, OldObject: runtime.RawExtension{Raw: valid}},
		"a status":                      {Operation: admissionv1.Update, SubResource: "status", Object: runtime.RawExtension{Raw: valid}},
		"an object that is being gone":  {Operation: admissionv1.Update, Object: runtime.RawExtension{Raw: []byte(strings.Replace(string(valid), `"metadata":{`, `"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z",`, 1))}},
		"one that Serving's type isn't": {Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: []byte(`{"spec":{"template":{"spec":{"containers":7}}}}`)}},
		"one without a spec":            {Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: []byte(`{"metadata":{"name":"a"}}`)}},
		"one that is nothing":           {Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: []byte(`null`)}},
		"one that nothing selects":      {Operation: admissionv1.Create, Namespace: "team-b", Object: runtime.RawExtension{Raw: []byte(strings.Replace(string(valid), "team-a", "team-b", 1))}},
	} {
		response := api.impl.Reconciler.(knativewebhook.AdmissionController).Admit(api.ctx, request)
		if !response.Allowed || len(response.Patch) > 0 {
			t.Errorf("%s: %+v %s", what, response.Result, response.Patch)
		}
	}
}

// No request may reach the webhook before its caches are complete: a binding that
// it doesn't see yet would lose its agents.
func TestAdmissionWaitsForItsCaches(t *testing.T) {
	api := newAPIServer(t, "agent:v1")
	if _, stateless := api.impl.Reconciler.(knativewebhook.StatelessAdmissionController); stateless {
		t.Error("the admission of Knative Services is stateless")
	}
	if _, aware := api.impl.Reconciler.(pkgreconciler.LeaderAware); !aware {
		t.Error("each replica writes the configuration")
	}
}
