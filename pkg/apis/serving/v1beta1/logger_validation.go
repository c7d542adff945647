/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Bounds of a spool's volume.
var (
	// MinSpoolSize holds some of the largest bodies that an event carries.
	MinSpoolSize = resource.MustParse("16Mi")
	// MaxSpoolSize is what a node's disk may have, and a typing error has more of.
	MaxSpoolSize = resource.MustParse("1Ti")
)

// Resolve returns what agents follow, or nil if they keep what they have, and what the owner should know. Path is the
// logger's in its object, as in spec.predictor.logger, and object is the one whose annotations and labels the logger reads,
// as far as it is known.
func (s *LoggerSpec) Resolve(path string, object metadata.Object, cluster *config.Config) (*agentconfig.Settings, []loggerspec.Problem) {
	l := loggerspec.Spec{FieldPath: path, EventSpec: s.EventSpec, Sink: withoutKubernetes(s.Sink)}
	if s.URL != nil {
		l.URL = new(s.URL.String())
	}
	if d := s.Delivery; d != nil {
		l.Delivery = &loggerspec.Delivery{
			DeadLetterSink: withoutKubernetes(d.DeadLetterSink), Retry: d.Retry, BackoffPolicy: (*string)(d.BackoffPolicy),
			BackoffDelay: d.BackoffDelay, Timeout: d.Timeout, RetryAfterMax: d.RetryAfterMax, Format: (*string)(d.Format),
		}
	}
	rules := loggerspec.Policy{
		DeniedAnnotations: cluster.Logger.DeniedAnnotations, DeniedValues: cluster.Logger.DeniedValues,
		Payload: cluster.Logger.Payload, DefaultMaxPayloadBytes: cluster.Agent.MaxPayloadBytes,
	}
	if agent, err := cluster.Agent.WithResources(s.Resources); err == nil {
		rules.PayloadBytesLimit = agent.PayloadBytesLimit()
	}
	return loggerspec.Resolve(l, object, rules)
}

func withoutKubernetes(d *duckv1.Destination) *loggerspec.Destination {
	if d == nil {
		return nil
	}
	destination := &loggerspec.Destination{URI: d.URI.String()}
	if ref := d.Ref; ref != nil {
		destination.Ref = &loggerspec.ObjectReference{APIVersion: ref.APIVersion, Kind: ref.Kind, Name: ref.Name, Namespace: ref.Namespace}
	}
	return destination
}

// ValidateAt refuses what the logger can't mean, and what only a cluster knows: its sinks, and the agent's container.
func (s *LoggerSpec) ValidateAt(ctx context.Context, path string, object metadata.Object) (errs *apis.FieldError) {
	cluster := config.FromContextOrDefaults(ctx)
	_, problems := s.Resolve(path, object, cluster)
	for _, problem := range problems {
		if problem.Blocking {
			errs = errs.Also(&apis.FieldError{Message: problem.Message, Paths: problem.Fields, Details: problem.Remedy})
		}
	}
	_, resources := cluster.Agent.WithResources(s.Resources)
	return errs.Also(s.validateSinks(ctx).Also(s.Spool.validate().ViaField("spool"), resources.ViaField("resources")).ViaField(strings.Split(path, ".")...))
}

func (s *SpoolSpec) validate() *apis.FieldError {
	if s == nil || s.SizeLimit != nil && s.SizeLimit.Cmp(MinSpoolSize) >= 0 && s.SizeLimit.Cmp(MaxSpoolSize) <= 0 {
		return nil
	}
	return &apis.FieldError{
		Message: "missing or invalid size", Paths: []string{"sizeLimit"},
		Details: fmt.Sprintf("write from %s to %s, as 1Gi: the pod's volume gets that size", MinSpoolSize.String(), MaxSpoolSize.String()),
	}
}
