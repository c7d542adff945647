/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package webhook implements Sidenote's admission webhooks.
//
// The validating webhooks reject invalid InferenceServices, LoggerBindings, ClusterLoggerBindings and Sidenote
// ConfigMaps, with a message that names the field and the remedy. The mutating webhook injects the agent sidecar into
// the Knative Services that a binding selects.
package webhook

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/metadata"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/injection"
	"knative.dev/pkg/leaderelection"
	"knative.dev/pkg/logging"
	observability "knative.dev/pkg/observability/configmap"
	"knative.dev/pkg/webhook/configmaps"
	"knative.dev/pkg/webhook/resourcesemantics"
	"knative.dev/pkg/webhook/resourcesemantics/validation"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/client/injection/client"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeservice"
)

// NewValidationController creates the validating webhook for Sidenote's custom resources. For an InferenceService, it
// also runs Knative Serving's own validation, with the cluster's Serving configuration, on the Knative Services that
// would be created.
func NewValidationController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	configStore := config.NewStore(logging.FromContext(ctx).Named("config-store"))
	configStore.WatchConfigs(watcher)
	servingConfigStore := knativeconfig.NewServingStore(ctx)

	resources := map[schema.GroupVersionKind]resourcesemantics.GenericCRD{
		v1beta1.SchemeGroupVersion.WithKind("InferenceService"):             &v1beta1.InferenceService{},
		bindingsv1beta1.SchemeGroupVersion.WithKind("LoggerBinding"):        &bindingsv1beta1.LoggerBinding{},
		bindingsv1beta1.SchemeGroupVersion.WithKind("ClusterLoggerBinding"): &bindingsv1beta1.ClusterLoggerBinding{},
	}
	takeovers := TakeoverReviewer{
		BindingResolver:   binding.NewResolver(ctx),
		Client:            metadata.NewForConfigOrDie(injection.GetConfig(ctx)),
		InferenceServices: client.Get(ctx).ServingV1beta1(),
	}
	withValidationContext := func(ctx context.Context) context.Context {
		ctx = configStore.ToContext(ctx)
		ctx = servingConfigStore.ToContext(ctx)
		ctx = apis.AllowDifferentNamespace(ctx)
		ctx = v1beta1.WithSinkReview(ctx, reviewSink)
		ctx = bindingsv1beta1.WithReview(ctx, takeovers.Review)
		return v1beta1.WithChildValidation(ctx, knativeservice.Validate)
	}
	const disallowUnknownFields = false

	impl := validation.NewAdmissionController(ctx,
		"validation.webhook.serving.kubeflow.org",
		"/resource-validation",
		resources,
		withValidationContext,
		disallowUnknownFields,
	)
	impl.Reconciler = warningLimiter{impl.Reconciler.(admissionReconciler)}
	return impl
}

// NewConfigValidationController creates the validating webhook that rejects Sidenote ConfigMaps that fail to parse.
func NewConfigValidationController(ctx context.Context, _ configmap.Watcher) *controller.Impl {
	constructors := config.AdmissionConstructors()
	constructors[logging.ConfigMapName()] = logging.NewConfigFromConfigMap
	constructors[observability.Name()] = observability.Parse
	constructors[leaderelection.ConfigMapName()] = leaderelection.NewConfigFromConfigMap

	return configmaps.NewAdmissionController(ctx,
		"config.webhook.serving.kubeflow.org",
		"/config-validation",
		constructors,
	)
}
