/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"context"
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

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	v1alpha1client "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned/typed/bindings/v1alpha1"
	fakeclient "github.com/sidenote-dev/sidenote/pkg/client/injection/client/fake"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
	"github.com/sidenote-dev/sidenote/test/agenttest"

	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/clusterloggerbinding/fake"
	_ "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding/fake"
	_ "knative.dev/pkg/client/injection/ducks/duck/v1/addressable/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace/fake"
	_ "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota/fake"
	_ "knative.dev/pkg/injection/clients/dynamicclient/fake"
	_ "knative.dev/pkg/system/testing"
	_ "knative.dev/serving/pkg/client/injection/informers/serving/v1/service/fake"
)

// cluster has informers that watch an API server in memory. So it shows who hears of a change.
type cluster struct {
	*testing.T
	ctx       context.Context
	watcher   configmap.Watcher
	informers []controller.Informer
	bindings  v1alpha1client.BindingsV1alpha1Interface
}

func newCluster(t *testing.T) *cluster {
	ctx, informers := reconcilertesting.SetupFakeContext(t)
	watcher := configmap.NewStaticWatcher(FromYAML[corev1.ConfigMap]("metadata: {name: config-logger}"), FromYAML[corev1.ConfigMap]("{metadata: {name: config-agent}, data: {image: agent}}"))
	ctx, cancel := context.WithCancel(logging.WithLogger(ctx, zap.NewNop().Sugar()))
	t.Cleanup(cancel)
	return &cluster{t, ctx, watcher, informers, fakeclient.Get(ctx).BindingsV1alpha1()}
}

func (c *cluster) start(controllers ...*controller.Impl) {
	_, err := reconcilertesting.RunAndSyncInformers(c.ctx, c.informers...)
	c.must(nil, err)
	for _, impl := range controllers {
		c.must(nil, impl.Reconciler.(reconciler.LeaderAware).Promote(reconciler.UniversalBucket(), impl.MaybeEnqueueBucketKey))
		go func() { _ = impl.RunContext(c.ctx, 1) }()
	}
}

func (c *cluster) must(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// apply creates objects, or updates those that have a resource version.
func (c *cluster) apply(objects ...object) {
	c.Helper()
	kube, services := fakekubeclient.Get(c.ctx).CoreV1(), fakeservingclient.Get(c.ctx).ServingV1().Services(namespace)
	for _, o := range objects {
		switch o := o.(type) {
		case *corev1.Namespace:
			c.must(kube.Namespaces().Create(c.ctx, o, metav1.CreateOptions{}))
		case *corev1.ResourceQuota:
			c.must(write(c.ctx, kube.ResourceQuotas(namespace), o))
		case *servingv1.Service:
			c.must(write(c.ctx, services, o))
		case *v1alpha1.LoggerBinding:
			c.must(write(c.ctx, c.bindings.LoggerBindings(namespace), o))
		case *v1alpha1.ClusterLoggerBinding:
			c.must(write(c.ctx, c.bindings.ClusterLoggerBindings(), o))
		}
	}
}

func write[T object](ctx context.Context, client interface {
	Create(context.Context, T, metav1.CreateOptions) (T, error)
	Update(context.Context, T, metav1.UpdateOptions) (T, error)
}, o T) (T, error) {
	if o.GetResourceVersion() == "" {
		return client.Create(ctx, o, metav1.CreateOptions{})
	}
	return client.Update(ctx, o, metav1.UpdateOptions{})
}

// await waits until a binding says something of its first Knative Service, or has none if the state is empty.
func (c *cluster) await(name string, state v1alpha1.SubjectState, message string) {
	c.Helper()
	agenttest.Eventually(c.T, name+" says "+string(state)+" "+message, func() bool {
		own, _ := c.bindings.LoggerBindings(namespace).Get(c.ctx, name, metav1.GetOptions{})
		general, _ := c.bindings.ClusterLoggerBindings().Get(c.ctx, name, metav1.GetOptions{})
		first := slices.Concat(own.Status.Subjects, general.Status.Subjects, []v1alpha1.SubjectStatus{{}})[0]
		return first.State == state && strings.Contains(first.Message, message)
	})
}

const (
	collector = "spec: {logger: {url: http://collector.example}}"
	changed   = `metadata: {resourceVersion: "2"}`
)

var (
	included = FromYAML[corev1.Namespace](`metadata: {name: models, labels: {bindings.sidenote.dev/include: "true"}}`)
	// The model and queue-proxy ask for 25m, and the agent for as much again.
	smallQuota = FromYAML[corev1.ResourceQuota]("{metadata: {name: models, namespace: models}, spec: {hard: {requests.cpu: 30m}}}")
	largeQuota = Patched(smallQuota, changed, "spec: {hard: {requests.cpu: 1}}")
)

// A change reaches the status of each binding that it concerns.
func TestEachBindingHearsWhatConcernsIt(t *testing.T) {
	c := newCluster(t)
	c.apply(included, knativeService("iris"), loggerBinding("first", collector, "spec: {subject: {selector: {matchLabels: {logged: always}}}}"),
		loggerBinding("second", collector), loggerBinding("third", collector))
	c.start(loggerbinding.NewController(c.ctx, c.watcher), loggerbinding.NewClusterController(c.ctx, c.watcher))
	c.await("second", v1alpha1.SubjectWaiting, "")
	c.await("third", v1alpha1.SubjectNotBound, `"second"`)

	c.apply(knativeService("iris", changed, "metadata: {labels: {logged: always}}"))
	c.await("first", v1alpha1.SubjectWaiting, "")
	c.await("second", v1alpha1.SubjectNotBound, `"first"`)
	c.await("third", v1alpha1.SubjectNotBound, `"first"`)

	c.apply(clusterBinding("every", collector))
	c.await("first", v1alpha1.SubjectNotBound, `"every"`)
	c.await("third", v1alpha1.SubjectNotBound, `"every"`)

	c.must(nil, c.bindings.ClusterLoggerBindings().Delete(c.ctx, "every", metav1.DeleteOptions{}))
	c.await("first", v1alpha1.SubjectWaiting, "")
	time.Sleep(2 * time.Second) // An earlier wake-up could hide that the next change causes none.
	c.apply(knativeService("iris", changed))
	c.await("first", "", "")
	c.await("second", v1alpha1.SubjectWaiting, "")
	c.await("third", v1alpha1.SubjectNotBound, `"second"`)

	c.must(nil, c.bindings.LoggerBindings(namespace).Delete(c.ctx, "second", metav1.DeleteOptions{}))
	c.await("third", v1alpha1.SubjectWaiting, "")
	c.apply(smallQuota)
	c.await("third", v1alpha1.SubjectNotBound, "ResourceQuota")
	c.apply(largeQuota)
	c.await("third", v1alpha1.SubjectWaiting, "")
}

func TestEachClusterLoggerBindingHearsWhatConcernsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.apply(included, knativeService("iris"), clusterBinding("older", collector, older), clusterBinding("younger", collector))
		c.start(loggerbinding.NewClusterController(c.ctx, c.watcher))
		c.await("younger", v1alpha1.SubjectNotBound, `"older"`)
		// What woke them at the start is over.
		time.Sleep(time.Hour)

		c.must(nil, c.bindings.ClusterLoggerBindings().Delete(c.ctx, "older", metav1.DeleteOptions{}))
		c.await("younger", v1alpha1.SubjectWaiting, "")
		c.apply(smallQuota)
		c.await("younger", v1alpha1.SubjectNotBound, "ResourceQuota")
		c.apply(largeQuota)
		c.await("younger", v1alpha1.SubjectWaiting, "")
	})
}

// An agent that has the present document gets none, and each change that may concern it gives it a new one.
func TestAnAgentHearsOfEachChange(t *testing.T) {
	c := newCluster(t)
	server := settingsserver.New(c.ctx, c.watcher, func(context.Context, *settingsserver.Builder, *servingv1.Service, v1beta1.Problems) (*agentconfig.Settings, error) {
		return new(agentconfig.Settings), nil
	})
	c.start()
	status, tag, _ := server.Lookup(c.ctx, "models/iris", "")
	if status != http.StatusNotFound {
		t.Errorf("without a Knative Service the agent gets %d", status)
	}
	for _, change := range []object{knativeService("iris"), knativeService("iris", changed), clusterBinding("audit"), loggerBinding("own"), included} {
		c.apply(change)
		agenttest.Eventually(t, "a new document after a change of "+change.GetName(), func() bool {
			status, tag, _ = server.Lookup(c.ctx, "models/iris", tag)
			return status == http.StatusOK
		})
		if status, _, _ := server.Lookup(c.ctx, "models/iris", tag); status != http.StatusNotModified {
			t.Errorf("with the present document the agent gets %d", status)
		}
	}
}
