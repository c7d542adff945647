/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	fakekubeclient "knative.dev/pkg/client/injection/kube/client/fake"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/reconciler"
	reconcilertesting "knative.dev/pkg/reconciler/testing"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	fakeservingclient "knative.dev/serving/pkg/client/injection/client/fake"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	bindingsclientset "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned/typed/bindings/v1beta1"
	fakeclient "github.com/sidenote-dev/sidenote/pkg/client/injection/client/fake"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/inferenceservice"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"

	// Register the fake informers and clients for injection.
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/clusterloggerbinding/fake"
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/loggerbinding/fake"
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/serving/v1beta1/inferenceservice/fake"
	_ "knative.dev/pkg/client/injection/ducks/duck/v1/addressable/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota/fake"
	_ "knative.dev/pkg/injection/clients/dynamicclient/fake"
	_ "knative.dev/pkg/system/testing"
	_ "knative.dev/serving/pkg/client/injection/informers/serving/v1/service/fake"
)

// controllerHarness runs real controllers and informers against fake clientsets. Unlike fakeCluster, which reconciles
// every object in every round, it exercises the event handlers.
type controllerHarness struct {
	t              *testing.T
	ctx            context.Context
	configWatcher  configmap.Watcher
	informers      []controller.Informer
	bindingsClient bindingsclientset.BindingsV1beta1Interface
}

func newControllerHarness(t *testing.T) *controllerHarness {
	ctx, informers := reconcilertesting.SetupFakeContext(t)
	ctx, cancel := context.WithCancel(logging.WithLogger(ctx, zap.NewNop().Sugar()))
	t.Cleanup(cancel)

	return &controllerHarness{
		t:   t,
		ctx: ctx,
		configWatcher: configmap.NewStaticWatcher(
			FromYAML[corev1.ConfigMap]("metadata: {name: config-logger}"),
			FromYAML[corev1.ConfigMap]("metadata: {name: config-agent}", "data: {image: agent}"),
		),
		informers:      informers,
		bindingsClient: fakeclient.Get(ctx).BindingsV1beta1(),
	}
}

// start syncs the informers and runs the controllers as the leader until the test ends.
func (h *controllerHarness) start(controllers ...*controller.Impl) {
	h.t.Helper()
	_, err := reconcilertesting.RunAndSyncInformers(h.ctx, h.informers...)
	h.must(err)

	for _, impl := range controllers {
		leaderAware := impl.Reconciler.(reconciler.LeaderAware)
		h.must(leaderAware.Promote(reconciler.UniversalBucket(), impl.MaybeEnqueueBucketKey))
		go func() { _ = impl.RunContext(h.ctx, 1) }()
	}
}

func (h *controllerHarness) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("unexpected error: %v", err)
	}
}

// apply creates each object, or updates it if it has a resourceVersion.
func (h *controllerHarness) apply(objects ...kubeObject) {
	h.t.Helper()
	coreClient := fakekubeclient.Get(h.ctx).CoreV1()
	servingClient := fakeservingclient.Get(h.ctx).ServingV1()

	for _, object := range objects {
		switch object := object.(type) {
		case *corev1.Namespace:
			h.must(createOrUpdate(h.ctx, coreClient.Namespaces(), object))
		case *corev1.ResourceQuota:
			h.must(createOrUpdate(h.ctx, coreClient.ResourceQuotas(testNamespace), object))
		case *servingv1.Service:
			h.must(createOrUpdate(h.ctx, servingClient.Services(testNamespace), object))
		case *bindingsv1beta1.LoggerBinding:
			h.must(createOrUpdate(h.ctx, h.bindingsClient.LoggerBindings(testNamespace), object))
		case *bindingsv1beta1.ClusterLoggerBinding:
			h.must(createOrUpdate(h.ctx, h.bindingsClient.ClusterLoggerBindings(), object))
		default:
			h.t.Fatalf("unsupported object type %T", object)
		}
	}
}

type objectWriter[T kubeObject] interface {
	Create(context.Context, T, metav1.CreateOptions) (T, error)
	Update(context.Context, T, metav1.UpdateOptions) (T, error)
}

func createOrUpdate[T kubeObject](ctx context.Context, client objectWriter[T], object T) error {
	if object.GetResourceVersion() == "" {
		_, err := client.Create(ctx, object, metav1.CreateOptions{})
		return err
	}
	_, err := client.Update(ctx, object, metav1.UpdateOptions{})
	return err
}

// subjects returns status.subjects of the LoggerBinding or ClusterLoggerBinding with the given name.
func (h *controllerHarness) subjects(bindingName string) []bindingsv1beta1.SubjectStatus {
	// The binding exists as only one of the two kinds. For the other, the fake client returns an empty object.
	loggerBinding, _ := h.bindingsClient.LoggerBindings(testNamespace).Get(h.ctx, bindingName, metav1.GetOptions{})
	clusterBinding, _ := h.bindingsClient.ClusterLoggerBindings().Get(h.ctx, bindingName, metav1.GetOptions{})
	return slices.Concat(loggerBinding.Status.Subjects, clusterBinding.Status.Subjects)
}

// waitForSubject waits until the first subject of a binding has the given state and a message that contains the given
// substring.
func (h *controllerHarness) waitForSubject(bindingName string, state bindingsv1beta1.SubjectState, substring string) {
	h.t.Helper()
	description := fmt.Sprintf("binding %s reports state %s with %q in the message", bindingName, state, substring)
	agenttest.Eventually(h.t, description, func() bool {
		subjects := h.subjects(bindingName)
		return len(subjects) > 0 && subjects[0].State == state && strings.Contains(subjects[0].Message, substring)
	})
}

func (h *controllerHarness) waitForNoSubjects(bindingName string) {
	h.t.Helper()
	agenttest.Eventually(h.t, "binding "+bindingName+" has no subjects", func() bool {
		return len(h.subjects(bindingName)) == 0
	})
}

// Patches.
const (
	withSinkURL = "spec: {logger: {url: http://collector.example}}"
	// asUpdate makes controllerHarness.apply update the object instead of creating it.
	asUpdate = `metadata: {resourceVersion: "2"}`
)

var (
	// smallQuota is enough for the model and queue-proxy, which request 25m of CPU, but not for the agent's 25m on top.
	smallQuota = FromYAML[corev1.ResourceQuota](
		"metadata: {name: models, namespace: models}",
		"spec: {hard: {requests.cpu: 30m}}",
	)
	largeQuota = Patched(smallQuota, asUpdate, "spec: {hard: {requests.cpu: 1}}")
)

func TestLoggerBindingsAreEnqueuedOnDependencyChange(t *testing.T) {
	t.Parallel()
	// The bindings have the same age, so they take precedence in the order of their names.
	h := newControllerHarness(t)
	h.apply(
		NewNamespace(testNamespace),
		NewKnativeService("iris"),
		NewLoggerBinding("first", withSinkURL, "spec: {subject: {selector: {matchLabels: {logged: always}}}}"),
		NewLoggerBinding("second", withSinkURL),
		NewLoggerBinding("third", withSinkURL),
	)
	h.start(
		loggerbinding.NewController(h.ctx, h.configWatcher),
		loggerbinding.NewClusterController(h.ctx, h.configWatcher),
	)
	h.waitForSubject("second", bindingsv1beta1.SubjectWaiting, "")
	h.waitForSubject("third", bindingsv1beta1.SubjectNotBound, `"second"`)

	// A label is added to the Knative Service.
	h.apply(NewKnativeService("iris", asUpdate, "metadata: {labels: {logged: always}}"))
	h.waitForSubject("first", bindingsv1beta1.SubjectWaiting, "")
	h.waitForSubject("second", bindingsv1beta1.SubjectNotBound, `"first"`)
	h.waitForSubject("third", bindingsv1beta1.SubjectNotBound, `"first"`)

	// A ClusterLoggerBinding is created and deleted.
	h.apply(NewClusterBinding("audit", withSinkURL))
	h.waitForSubject("first", bindingsv1beta1.SubjectNotBound, `"audit"`)
	h.waitForSubject("third", bindingsv1beta1.SubjectNotBound, `"audit"`)
	h.must(h.bindingsClient.ClusterLoggerBindings().Delete(h.ctx, "audit", metav1.DeleteOptions{}))
	h.waitForSubject("first", bindingsv1beta1.SubjectWaiting, "")

	// The label is removed. Let the delayed enqueues fire first, because they could mask a missing enqueue.
	time.Sleep(2 * time.Second)
	h.apply(NewKnativeService("iris", asUpdate))
	h.waitForNoSubjects("first")
	h.waitForSubject("second", bindingsv1beta1.SubjectWaiting, "")
	h.waitForSubject("third", bindingsv1beta1.SubjectNotBound, `"second"`)

	// The LoggerBinding that takes precedence is deleted.
	h.must(h.bindingsClient.LoggerBindings(testNamespace).Delete(h.ctx, "second", metav1.DeleteOptions{}))
	h.waitForSubject("third", bindingsv1beta1.SubjectWaiting, "")

	// A ResourceQuota is created and raised.
	h.apply(smallQuota)
	h.waitForSubject("third", bindingsv1beta1.SubjectNotBound, "ResourceQuota")
	h.apply(largeQuota)
	h.waitForSubject("third", bindingsv1beta1.SubjectWaiting, "")
}

func TestClusterLoggerBindingsAreEnqueuedOnDependencyChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newControllerHarness(t)
		h.apply(
			NewNamespace(testNamespace),
			NewKnativeService("iris"),
			NewClusterBinding("first", withSinkURL),
			NewClusterBinding("second", withSinkURL),
		)
		h.start(loggerbinding.NewClusterController(h.ctx, h.configWatcher))
		h.waitForSubject("second", bindingsv1beta1.SubjectNotBound, `"first"`)
		// Advance the fake clock past the delayed enqueues from startup.
		time.Sleep(time.Hour)

		h.must(h.bindingsClient.ClusterLoggerBindings().Delete(h.ctx, "first", metav1.DeleteOptions{}))
		h.waitForSubject("second", bindingsv1beta1.SubjectWaiting, "")

		h.apply(smallQuota)
		h.waitForSubject("second", bindingsv1beta1.SubjectNotBound, "ResourceQuota")
		h.apply(largeQuota)
		h.waitForSubject("second", bindingsv1beta1.SubjectWaiting, "")
	})
}

func TestInferenceServicesAreEnqueuedOnClusterBindingChange(t *testing.T) {
	t.Parallel()
	h := newControllerHarness(t)
	h.apply(NewNamespace(testNamespace), NewClusterBinding("privacy", withBan))
	isvcs := fakeclient.Get(h.ctx).ServingV1beta1().InferenceServices(testNamespace)
	h.must(createOrUpdate(h.ctx, isvcs, FromYAML[v1beta1.InferenceService](
		"metadata: {name: iris, namespace: models}",
		"spec: {predictor: {containers: [{image: model}], logger: {url: 'http://collector.example'}}}",
	)))
	h.start(inferenceservice.NewController(h.ctx, h.configWatcher))
	waitForRestrictions := func(want ...string) {
		t.Helper()
		agenttest.Eventually(t, fmt.Sprintf("the status has the restrictions %q", want), func() bool {
			isvc, err := isvcs.Get(h.ctx, "iris", metav1.GetOptions{})
			return err == nil && isvc.Status.Logger != nil && slices.Equal(isvc.Status.Logger.Restrictions, want)
		})
	}
	waitForRestrictions("payload: None in ClusterLoggerBinding privacy")

	// The controller's own writes enqueue the InferenceService too, which could mask a missing enqueue.
	time.Sleep(time.Second)
	h.must(h.bindingsClient.ClusterLoggerBindings().Delete(h.ctx, "privacy", metav1.DeleteOptions{}))
	waitForRestrictions()

	time.Sleep(time.Second)
	h.apply(NewLoggerBinding("quiet", amends, withBan))
	waitForRestrictions("payload: None in LoggerBinding quiet")
}

func TestAmendmentIsEnqueuedOnInferenceServiceChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newControllerHarness(t)
		isvc := FromYAML[v1beta1.InferenceService]("metadata: {name: iris, namespace: models, labels: {tier: gold}}",
			"spec: {predictor: {containers: [{image: model}], logger: {url: 'http://collector.example'}}}")
		isvcs := fakeclient.Get(h.ctx).ServingV1beta1().InferenceServices(testNamespace)
		h.must(createOrUpdate(h.ctx, isvcs, isvc))
		component := knativeservice.NewComponent(isvc, v1beta1.PredictorComponent)
		ctx := NewContext(AgentImage)
		agent := component.LoggedService().DesiredAgent(ctx, config.FromContext(ctx))
		service, _ := knativeservice.DesiredService(ctx, component, nil, agent, make(v1beta1.Problems))
		h.apply(NewNamespace(testNamespace), service,
			NewClusterBinding("privacy", withBan, "spec: {selector: {matchLabels: {tier: gold}}}"))
		h.start(loggerbinding.NewClusterController(h.ctx, h.configWatcher))
		agenttest.Eventually(t, "the binding has a subject", func() bool { return len(h.subjects("privacy")) == 1 })
		// Advance the fake clock past the delayed enqueues from startup.
		time.Sleep(time.Hour)

		h.must(createOrUpdate(h.ctx, isvcs, Patched(isvc, asUpdate, "metadata: {labels: {tier: silver}}")))
		h.waitForNoSubjects("privacy")
	})
}

func TestSettingsServerInvalidatesETagOnChange(t *testing.T) {
	t.Parallel()
	const serviceKey = "models/iris"
	emptySettings := func(
		context.Context, *settingsserver.Builder, *servingv1.Service, v1beta1.Problems,
	) (*agentconfig.Settings, error) {
		return new(agentconfig.Settings), nil
	}
	h := newControllerHarness(t)
	server := settingsserver.New(h.ctx, h.configWatcher, emptySettings)
	server.Confirmer = nil
	h.start()

	status, etag, _ := server.Lookup(h.ctx, serviceKey, "")
	if status != http.StatusNotFound {
		t.Errorf("unknown Knative Service: got status %d, want %d", status, http.StatusNotFound)
	}

	changes := []kubeObject{
		NewKnativeService("iris"),
		NewKnativeService("iris", asUpdate),
		NewClusterBinding("audit"),
		NewLoggerBinding("payloads"),
		NewNamespace(testNamespace),
	}
	for _, object := range changes {
		h.apply(object)
		agenttest.Eventually(t, "the ETag changes after applying "+object.GetName(), func() bool {
			status, etag, _ = server.Lookup(h.ctx, serviceKey, etag)
			return status == http.StatusOK
		})

		if status, _, _ := server.Lookup(h.ctx, serviceKey, etag); status != http.StatusNotModified {
			t.Errorf("current ETag: got status %d, want %d", status, http.StatusNotModified)
		}
	}
}
