/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	corev1listers "k8s.io/client-go/listers/core/v1"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/reconciler"
	reconcilertesting "knative.dev/pkg/reconciler/testing"
	servingconfig "knative.dev/serving/pkg/apis/config"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	fakeserving "knative.dev/serving/pkg/client/clientset/versioned/fake"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	fakesidenote "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned/fake"
	clusterreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1alpha1/clusterloggerbinding"
	bindingreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1alpha1/loggerbinding"
	isreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/serving/v1beta1/inferenceservice"
	v1alpha1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/bindings/v1alpha1"
	v1beta1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/inferenceservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/servicecache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

const namespace = "models"

type object interface {
	metav1.Object
	runtime.Object
}

// world is a cluster in memory: an API server that counts generations, Knative Serving, informers that are up to date,
// and all reconcilers. Everything in it happens in the test's own goroutine.
type world struct {
	*testing.T
	ctx      context.Context
	config   *config.Config
	serving  *servingconfig.Config
	tracker  *reconcilertesting.FakeTracker
	recorder *record.FakeRecorder

	informers   map[reflect.Type]cache.Indexer
	reconcilers map[cache.Indexer]controller.Reconciler
	bindings    binding.Resolver
	agents      *settingsserver.Server

	// These are by the name of a Knative Service: all of it, its number of Revisions, and what its agents got last.
	services  map[string]*servingv1.Service
	revisions map[string]int
	followed  map[string]*agentconfig.Settings
	// refusal is how the API server responds to each write of a Knative Service.
	refusal error
	// writes are those of the last reconciliation, deleted the Revisions so far, and lookedUp the kinds of sinks.
	writes, deleted, lookedUp []string
	resourceVersion           int
}

// newWorld has an included namespace with the Broker default.
func newWorld(t *testing.T) *world {
	w := &world{
		T: t, config: config.FromContextOrDefaults(t.Context()), serving: servingconfig.FromContextOrDefaults(t.Context()),
		tracker: new(reconcilertesting.FakeTracker), recorder: record.NewFakeRecorder(1000), informers: make(map[reflect.Type]cache.Indexer),
		services: make(map[string]*servingv1.Service), revisions: make(map[string]int), followed: make(map[string]*agentconfig.Settings),
	}
	w.config.Agent.Image = "agent:v1"
	w.ctx = config.ToContext(servingconfig.ToContext(logging.WithLogger(t.Context(), zap.NewNop().Sugar()), w.serving), w.config)
	w.ctx = context.WithValue(w.ctx, addressable.Key{}, w)
	w.include(namespace)
	w.restart()
	return w
}

// restart has new controllers take over.
func (w *world) restart() {
	serving, sidenote := fakeserving.NewSimpleClientset(), fakesidenote.NewSimpleClientset()
	serving.PrependReactor("*", "services", w.reactToService)
	serving.PrependReactor("delete-collection", "revisions", w.deleteRevisions)
	sidenote.PrependReactor("update", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		w.writes = append(w.writes, action.GetSubresource())
		return true, w.put(action.(clienttesting.UpdateAction).GetObject().DeepCopyObject().(object)), nil
	})
	namespaced, cluster, owned := w.informer(new(v1alpha1.LoggerBinding)), w.informer(new(v1alpha1.ClusterLoggerBinding)), w.informer(InferenceService())
	all := binding.Resolver{
		Namespaced: v1alpha1listers.NewLoggerBindingLister(namespaced), Cluster: v1alpha1listers.NewClusterLoggerBindingLister(cluster),
		Namespaces: corev1listers.NewNamespaceLister(w.informer(new(corev1.Namespace))),
		Ranges:     corev1listers.NewLimitRangeLister(w.informer(new(corev1.LimitRange))), Quotas: corev1listers.NewResourceQuotaLister(w.informer(new(corev1.ResourceQuota))),
	}
	services, inferenceServices := servingv1listers.NewServiceLister(w.informer(new(servingv1.Service))), v1beta1listers.NewInferenceServiceLister(owned)
	r := loggerbinding.Reconciler{ServingClient: serving, ServiceLister: services, BindingResolver: all, SettingsBuilder: settingsserver.NewStatusBuilder(w.ctx, w.tracker)}
	log := logging.FromContext(w.ctx)
	w.bindings, w.reconcilers = all, map[cache.Indexer]controller.Reconciler{
		owned:      isreconciler.NewReconciler(w.ctx, log, sidenote, inferenceServices, w.recorder, (*inferenceservice.Reconciler)(&r)),
		namespaced: bindingreconciler.NewReconciler(w.ctx, log, sidenote, all.Namespaced, w.recorder, loggerbinding.NamespacedReconciler{Reconciler: &r}),
		cluster:    clusterreconciler.NewReconciler(w.ctx, log, sidenote, all.Cluster, w.recorder, loggerbinding.ClusterReconciler{Reconciler: &r}),
	}
	for _, r := range w.reconcilers {
		w.must(r.(reconciler.LeaderAware).Promote(reconciler.UniversalBucket(), func(reconciler.Bucket, types.NamespacedName) {}))
	}
	w.agents = &settingsserver.Server{ConfigStore: w, ServiceLister: services, Builder: settingsserver.NewStatusBuilder(w.ctx, new(reconcilertesting.FakeTracker))}
	bundles := corev1listers.NewConfigMapLister(w.informer(new(corev1.ConfigMap)))
	w.agents.Builder.TrustBundles.Listers = append(w.agents.Builder.TrustBundles.Listers, bundles.ConfigMaps("knative-eventing"), bundles.ConfigMaps("sidenote-system"))
	w.agents.SettingsFunc = func(ctx context.Context, d *settingsserver.Builder, service *servingv1.Service, problems v1beta1.Problems) (*agentconfig.Settings, error) {
		first, err := inferenceservice.NewSettingsFunc(inferenceServices, all)(ctx, d, service, problems)
		w.must(err)
		second, err := loggerbinding.NewSettingsFunc(all)(ctx, d, service, problems)
		w.assert("both controllers answer", first != nil && second != nil, false)
		if first != nil {
			return first, err
		}
		return second, err
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// ToContext implements reconciler.ConfigStore.
func (w *world) ToContext(context.Context) context.Context { return w.ctx }

// Get implements duck.InformerFactory, for the resolver of sinks.
func (w *world) Get(_ context.Context, resource schema.GroupVersionResource) (cache.SharedIndexInformer, cache.GenericLister, error) {
	w.lookedUp = append(w.lookedUp, resource.Resource)
	sink := new(duckv1.AddressableType)
	return cache.NewSharedIndexInformer(new(cache.ListWatch), sink, 0, nil), cache.NewGenericLister(w.informer(sink), resource.GroupResource()), nil
}

// informer returns the cache of an object's kind.
func (w *world) informer(of object) cache.Indexer {
	kind := reflect.TypeOf(of)
	if w.informers[kind] == nil {
		w.informers[kind] = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	}
	return w.informers[kind]
}

// put stores an object without asking a webhook.
func (w *world) put(o object) object {
	old, _, _ := w.informer(o).Get(o)
	w.resourceVersion++
	o.SetResourceVersion(fmt.Sprint(w.resourceVersion))
	cached := o
	if service, isService := o.(*servingv1.Service); isService {
		if before := w.services[service.Name]; before == nil || !equality.Semantic.DeepEqual(before.Spec.Template, service.Spec.Template) {
			w.revisions[service.Name]++
		}
		old, w.services[service.Name], cached = w.services[service.Name], service, service.DeepCopy()
	}
	spec := func(of any) reflect.Value { return reflect.ValueOf(of).Elem().FieldByName("Spec") }
	if old == nil || reflect.ValueOf(old).IsNil() {
		o.SetGeneration(1)
	} else if spec(o).IsValid() && !equality.Semantic.DeepEqual(spec(old).Interface(), spec(o).Interface()) {
		o.SetGeneration(old.(object).GetGeneration() + 1)
	}
	cached.SetGeneration(o.GetGeneration())
	trimmed, _ := servicecache.Trim(cached)
	w.must(w.informer(o).Update(trimmed))
	return o
}

// named returns the InferenceService, the binding or the Broker with a name.
func (w *world) named(name string) object {
	w.Helper()
	for _, informer := range w.informers {
		for _, o := range informer.List() {
			if o.(object).GetName() == name && (o.(object).GetNamespace() == namespace || o.(object).GetNamespace() == "") {
				return o.(object)
			}
		}
	}
	w.Fatalf("nothing is called %s", name)
	return nil
}

func (w *world) remove(name string) { w.must(w.informer(w.named(name)).Delete(w.named(name))) }

// include makes a namespace with a Broker.
func (w *world) include(name string, patches ...string) {
	w.put(Patched(FromYAML[corev1.Namespace](`metadata: {name: `+name+`, labels: {bindings.sidenote.dev/include: "true"}}`), patches...))
	w.put(FromYAML[duckv1.AddressableType](`{metadata: {name: default, namespace: ` + name + `}, status: {address: {url: "http://broker.` + name + `"}}}`))
}

// broker has a Broker appear, or get another address.
func (w *world) broker(name, address string) {
	w.put(FromYAML[duckv1.AddressableType](`{metadata: {name: ` + name + `, namespace: models}, status: {address: {` + address + `}}}`))
}

// queueProxy has Knative Serving run an image as queue-proxy. Sidenote's is ours:v1.
func (w *world) queueProxy(image string) {
	w.config.Agent.QueueProxyImage, w.serving.Features.QueueProxyMountPodInfo = "ours:v1", servingconfig.Allowed
	w.ctx = knativeconfig.WithQueueProxyImage(w.ctx, image)
}

var errConflict = apierrors.NewConflict(servingv1.Resource("services"), "", errors.New("changed meanwhile"))

func (w *world) reactToService(action clienttesting.Action) (bool, runtime.Object, error) {
	if action.GetVerb() == "get" {
		return true, w.services[action.(clienttesting.GetAction).GetName()].DeepCopy(), nil
	}
	if deletion, isDeletion := action.(clienttesting.DeleteAction); isDeletion {
		stored := w.services[deletion.GetName()]
		w.writes = append(w.writes, "delete "+stored.Name)
		if *deletion.GetDeleteOptions().Preconditions.UID != stored.UID {
			return true, nil, errConflict
		}
		delete(w.services, stored.Name)
		return true, nil, w.informer(stored).Delete(stored)
	}
	service := action.(clienttesting.UpdateAction).GetObject().(*servingv1.Service).DeepCopy()
	w.writes = append(w.writes, action.GetVerb()+" "+service.Name)
	if w.refusal != nil {
		return true, nil, w.refusal
	}
	return true, service, w.store(service)
}

// store has the API server store a Knative Service, after the webhooks of Serving.
func (w *world) store(service *servingv1.Service) error {
	stored, ctx := w.services[service.Name], apis.WithinCreate(w.ctx)
	if stored == nil {
		service.UID = types.UID(service.Name)
	} else if ctx = apis.WithinUpdate(w.ctx, stored); stored.ResourceVersion != service.ResourceVersion {
		return errConflict
	}
	service.SetDefaults(ctx)
	if errs := service.Validate(ctx).Filter(apis.ErrorLevel); errs != nil {
		return apierrors.NewBadRequest(errs.Error())
	}
	if !equality.Semantic.DeepEqual(stored, service) {
		w.put(service)
	}
	return nil
}

func revision(service string, number int) string { return fmt.Sprintf("%s-%05d", service, number) }

// deleteRevisions deletes Revisions of those that Knative Serving has created. To Serving the latest one is active
// before it is ready.
func (w *world) deleteRevisions(action clienttesting.Action) (bool, runtime.Object, error) {
	selected := action.(clienttesting.DeleteCollectionAction).GetListRestrictions()
	for name, service := range w.services {
		for number := 1; revision(name, number) <= service.Status.LatestCreatedRevisionName; number++ {
			is := labels.Set{serving.ServiceLabelKey: name, serving.ConfigurationGenerationLabelKey: fmt.Sprint(number), serving.RoutingStateLabelKey: "active"}
			if each := revision(name, number); service.Namespace == action.GetNamespace() && !slices.Contains(w.deleted, each) &&
				selected.Labels.Matches(is) && selected.Fields.Matches(fields.Set{metav1.ObjectNameField: each}) {
				w.deleted = append(w.deleted, each)
			}
		}
	}
	return true, nil, nil
}

// change has somebody patch a Knative Service, and no webhook sees it.
func (w *world) change(name string, patches ...string) { w.put(Patched(w.services[name], patches...)) }

// ready has Knative Serving serve the latest Revision of Knative Services, and fail has it fail to.
func (w *world) ready(names ...string) { w.report(corev1.ConditionTrue, "", names) }
func (w *world) fail(names ...string)  { w.report(corev1.ConditionFalse, "no such image", names) }

func (w *world) report(isReady corev1.ConditionStatus, message string, names []string) {
	for _, name := range names {
		service := w.services[name].DeepCopy()
		status := &service.Status
		status.ObservedGeneration, status.LatestCreatedRevisionName = service.Generation, revision(name, w.revisions[name])
		if isReady == corev1.ConditionTrue {
			status.LatestReadyRevisionName = status.LatestCreatedRevisionName
		}
		status.Conditions = duckv1.Conditions{{Type: apis.ConditionReady, Status: isReady, Message: message}, {Type: servingv1.ServiceConditionConfigurationsReady, Status: isReady, Message: message}}
		status.URL, status.Address = apis.HTTP(name+".example.com"), &duckv1.Addressable{URL: apis.HTTP(name + ".models.svc.cluster.local")}
		status.Traffic = service.Spec.DeepCopy().Traffic
		for i, target := range status.Traffic {
			if target.RevisionName == "" {
				status.Traffic[i].RevisionName = status.LatestReadyRevisionName
			}
		}
		w.put(service)
	}
}

// reconcile reconciles everything once, and has all agents ask. It fails if that changes an object of an informer.
func (w *world) reconcile() (err error) {
	w.Helper()
	w.writes = nil
	held := make(map[any]runtime.Object)
	for _, informer := range w.informers {
		for _, o := range informer.List() {
			held[o] = o.(object).DeepCopyObject()
		}
	}
	for informer, r := range w.reconcilers {
		for _, key := range informer.ListKeys() {
			err = errors.Join(err, r.Reconcile(w.ctx, key))
		}
	}
	for name := range w.services {
		w.document(name)
	}
	for after, before := range held {
		if !reflect.DeepEqual(before, after) {
			w.Errorf("an informer's object has changed (-before, +after): %s", cmp.Diff(before, after))
		}
	}
	return err
}

// settle reconciles until nothing is written any more, and returns what was. An error fails the test.
func (w *world) settle() (written []string) {
	w.Helper()
	for range 20 {
		if err := w.reconcile(); !isRequeue(err) {
			w.must(err)
		}
		if len(w.writes) == 0 {
			return written
		}
		written = append(written, w.writes...)
	}
	w.Fatalf("still writing after twenty rounds: %q", written)
	return nil
}

// serve settles, has Knative Services become ready, and settles again.
func (w *world) serve(names ...string) {
	w.Helper()
	w.settle()
	w.ready(names...)
	w.settle()
}

func isRequeue(err error) bool {
	requeue, _ := controller.IsRequeueKey(err)
	return requeue
}

// document returns what the running agents of a Knative Service follow, or nil if there was no answer yet.
func (w *world) document(name string) *agentconfig.Settings {
	w.Helper()
	if status, _, document := w.agents.Lookup(w.ctx, w.services[name].Namespace+"/"+name, ""); status == http.StatusOK {
		settings, err := agentconfig.ParseSettings(document)
		w.must(err)
		w.followed[name] = &settings
	}
	return w.followed[name]
}

// assertSink fails unless the agents of a Knative Service send to a URL, or send nothing if it is empty.
func (w *world) assertSink(name, want string) {
	w.Helper()
	if got := w.document(name); got == nil || got.Off != (want == "") || !got.Off && got.Sink.URL != want {
		w.Errorf("the agents of %s follow %+v, want the sink %q", name, got, want)
	}
}

func (w *world) assert(what string, got, want any) {
	w.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		w.Errorf("%s (-want, +got): %s", what, diff)
	}
}

func (w *world) assertRevisions(want int, names ...string) {
	w.Helper()
	for _, name := range names {
		w.assert("Revisions of "+name, w.revisions[name], want)
	}
}

// assertSaid fails unless a condition of an object begins with a status and perhaps a reason, or is "absent", and has
// these parts in its message.
func (w *world) assertSaid(name string, condition apis.ConditionType, want string, parts ...string) {
	w.Helper()
	said := "absent"
	if got := w.named(name).(duckv1.KRShaped).GetStatus().GetCondition(condition); got != nil {
		said = string(got.Status) + " " + got.Reason + " " + got.Message
	}
	if !strings.HasPrefix(said, want) || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(said, part) }) {
		w.Errorf("%s of %s is %s, want %s %q", condition, name, said, want, parts)
	}
}

// events returns the type and the reason of each Kubernetes event since the last call.
func (w *world) events() string {
	var events []string
	for len(w.recorder.Events) > 0 {
		events = append(events, strings.Join(strings.Fields(<-w.recorder.Events)[:2], " "))
	}
	return strings.Join(events, ", ")
}
