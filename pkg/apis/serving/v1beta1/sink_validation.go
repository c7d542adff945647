/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
)

// validateSinks refuses sinks for what only a cluster knows of them.
func (s *LoggerSpec) validateSinks(ctx context.Context) (errs *apis.FieldError) {
	if s.Sink != nil {
		errs = validateDestination(ctx, s.Sink).ViaField("sink")
	} else {
		errs = validateMaySend(ctx, &duckv1.Destination{URI: s.URL}, "url")
	}
	if s.Delivery != nil && s.Delivery.DeadLetterSink != nil {
		errs = errs.Also(validateDestination(ctx, s.Delivery.DeadLetterSink).ViaField("delivery", "deadLetterSink"))
	}
	return errs
}

func validateDestination(ctx context.Context, destination *duckv1.Destination) (errs *apis.FieldError) {
	if destination.Ref != nil || destination.CACerts != nil {
		// The cluster decides which namespaces a sink may be in: see validateMaySend.
		errs = destination.Validate(apis.AllowDifferentNamespace(ctx))
	}
	if err := ValidateAddressable(destination.Ref); errs == nil && err != nil {
		errs = apis.ErrInvalidValue(destination.Ref.Kind, "ref.kind", err.Error())
	}
	field := "uri"
	if destination.Ref != nil {
		field = "ref"
	}
	errs = errs.Also(validateMaySend(ctx, destination, field))
	return errs.Also(validateAudience(destination, config.FromContextOrDefaults(ctx).Logger.AllowedAudiences))
}

// validateMaySend refuses a destination that the cluster's rules forbid to the
// namespace of the object.
func validateMaySend(ctx context.Context, destination *duckv1.Destination, field string) *apis.FieldError {
	namespace := apis.ParentMeta(ctx).Namespace
	if refusal := config.FromContextOrDefaults(ctx).Logger.CheckSink(*destination, namespace); refusal != nil {
		return &apis.FieldError{Message: refusal.Message, Paths: []string{field}, Details: refusal.Remedy}
	}
	if review, found := ctx.Value(sinkReviewKey{}).(SinkReview); found && config.IsCrossNamespace(destination.Ref, namespace) {
		if err := review(ctx, destination.Ref); err != nil {
			return &apis.FieldError{Message: err.Error(), Paths: []string{field}}
		}
	}
	return nil
}

// SinkReview says why the user of a request may not name an object of another namespace as a sink.
type SinkReview func(context.Context, *duckv1.KReference) error

type sinkReviewKey struct{}

// WithSinkReview returns a context in which Validate also asks for a review.
func WithSinkReview(ctx context.Context, review SinkReview) context.Context {
	return context.WithValue(ctx, sinkReviewKey{}, review)
}

// validateAudience refuses an audience that no token would be mounted for.
func validateAudience(destination *duckv1.Destination, allowed []string) *apis.FieldError {
	audience := destination.Audience
	if audience == nil || *audience == "" || PermitsAudience(*destination, *audience, allowed) {
		return nil
	}
	return apis.ErrInvalidValue(*audience, "audience", fmt.Sprintf(
		"the sink gets a token for its own audience only: remove it, or add the audience to allowed-audiences of Sidenote's ConfigMap %s", config.LoggerConfigName))
}

// ValidateAddressable says why the kind of a ref is never a sink. Of
// Kubernetes' core kinds only a Service has an address. To look another one up
// would list all objects of that kind in the cluster, and tell whether one of a
// name is there. Of custom kinds the controller may read those that a
// ClusterRole declares to be addressable, which the API server enforces.
func ValidateAddressable(ref *duckv1.KReference) error {
	if ref == nil {
		return nil
	}
	version, err := schema.ParseGroupVersion(ref.APIVersion)
	switch {
	case err != nil:
		return fmt.Errorf("apiVersion %q is not valid: write for example eventing.knative.dev/v1", ref.APIVersion)
	case version.Group == "" && (ref.Kind != "Service" || version.Version != "v1"):
		return fmt.Errorf("a %s of %s has no address: name a Broker, a Knative Service, another addressable kind, or a Service of v1", ref.Kind, ref.APIVersion)
	}
	return nil
}
