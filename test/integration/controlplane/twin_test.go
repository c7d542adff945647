//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

var twinSeed = flag.Uint64("twin-seed", 1, "the seed of the random steps of the twins")

const twinName = "model"

// twinTools are the ways in which an owner applies a manifest. None of them forces a conflict.
var twinTools = map[string][]string{
	"client-side": {"apply", "-f", "-"},
	"server-side": {"apply", "-f", "-", "--server-side", "--field-manager=helm"},
}

// twinShapes are the containers of a manifest. The verb is the manifest's version.
var twinShapes = map[string]string{
	"single": `[{name: model, image: registry.example/model, args: [v%d]}]`,
	"cached": `[{name: model, image: registry.example/model, args: [v%d], ports: [{containerPort: 9000}]},
        {name: cache, image: registry.example/cache}]`,
	"proxied": `[{name: proxy, image: registry.example/proxy, ports: [{containerPort: 8080}]},
        {name: model, image: registry.example/model, args: [v%d], env: [{name: PORT, value: "8888"}]}]`,
}

// twins is one Knative Service in two namespaces, of which only one is logged. Each step is applied to both:
//
//	deploy SHAPE [named]   applies a new version of the manifest, which may name its Revision
//	reapply                applies the current manifest again
//	rollback N             applies the manifest of version N again
//	restart                patches an annotation of the stored template
//	push                   moves every tag to another image
//	resize                 applies the binding with other resources, and rollout: Now
//	edit                   applies the binding with another mode, which needs no Revision
//	unbind                 deletes the binding
type twins struct {
	t             *testing.T
	plain, logged *tenant
	tool          []string

	manifests []string
	current   string
	// pushes identifies the images behind the tags, and resizes and edits the binding.
	pushes, resizes, edits int
	isBound                bool
	// rollouts is how many Revisions the design allows Sidenote to have created.
	rollouts int
}

func testTwinScripts(t *testing.T, tn *tenant) {
	scripts := map[string]string{
		"rollout keeps the digests": "deploy cached; push; resize; reapply; push; resize; reapply; deploy cached",
		"owner's patch resolves":    "deploy single; resize; push; restart",
		"rollback to a name":        "edit; deploy single named; deploy cached named; resize; rollback 1; rollback 2",
		"rollback to unlogged name": "deploy single named; edit; deploy single named; rollback 1; unbind; rollback 2",
		"owner's PORT":              "edit; deploy single; deploy proxied; reapply",
	}
	count := 0
	for name, script := range scripts {
		for tool := range twinTools {
			count++
			namespace := fmt.Sprintf("%s-%d", tn.namespace, count)
			t.Run(name+", "+tool, func(t *testing.T) {
				w := newTwins(t, tn.cluster, namespace, tool)
				for step := range strings.SplitSeq(script, "; ") {
					w.run(step)
				}
			})
		}
	}
}

func testRandomTwins(t *testing.T, tn *tenant) {
	const steps = 40
	for tool := range twinTools {
		t.Run(tool, func(t *testing.T) {
			random := rand.New(rand.NewPCG(*twinSeed, uint64(tool[0])))
			w := newTwins(t, tn.cluster, tn.namespace+"-"+tool, tool)
			w.run("deploy single")
			for range steps {
				deploy := "deploy " + []string{"single", "cached", "proxied"}[random.IntN(3)]
				rollback := fmt.Sprint("rollback ", 1+random.IntN(len(w.manifests)))
				choices := []string{
					deploy, deploy + " named", rollback, rollback, "reapply", "restart",
					"push", "push", "resize", "resize", "edit", "unbind",
				}
				w.run(choices[random.IntN(len(choices))])
			}
		})
	}
}

func newTwins(t *testing.T, cluster *testCluster, namespace, tool string) *twins {
	w := &twins{
		t:      t,
		plain:  cluster.newTenant(t, namespace+"-plain"),
		logged: cluster.newTenant(t, namespace+"-logged"),
		tool:   twinTools[tool],
	}
	w.logged.optIn()
	return w
}

// run takes one step, lets the controllers finish, and compares the twins.
func (w *twins) run(step string) {
	w.t.Helper()
	w.t.Log(step)
	switch words := strings.Fields(step); words[0] {
	case "deploy":
		w.manifests = append(w.manifests, twinManifest(len(w.manifests)+1, words[1], len(words) > 2))
		w.apply(w.manifests[len(w.manifests)-1])
	case "reapply":
		w.apply(w.current)
	case "rollback":
		var version int
		_, _ = fmt.Sscan(words[1], &version)
		w.apply(w.manifests[version-1])
	case "restart":
		// Knative Serving refuses this for a template with a name.
		patch := fmt.Sprintf(`spec: {template: {metadata: {annotations: {restart: "%d"}}}}`, rand.Int())
		err := w.kubectl("", "patch", "ksvc", twinName, "--type=merge", "--patch", patch)
		if isNamed := strings.Contains(w.current, "name: "+twinName+"-v"); err != nil && !isNamed {
			w.t.Fatal(err)
		}
	case "push":
		w.pushes++
	case "resize":
		w.resizes++
		w.rollouts++
		w.applyBinding()
	case "edit":
		w.edits++
		w.applyBinding()
	case "unbind":
		w.isBound = false
		w.logged.mustKubectl("", "delete", "loggerbinding", bindingName, "--ignore-not-found")
	default:
		w.t.Fatalf("unknown step %q", step)
	}
	if w.current != "" {
		w.settle()
		w.compare()
	}
}

func twinManifest(version int, shape string, isNamed bool) string {
	metadata := "annotations: {shape: " + shape + "}"
	if isNamed {
		metadata += fmt.Sprintf(", name: %s-v%d", twinName, version)
	}
	return fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: %s}
spec:
  template:
    metadata: {%s}
    spec:
      containers: %s`, twinName, metadata, fmt.Sprintf(twinShapes[shape], version))
}

func (w *twins) apply(manifest string) {
	w.t.Helper()
	// Knative Serving 1.23 sets no defaults in a template that keeps its name. So it refuses an unchanged manifest for
	// the plain twin, which would lose its default probe.
	if manifest == w.current && strings.Contains(manifest, "name: "+twinName+"-v") {
		return
	}
	w.current = manifest
	if err := w.kubectl(manifest, w.tool...); err != nil {
		w.t.Fatal(err)
	}
}

// kubectl runs a command for both twins. It must fail for both or for neither.
func (w *twins) kubectl(stdin string, args ...string) error {
	w.t.Helper()
	plainErr, loggedErr := w.plain.kubectl(stdin, args...), w.logged.kubectl(stdin, args...)
	if (plainErr == nil) != (loggedErr == nil) {
		w.t.Fatalf("got the error %v for the plain twin, and %v for the logged one", plainErr, loggedErr)
	}
	return plainErr
}

func (w *twins) applyBinding() {
	w.t.Helper()
	if !w.isBound {
		w.rollouts++
	}
	w.isBound = true
	mode := []string{"all", "request"}[w.edits%2]
	w.logged.loggerFields = fmt.Sprintf("mode: %s, resources: {limits: {memory: %dMi}}", mode, 200+w.resizes)
	w.logged.mustKubectl(w.logged.bindingManifest()+"  rollout: Now\n", "apply", "-f", "-")
	w.logged.waitForBindingStatus()
}

// settle waits until both twins serve their templates, and the logged one has the binding's sidecar if it can.
func (w *twins) settle() {
	w.t.Helper()
	apiserver.Eventually(w.t, "the twins to settle", func() error {
		if _, err := w.serve(w.plain); err != nil {
			return err
		}
		service, err := w.serve(w.logged)
		if err != nil || !w.isBound || service.Spec.Template.Name != "" {
			return err
		}
		record := sidecar.GetInjectionRecord(&service.Spec.Template)
		wantLimit := int64(200+w.resizes) << 20
		if record == nil || record.Agent.Resources.Limits.Memory().Value() != wantLimit {
			return fmt.Errorf("got the record %+v, want a sidecar with a limit of %d", record, wantLimit)
		}
		subjects := w.logged.waitForBindingStatus().Status.Subjects
		if len(subjects) != 1 || subjects[0].State != bindingsv1beta1.SubjectBound {
			return fmt.Errorf("got the subjects %+v, want one that is bound", subjects)
		}
		return nil
	})
}

// serve stands in for Knative Serving's controller. It creates the Revision of the template, resolves its tags, and
// marks the service as ready.
func (w *twins) serve(tn *tenant) (*servingv1.Service, error) {
	ctx := w.t.Context()
	service, err := tn.serviceClient().Get(ctx, twinName, metav1.GetOptions{})
	if err != nil || service.IsReady() {
		return service, err
	}
	template := service.Spec.Template.DeepCopy()
	if template.Name == "" {
		template.Name = fmt.Sprintf("%s-%05d", twinName, service.Generation)
	}

	revisions := tn.cluster.servingClient.ServingV1().Revisions(tn.namespace)
	revision, err := revisions.Get(ctx, template.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		revision, err = w.createRevision(tn, template)
	}
	if err != nil {
		w.t.Fatalf("get or create Revision: %v", err)
	}
	if !equality.Semantic.DeepEqual(revision.Spec, template.Spec) {
		w.t.Fatalf("%s: RevisionNameTaken: %s", tn.namespace, cmp.Diff(revision.Spec, template.Spec))
	}

	service.Status.ObservedGeneration = service.Generation
	service.Status.LatestCreatedRevisionName = revision.Name
	service.Status.LatestReadyRevisionName = revision.Name
	now := apis.VolatileTime{Inner: metav1.Now()}
	service.Status.SetConditions(apis.Conditions{{Type: apis.ConditionReady, Status: "True", LastTransitionTime: now}})
	service, err = tn.serviceClient().UpdateStatus(ctx, service, metav1.UpdateOptions{})
	if err != nil && !apierrors.IsConflict(err) {
		w.t.Fatalf("update the status: %v", err)
	}
	return service, err
}

func (w *twins) createRevision(tn *tenant, template *sidecar.Template) (*servingv1.Revision, error) {
	revisions := tn.cluster.servingClient.ServingV1().Revisions(tn.namespace)
	revision := &servingv1.Revision{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	revision, err := revisions.Create(w.t.Context(), revision, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	for _, container := range revision.Spec.Containers {
		status := servingv1.ContainerStatus{Name: container.Name, ImageDigest: container.Image}
		if !strings.Contains(container.Image, "@") {
			status.ImageDigest += fmt.Sprintf("@sha256:%x", sha256.Sum256(fmt.Append(nil, container.Image, w.pushes)))
		}
		revision.Status.ContainerStatuses = append(revision.Status.ContainerStatuses, status)
	}
	return revisions.UpdateStatus(w.t.Context(), revision, metav1.UpdateOptions{})
}

// twinState is what must not depend on the sidecar.
type twinState struct {
	// Template is the owner's template, and Digests are the images that serve.
	Template *sidecar.Template
	Digests  []servingv1.ContainerStatus
}

func (w *twins) compare() {
	w.t.Helper()
	plain, plainRevisions := w.observe(w.plain)
	logged, loggedRevisions := w.observe(w.logged)
	if diff := cmp.Diff(plain, logged, cmpopts.EquateEmpty()); diff != "" {
		w.t.Fatalf("the twins differ (-plain, +logged):\n%s", diff)
	}
	if extra := loggedRevisions - plainRevisions; extra < 0 || extra > w.rollouts {
		w.t.Fatalf("the logged twin has %d more Revisions, want 0 to %d", extra, w.rollouts)
	}
}

func (w *twins) observe(tn *tenant) (state twinState, revisionCount int) {
	w.t.Helper()
	service, err := tn.serviceClient().Get(w.t.Context(), twinName, metav1.GetOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	revisions, err := tn.cluster.servingClient.ServingV1().Revisions(tn.namespace).List(w.t.Context(), metav1.ListOptions{})
	if err != nil {
		w.t.Fatal(err)
	}

	state.Template = sidecar.StoredUserTemplate(w.t.Context(), &service.Spec.Template)
	state.Template.SetDefaults(apis.WithinCreate(w.t.Context()))
	for _, revision := range revisions.Items {
		if revision.Name == service.Status.LatestReadyRevisionName {
			state.Digests = slices.DeleteFunc(revision.Status.ContainerStatuses, func(status servingv1.ContainerStatus) bool {
				return status.Name == v1beta1.AgentContainerName
			})
		}
	}
	return state, len(revisions.Items)
}
