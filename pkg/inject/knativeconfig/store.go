/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package knativeconfig watches the Knative Serving ConfigMaps that determine how a Knative Service is defaulted and
// validated, and which queue-proxy image it runs.
package knativeconfig

import (
	"cmp"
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
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"

	// Without this workaround, sharedmain exits at startup.
	_ "github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig/otelschema"
)

// ServingNamespaceEnv is the environment variable that holds the namespace of the Knative Serving installation. The
// default is knative-serving.
const ServingNamespaceEnv = "SERVING_NAMESPACE"

const defaultServingNamespace = "knative-serving"

// NewStore returns a config store for a reconciler, with the configuration of both Sidenote and Knative Serving,
// and the root key of the settings. watcher supplies Sidenote's ConfigMaps. onChange is called after any change.
func NewStore(ctx context.Context, watcher configmap.Watcher, onChange func()) reconciler.ConfigStore {
	onAfterStore := func(string, any) { onChange() }
	sidenoteStore := config.NewStore(logging.FromContext(ctx).Named("config-store"), onAfterStore)
	sidenoteStore.WatchConfigs(watcher)
	return compositeStore{sidenoteStore, NewServingStore(ctx, onAfterStore), settingsroot.NewStore(ctx, onChange)}
}

// NewServingStore returns a config store with Knative Serving's configuration, which it watches until ctx is done. The
// onAfterStore callbacks are called after each change. A missing ConfigMap yields its defaults, because Serving may be
// installed later. If the watch cannot be started, the process exits.
func NewServingStore(ctx context.Context, onAfterStore ...func(name string, value any)) reconciler.ConfigStore {
	logger := logging.FromContext(ctx).Named("serving-config-store")
	namespace := cmp.Or(os.Getenv(ServingNamespaceEnv), defaultServingNamespace)

	watcher := informer.NewInformedWatcher(kubeclient.Get(ctx), namespace)
	watchOptional := func(name string, observer configmap.Observer) {
		emptyConfigMap := corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace}}
		watcher.WatchWithDefault(emptyConfigMap, observer)
	}

	servingStore := servingconfig.NewStore(logger, onAfterStore...)
	watchOptional(servingconfig.DefaultsConfigName, servingStore.OnConfigChanged)
	watchOptional(servingconfig.FeaturesConfigName, servingStore.OnConfigChanged)
	watchOptional(autoscalerconfig.ConfigName, servingStore.OnConfigChanged)

	deploymentConfig, resources := new(deploymentStore), new(resourcesStore)
	watchOptional(deployment.ConfigName, func(configMap *corev1.ConfigMap) {
		deploymentConfig.configMap.Store(configMap)
		resources.update(configMap)
		for _, callback := range onAfterStore {
			callback(configMap.Name, nil)
		}
	})

	if err := watcher.Start(ctx.Done()); err != nil {
		logger.Fatalw("Failed to watch the Knative Serving ConfigMaps", "namespace", namespace, "error", err)
	}
	return compositeStore{servingStore, deploymentConfig, resources}
}

// compositeStore combines several config stores into one.
type compositeStore []reconciler.ConfigStore

// ToContext implements reconciler.ConfigStore.
func (s compositeStore) ToContext(ctx context.Context) context.Context {
	for _, store := range s {
		ctx = store.ToContext(ctx)
	}
	return ctx
}

// deploymentStore holds Serving's config-deployment.
type deploymentStore struct {
	configMap atomic.Pointer[corev1.ConfigMap]
}

// ToContext implements reconciler.ConfigStore.
func (s *deploymentStore) ToContext(ctx context.Context) context.Context {
	return WithDeployment(ctx, s.configMap.Load())
}

type deploymentKey struct{}

// WithDeployment returns a context that carries Knative Serving's ConfigMap config-deployment.
func WithDeployment(ctx context.Context, configMap *corev1.ConfigMap) context.Context {
	return context.WithValue(ctx, deploymentKey{}, configMap)
}

// WithQueueProxyImage is [WithDeployment] for a ConfigMap that only sets the queue-proxy image.
func WithQueueProxyImage(ctx context.Context, image string) context.Context {
	return WithDeployment(ctx, &corev1.ConfigMap{Data: map[string]string{deployment.QueueSidecarImageKey: image}})
}

// Deployment returns Knative Serving's ConfigMap config-deployment, which must not be modified. It is empty if ctx
// carries none.
func Deployment(ctx context.Context) *corev1.ConfigMap {
	if configMap, _ := ctx.Value(deploymentKey{}).(*corev1.ConfigMap); configMap != nil {
		return configMap
	}
	return new(corev1.ConfigMap)
}

// QueueProxyImage returns the queue-proxy image that Knative Serving runs, or "" if ctx does not carry one.
func QueueProxyImage(ctx context.Context) string {
	return Deployment(ctx).Data[deployment.QueueSidecarImageKey]
}
