/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package knativeconfig follows the ConfigMaps of Knative Serving that decide
// what a Knative Service may have.
package knativeconfig

import (
	"context"
	"os"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/configmap/informer"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/reconciler"
	servingconfig "knative.dev/serving/pkg/apis/config"
	autoscalerconfig "knative.dev/serving/pkg/autoscaler/config"
	"knative.dev/serving/pkg/deployment"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	_ "github.com/sidenote-dev/sidenote/pkg/knativeconfig/schema" // Or Knative ends the process.
)

// ServingNamespaceEnv names the environment variable with the namespace that
// Knative Serving is installed in.
const ServingNamespaceEnv = "SERVING_NAMESPACE"

const defaultServingNamespace = "knative-serving"

// NewServingStore returns a store of Serving's configuration, which calls the
// functions after each change. Where a ConfigMap is missing its defaults hold,
// for Serving may be installed later.
func NewServingStore(ctx context.Context, onAfterStore ...func(name string, value any)) reconciler.ConfigStore {
	logger := logging.FromContext(ctx).Named("serving-config-store")
	namespace := os.Getenv(ServingNamespaceEnv)
	if namespace == "" {
		namespace = defaultServingNamespace
	}
	store := servingconfig.NewStore(logger, onAfterStore...)
	watcher := informer.NewInformedWatcher(kubeclient.Get(ctx), namespace)
	for _, name := range []string{servingconfig.DefaultsConfigName, servingconfig.FeaturesConfigName, autoscalerconfig.ConfigName} {
		empty := corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace}}
		watcher.WatchWithDefault(empty, store.OnConfigChanged)
	}
	queueProxy := new(queueProxyImage)
	empty := corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: deployment.ConfigName, Namespace: namespace}}
	watcher.WatchWithDefault(empty, func(c *corev1.ConfigMap) {
		queueProxy.Store(c.Data[deployment.QueueSidecarImageKey])
		for _, call := range onAfterStore {
			call(c.Name, nil)
		}
	})
	if err := watcher.Start(ctx.Done()); err != nil {
		logger.Fatalw("Failed to follow the ConfigMaps of Knative Serving", "namespace", namespace, "error", err)
	}
	return stores{store, queueProxy}
}

// queueProxyImage is the image of queue-proxy that Serving runs.
type queueProxyImage struct{ atomic.Value }

// ToContext implements reconciler.ConfigStore.
func (i *queueProxyImage) ToContext(ctx context.Context) context.Context {
	return WithQueueProxyImage(ctx, i.Load().(string))
}

type queueProxyKey struct{}

// WithQueueProxyImage returns a context for QueueProxyImage.
func WithQueueProxyImage(ctx context.Context, image string) context.Context {
	return context.WithValue(ctx, queueProxyKey{}, image)
}

// QueueProxyImage returns the image of queue-proxy that Serving runs, or "" if the context doesn't say.
func QueueProxyImage(ctx context.Context) string {
	image, _ := ctx.Value(queueProxyKey{}).(string)
	return image
}

// NewStore returns a store of the configuration of Sidenote and of Knative Serving, for a reconciler. It calls changed
// after each change.
func NewStore(ctx context.Context, watcher configmap.Watcher, changed func()) reconciler.ConfigStore {
	onAfterStore := func(string, any) { changed() }
	store := config.NewStore(logging.FromContext(ctx).Named("config-store"), onAfterStore)
	store.WatchConfigs(watcher)
	return stores{store, NewServingStore(ctx, onAfterStore)}
}

// stores makes one configuration store of several.
type stores []reconciler.ConfigStore

// ToContext implements reconciler.ConfigStore.
func (s stores) ToContext(ctx context.Context) context.Context {
	for _, store := range s {
		ctx = store.ToContext(ctx)
	}
	return ctx
}
