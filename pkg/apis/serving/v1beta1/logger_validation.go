/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Limits on the size of the spool volume.
var (
	// MinSpoolSize is large enough for several events of 700 KiB, to which large bodies are shortened.
	MinSpoolSize = resource.MustParse("16Mi")
	// MaxSpoolSize is about the size of a node's disk. Anything larger is probably a typo.
	MaxSpoolSize = resource.MustParse("1Ti")
)

// Resolve combines the logger with the cluster's configuration, using loggerspec.Resolve. It returns the agent
// settings and the problems to report to the user. The settings are nil if the logger is invalid, in which case
// running agents keep their last settings.
//
// path is the field path of the logger, such as "spec.predictor.logger". object holds the annotations and labels that
// attribute values are read from, and is empty if they are not known. added and amendments come from bindings.
func (s *LoggerSpec) Resolve(
	path string, object metadata.Object, clusterConfig *config.Config,
	added agentconfig.Restrictions, amendments loggerspec.Amendments,
) (*agentconfig.Settings, []loggerspec.Problem) {
	spec := s.ToSpec()
	spec.FieldPath = path

	policy := loggerspec.Policy{
		DeniedAnnotations:      clusterConfig.Logger.DeniedAnnotations,
		DeniedValues:           clusterConfig.Logger.DeniedValues,
		Restrictions:           added.Union(clusterConfig.Logger.Restrictions()),
		Amendments:             amendments,
		DefaultMaxPayloadBytes: clusterConfig.Agent.MaxPayloadBytes,
	}
	// Ignore invalid resources here, because ValidateAt reports them.
	if agent, errs := clusterConfig.Agent.WithResources(s.Resources); errs == nil {
		policy.PayloadBytesLimit = agent.PayloadBytesLimit()
	}

	return loggerspec.Resolve(spec, object, policy)
}

// Destination returns the logger's sink, or else the cluster's default. The result must not be modified.
func (s *LoggerSpec) Destination(loggerConfig *config.Logger) *duckv1.Destination {
	if s.Sink == nil && s.URL != nil {
		return &duckv1.Destination{URI: s.URL}
	}
	return cmp.Or(s.Sink, &loggerConfig.DefaultSink)
}

// DeadLetterSink returns the logger's dead letter sink, or nil. The result must not be modified.
func (s *LoggerSpec) DeadLetterSink() *duckv1.Destination {
	if s.Delivery == nil {
		return nil
	}
	return s.Delivery.DeadLetterSink
}

// ToSpec returns the fields that package loggerspec reads, in its types.
func (s *LoggerSpec) ToSpec() loggerspec.Spec {
	spec := loggerspec.Spec{
		EventSpec: s.EventSpec,
		Sink:      convertDestination(s.Sink),
		Delivery:  convertDelivery(s.Delivery),
	}
	if s.URL != nil {
		spec.URL = new(s.URL.String())
	}
	return spec
}

// convertDestination converts a Knative Destination to its counterpart in loggerspec, which has no Kubernetes
// dependencies.
func convertDestination(destination *duckv1.Destination) *loggerspec.Destination {
	if destination == nil {
		return nil
	}

	result := &loggerspec.Destination{URI: destination.URI.String()}
	if ref := destination.Ref; ref != nil {
		result.Ref = &loggerspec.ObjectReference{
			APIVersion: ref.APIVersion,
			Kind:       ref.Kind,
			Name:       ref.Name,
			Namespace:  ref.Namespace,
		}
	}
	return result
}

// convertDelivery converts a DeliverySpec to its counterpart in loggerspec.
func convertDelivery(delivery *DeliverySpec) *loggerspec.Delivery {
	if delivery == nil {
		return nil
	}
	return &loggerspec.Delivery{
		DeadLetterSink: convertDestination(delivery.DeadLetterSink),
		Retry:          delivery.Retry,
		BackoffPolicy:  (*string)(delivery.BackoffPolicy),
		BackoffDelay:   delivery.BackoffDelay,
		Timeout:        delivery.Timeout,
		RetryAfterMax:  delivery.RetryAfterMax,
		Format:         (*string)(delivery.Format),
		MaxInFlight:    delivery.MaxInFlight,
	}
}

// ValidateAt validates the logger at the given field path. It reports the blocking problems that Resolve finds, warns
// of the unknown attributes in conditions, and checks what applies only in a cluster: the sink policy, the spool volume
// and the agent's resources. The errors have absolute field paths.
func (s *LoggerSpec) ValidateAt(ctx context.Context, path string, object metadata.Object) *apis.FieldError {
	clusterConfig := config.FromContextOrDefaults(ctx)

	var errs *apis.FieldError
	_, problems := s.Resolve(path, object, clusterConfig, agentconfig.Restrictions{}, loggerspec.Amendments{})
	for _, problem := range problems {
		err := &apis.FieldError{Message: problem.Message, Paths: problem.Fields, Details: problem.Remedy}
		switch {
		case problem.Blocking:
			errs = errs.Also(err)
		case problem.Reason == loggerspec.UnknownAttribute:
			errs = errs.Also(err.At(apis.WarningLevel))
		}
	}

	_, resourceErrs := clusterConfig.Agent.WithResources(s.Resources)
	clusterErrs := s.validateSinks(ctx).
		Also(s.Spool.validate().ViaField("spool")).
		Also(resourceErrs.ViaField("resources"))
	return errs.Also(clusterErrs.ViaField(strings.Split(path, ".")...))
}

func (s *SpoolSpec) validate() *apis.FieldError {
	if s == nil {
		return nil
	}
	if s.SizeLimit == nil || s.SizeLimit.Cmp(MinSpoolSize) < 0 || s.SizeLimit.Cmp(MaxSpoolSize) > 0 {
		return &apis.FieldError{
			Message: "missing or invalid size",
			Paths:   []string{"sizeLimit"},
			Details: fmt.Sprintf("the size of the spool volume must be between %s and %s, for example 1Gi",
				MinSpoolSize.String(), MaxSpoolSize.String()),
		}
	}
	return nil
}
