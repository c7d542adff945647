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
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// SinkReview authorizes a reference to a sink in another namespace. It returns an error if the user who made the
// admission request is not allowed to use that sink.
type SinkReview func(context.Context, *duckv1.KReference) error

type sinkReviewKey struct{}

// WithSinkReview returns a context in which validation calls review for each sink in another namespace.
func WithSinkReview(ctx context.Context, review SinkReview) context.Context {
	return context.WithValue(ctx, sinkReviewKey{}, review)
}

// validateSinks applies the cluster-specific checks to the sink and the dead letter sink. The syntax of their URLs is
// checked by loggerspec.
func (s *LoggerSpec) validateSinks(ctx context.Context) *apis.FieldError {
	var errs *apis.FieldError
	if s.Sink != nil {
		errs = validateDestination(ctx, s.Sink).ViaField("sink")
	} else {
		errs = validateSinkPolicy(ctx, &duckv1.Destination{URI: s.URL}, "url")
	}
	if s.Delivery != nil && s.Delivery.DeadLetterSink != nil {
		errs = errs.Also(validateDestination(ctx, s.Delivery.DeadLetterSink).ViaField("delivery", "deadLetterSink"))
	}
	return errs
}

func validateDestination(ctx context.Context, destination *duckv1.Destination) *apis.FieldError {
	var errs *apis.FieldError
	if destination.Ref != nil || destination.CACerts != nil {
		// Other namespaces are allowed here, because validateSinkPolicy applies the cluster's policy to them.
		errs = destination.Validate(apis.AllowDifferentNamespace(ctx))
	}
	if errs == nil {
		if err := ValidateAddressable(destination.Ref); err != nil {
			errs = apis.ErrInvalidValue(destination.Ref.Kind, "ref.kind", err.Error())
		}
	}

	path := "uri"
	if destination.Ref != nil {
		path = "ref"
	}
	errs = errs.Also(validateSinkPolicy(ctx, destination, path))
	return errs.Also(validateAudience(destination, config.FromContextOrDefaults(ctx).Logger.AllowedAudiences))
}

// validateSinkPolicy checks that config-logger and the SinkReview, if any, allow the parent object to send events to
// destination.
func validateSinkPolicy(ctx context.Context, destination *duckv1.Destination, path string) *apis.FieldError {
	namespace := apis.ParentMeta(ctx).Namespace
	if violation := config.FromContextOrDefaults(ctx).Logger.CheckSink(*destination, namespace); violation != nil {
		return &apis.FieldError{Message: violation.Message, Paths: []string{path}, Details: violation.Remedy}
	}

	review, hasReview := ctx.Value(sinkReviewKey{}).(SinkReview)
	if hasReview && config.IsCrossNamespace(destination.Ref, namespace) {
		if err := review(ctx, destination.Ref); err != nil {
			return apis.ErrGeneric(err.Error(), path)
		}
	}
	return nil
}

// validateAudience rejects an audience for which the agent would not be given a token.
func validateAudience(destination *duckv1.Destination, allowedAudiences []string) *apis.FieldError {
	audience := destination.Audience
	if audience == nil || *audience == "" || PermitsAudience(*destination, *audience, allowedAudiences) {
		return nil
	}
	details := fmt.Sprintf("must be the sink's own audience: remove the field, or add the audience to "+
		"allowed-audiences in Sidenote's %s ConfigMap", config.LoggerConfigName)
	return apis.ErrInvalidValue(*audience, "audience", details)
}

// ValidateAddressable returns an error if ref has an invalid apiVersion or a kind that can never be a sink. A nil ref
// is valid.
//
// In the core API group, only a Service has an address. Resolving another core kind would list all objects of that
// kind in the cluster, and reveal whether an object with a given name exists. Other API groups need no check here:
// RBAC lets the controller read only the kinds that a ClusterRole declares as Addressable.
func ValidateAddressable(ref *duckv1.KReference) error {
	if ref == nil {
		return nil
	}

	groupVersion, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil {
		return fmt.Errorf("invalid apiVersion %q: must have a form such as eventing.knative.dev/v1", ref.APIVersion)
	}

	isCoreGroup := groupVersion.Group == ""
	isV1Service := groupVersion.Version == "v1" && ref.Kind == "Service"
	if isCoreGroup && !isV1Service {
		return fixable.Errorf("kind %s in %s is not addressable", ref.Kind, ref.APIVersion).
			WithRemedy("use a Broker, a Knative Service, a Kubernetes Service or another Addressable")
	}
	return nil
}
