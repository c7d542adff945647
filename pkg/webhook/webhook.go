/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package webhook admits InferenceServices, LoggerBindings and Sidenote's
// ConfigMaps: it defaults, and refuses with a message that names the field and the
// remedy. It also adds the agent of a LoggerBinding to Knative Services.
package webhook

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/leaderelection"
	"knative.dev/pkg/logging"
	observability "knative.dev/pkg/observability/configmap"
	"knative.dev/pkg/webhook/configmaps"
	"knative.dev/pkg/webhook/resourcesemantics"
	"knative.dev/pkg/webhook/resourcesemantics/validation"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/knativeservice"
)

// NewValidationController makes the validating webhook. It also asks Knative
// Serving's own validation, as the cluster has configured it.
func NewValidationController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	logger := logging.FromContext(ctx)
	store := config.NewStore(logger.Named("config-store"))
	store.WatchConfigs(watcher)
	serving := knativeconfig.NewServingStore(ctx)

	return validation.NewAdmissionController(ctx,
		"validation.webhook.serving.kubeflow.org",
		"/resource-validation",
		map[schema.GroupVersionKind]resourcesemantics.GenericCRD{
			v1beta1.SchemeGroupVersion.WithKind("InferenceService"):      &v1beta1.InferenceService{},
			v1alpha1.SchemeGroupVersion.WithKind("LoggerBinding"):        &v1alpha1.LoggerBinding{},
			v1alpha1.SchemeGroupVersion.WithKind("ClusterLoggerBinding"): &v1alpha1.ClusterLoggerBinding{},
		},
		func(ctx context.Context) context.Context {
			ctx = serving.ToContext(store.ToContext(ctx))
			ctx = v1beta1.WithSinkReview(apis.AllowDifferentNamespace(ctx), reviewSink)
			return v1beta1.WithChildValidation(ctx, knativeservice.Validate)
		},
		false,
	)
}

// NewConfigValidationController makes the webhook that refuses a ConfigMap of
// Sidenote's that can't be read.
func NewConfigValidationController(ctx context.Context, _ configmap.Watcher) *controller.Impl {
	constructors := config.AdmissionConstructors()
	constructors[logging.ConfigMapName()] = logging.NewConfigFromConfigMap
	constructors[observability.Name()] = observability.Parse
	constructors[leaderelection.ConfigMapName()] = leaderelection.NewConfigFromConfigMap
	return configmaps.NewAdmissionController(ctx, "config.webhook.serving.kubeflow.org", "/config-validation", constructors)
}
