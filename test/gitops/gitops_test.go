/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package gitops verifies that Sidenote causes no drift in GitOps tools. It applies manifests with Flux's library, and
// compares them with the cluster using the libraries of Flux and Argo CD.
package gitops

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/argoproj/gitops-engine/pkg/diff"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/utils"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
)

// manifestNamespace is the namespace in all manifests. Each test replaces it with its own.
const manifestNamespace = "sidenote-quickstart"

const serviceManifests = `
apiVersion: v1
kind: Namespace
metadata: {name: sidenote-quickstart, labels: {bindings.sidenote.dev/include: "true"}}
---
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default, namespace: sidenote-quickstart}
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: my-service, namespace: sidenote-quickstart, annotations: {team: ai-platform}}
spec:
  template:
    spec:
      containers:
      - image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
        ports: [{containerPort: 8080}]
`

const bindingManifest = `
apiVersion: bindings.sidenote.dev/v1alpha1
kind: LoggerBinding
metadata: {name: payloads, namespace: sidenote-quickstart}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: my-service}
  logger: {metadataAnnotations: [team]}
  rollout: Now
`

// TestQuickstartHasNoDrift applies samples/quickstart, which the README uses.
func TestQuickstartHasNoDrift(t *testing.T) {
	cluster := newTestCluster(t)
	objects := cluster.resolveManifests(t, "samples/quickstart", "")
	cluster.fluxApplyAndWait(t, objects)

	for _, object := range objects {
		liveObject := cluster.getLiveObject(t, object)
		if object.GetKind() == "InferenceService" && !isReady(liveObject) {
			t.Errorf("InferenceService after Flux's wait: got status %v, want Ready", liveObject.Object["status"])
		}

		result, err := diff.Diff(object, liveObject)
		if err != nil {
			t.Fatalf("diff %s: %v", utils.FmtUnstructured(object), err)
		}
		if result.Modified {
			t.Errorf("Argo CD reports drift in %s (-live, +manifest): %s", utils.FmtUnstructured(object),
				cmp.Diff(string(result.NormalizedLive), string(result.PredictedLive)))
		}
	}

	cluster.assertNoFluxDrift(t, objects)
	cluster.assertRevisionCount(t, 1)
}

// TestBoundServiceHasNoDrift reapplies a Knative Service after a binding has injected the agent into it.
func TestBoundServiceHasNoDrift(t *testing.T) {
	cluster := newTestCluster(t)
	objects := cluster.resolveManifests(t, "-", serviceManifests)
	service := objects[2]
	cluster.fluxApplyAndWait(t, objects)
	// Flux considers a Knative Service ready while it has no status yet.
	for !isReady(cluster.getLiveObject(t, service)) {
		time.Sleep(time.Second)
	}
	cluster.assertRevisionCount(t, 1)

	cluster.fluxApplyAndWait(t, cluster.resolveManifests(t, "-", bindingManifest))
	cluster.assertRevisionCount(t, 2)

	for _, object := range objects {
		cluster.serverSideApply(t, object, client.FieldOwner("kubectl"))

		// This is how Argo CD compares with ServerSideDiff=true,IncludeMutationWebhook=true.
		dryRunObject := cluster.serverSideApply(t, object, client.FieldOwner("argocd-controller"), client.DryRunAll)
		liveObject := cluster.getLiveObject(t, object)
		clearVolatileMetadata(dryRunObject)
		clearVolatileMetadata(liveObject)
		if drift := cmp.Diff(liveObject.Object, dryRunObject.Object); drift != "" {
			t.Errorf("Argo CD reports drift in %s (-live, +manifest): %s", utils.FmtUnstructured(object), drift)
		}

		liveYAML := utils.ObjectToYAML(liveObject)
		if object.GetKind() == "Service" && !strings.Contains(liveYAML, "name: sidenote-agent") {
			t.Errorf("reapplying the service removed the agent:\n%s", liveYAML)
		}
	}

	cluster.assertNoFluxDrift(t, objects)
	cluster.assertRevisionCount(t, 2)
}

// testCluster is the cluster in KUBECONFIG, with a namespace name that is unique to one test.
type testCluster struct {
	client    client.Client
	flux      *ssa.ResourceManager
	namespace string
}

// newTestCluster connects to the cluster, or skips the test if there is no cluster with Sidenote. The test's manifests
// create the namespace. It is deleted after the test, unless the test fails.
func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	if os.Getenv("KUBECONFIG") == "" {
		t.Skip("KUBECONFIG is not set")
	}
	restConfig := config.GetConfigOrDie()
	restConfig.WarningHandler = rest.NoWarnings{}
	kubeClient, err := client.New(restConfig, client.Options{})
	if err != nil {
		t.Fatalf("create client: %v", err)
	}

	bindingKind := schema.GroupKind{Group: "bindings.sidenote.dev", Kind: "LoggerBinding"}
	_, err = kubeClient.RESTMapper().RESTMapping(bindingKind)
	if meta.IsNoMatchError(err) {
		t.Skip("Sidenote is not installed in the cluster")
	}
	if err != nil {
		t.Fatalf("look up the LoggerBinding CRD: %v", err)
	}

	poller := polling.NewStatusPoller(kubeClient, kubeClient.RESTMapper(), polling.Options{})
	owner := ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"}
	cluster := &testCluster{
		client:    kubeClient,
		flux:      ssa.NewResourceManager(kubeClient, poller, owner),
		namespace: "gitops-" + rand.String(5),
	}

	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("keeping namespace %s for debugging", cluster.namespace)
			return
		}
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: cluster.namespace}}
		if err := kubeClient.Delete(context.Background(), namespace); err != nil {
			t.Errorf("delete namespace %s: %v", cluster.namespace, err)
		}
	})
	return cluster
}

// resolveManifests runs "ko resolve" and returns the objects, moved to the test's namespace and labeled as Flux does.
// path is relative to the repository root, or "-" to read stdin.
func (c *testCluster) resolveManifests(t *testing.T, path, stdin string) []*unstructured.Unstructured {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "ko", "resolve", "--sbom=none", "-f", path)
	cmd.Dir = "../.."
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = &stderr
	manifests, err := cmd.Output()
	if err != nil {
		t.Fatalf("ko resolve: %v: %s", err, &stderr)
	}

	manifests = bytes.ReplaceAll(manifests, []byte(manifestNamespace), []byte(c.namespace))
	objects, err := utils.ReadObjects(bytes.NewReader(manifests))
	if err != nil {
		t.Fatalf("decode manifests: %v", err)
	}
	c.flux.SetOwnerLabels(objects, "sidenote", "flux-system")
	return objects
}

// fluxApplyAndWait applies objects and waits until Flux considers them ready.
func (c *testCluster) fluxApplyAndWait(t *testing.T, objects []*unstructured.Unstructured) {
	t.Helper()
	changes, err := c.flux.ApplyAllStaged(t.Context(), objects, ssa.DefaultApplyOptions())
	if err != nil {
		t.Fatalf("apply objects: %v", err)
	}
	waitOptions := ssa.WaitOptions{Interval: time.Second, Timeout: 5 * time.Minute}
	if err := c.flux.WaitForSet(changes.ToObjMetadataSet(), waitOptions); err != nil {
		t.Fatalf("wait for objects: %v", err)
	}
}

// assertNoFluxDrift reapplies objects with Flux and verifies that it reports them as unchanged.
func (c *testCluster) assertNoFluxDrift(t *testing.T, objects []*unstructured.Unstructured) {
	t.Helper()
	for _, object := range objects {
		before := c.getLiveObject(t, object)
		change, err := c.flux.Apply(t.Context(), object, ssa.DefaultApplyOptions())
		if err != nil {
			t.Fatalf("apply %s: %v", utils.FmtUnstructured(object), err)
		}
		if change.Action != ssa.UnchangedAction {
			after := c.getLiveObject(t, object)
			t.Errorf("Flux reports drift: %s (-before, +after): %s", change, cmp.Diff(before, after))
		}
	}
}

// serverSideApply is the equivalent of "kubectl apply --server-side --force-conflicts". It returns the API server's
// response.
func (c *testCluster) serverSideApply(
	t *testing.T, object *unstructured.Unstructured, opts ...client.ApplyOption,
) *unstructured.Unstructured {
	t.Helper()
	result := object.DeepCopy()
	opts = append(opts, client.ForceOwnership)
	if err := c.client.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(result), opts...); err != nil {
		t.Fatalf("apply %s: %v", utils.FmtUnstructured(object), err)
	}
	return result
}

// getLiveObject fetches the cluster's current version of an object.
func (c *testCluster) getLiveObject(t *testing.T, object *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	liveObject := object.DeepCopy()
	if err := c.client.Get(t.Context(), client.ObjectKeyFromObject(object), liveObject); err != nil {
		t.Fatalf("get %s: %v", utils.FmtUnstructured(object), err)
	}
	return liveObject
}

// assertRevisionCount counts all Revisions in the namespace. Each test has only one Knative Service.
func (c *testCluster) assertRevisionCount(t *testing.T, want int) {
	t.Helper()
	revisions := &unstructured.UnstructuredList{}
	revisions.SetAPIVersion("serving.knative.dev/v1")
	revisions.SetKind("RevisionList")
	if err := c.client.List(t.Context(), revisions, client.InNamespace(c.namespace)); err != nil {
		t.Fatalf("list Revisions: %v", err)
	}
	if got := len(revisions.Items); got != want {
		t.Errorf("got %d Revisions, want %d", got, want)
	}
}

// clearVolatileMetadata removes the metadata that differs between a dry run and the live object even without drift.
func clearVolatileMetadata(object *unstructured.Unstructured) {
	object.SetManagedFields(nil)
	object.SetResourceVersion("")
}

func isReady(object *unstructured.Unstructured) bool {
	conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
	return slices.ContainsFunc(conditions, func(condition any) bool {
		fields, _ := condition.(map[string]any)
		return fields["type"] == "Ready" && fields["status"] == "True"
	})
}
