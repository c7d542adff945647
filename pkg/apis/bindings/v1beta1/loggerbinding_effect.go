/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Amends reports whether a binding with this spec amends instead of logging. The answer is never stored as a default,
// which a manifest would then lack. Instead, an update that would change it must state the effect.
func (s *CommonSpec) Amends(isClusterScoped bool) bool {
	return s.Effect == EffectAmend || (s.Effect == "" && isClusterScoped && s.OnlyRestricts())
}

// OnlyRestricts reports whether the logger has "payload: None" or redact, and no field but restrictions. Its owner then
// expects no events.
func (s *CommonSpec) OnlyRestricts() bool {
	if s.Logger == nil || (s.Logger.Payload != agentconfig.PayloadNone && s.Logger.Redact == nil) {
		return false
	}
	return equality.Semantic.DeepEqual(s.withoutRestrictions(), v1beta1.LoggerSpec{})
}

func (s *CommonSpec) withoutRestrictions() v1beta1.LoggerSpec {
	logger := *cmp.Or(s.Logger, new(v1beta1.LoggerSpec))
	logger.EventSpec = logger.WithoutRestrictions()
	return logger
}

// ValidateEffect returns an error for each field that has no effect because the binding amends.
func (s *CommonSpec) ValidateEffect(isClusterScoped bool) (errs *apis.FieldError) {
	if !s.Amends(isClusterScoped) {
		return nil
	}
	const remedy = "remove the field, or set effect: Log"
	if s.Rollout != "" {
		message := "a binding that amends creates no Revision"
		if s.Effect == "" {
			message = "a ClusterLoggerBinding with only restrictions amends, and creates no Revision"
		}
		errs = &apis.FieldError{Message: message, Paths: []string{"spec.rollout"}, Details: remedy}
	}

	rest := s.withoutRestrictions()
	rest.Metadata, rest.MetadataAnnotations = nil, nil
	var fields map[string]json.RawMessage
	encoded, _ := json.Marshal(rest)     // API types always marshal.
	_ = json.Unmarshal(encoded, &fields) // A struct is encoded as an object.
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		errs = errs.Also(&apis.FieldError{
			Message: "a binding that amends takes only payload: None, payloadOptOutHeader, redact, metadata and " +
				"metadataAnnotations",
			Paths:   []string{"spec.logger." + field},
			Details: remedy,
		})
	}
	return errs
}

// checkImplicitEffect refuses an update that would change an unstated effect, and warns of a new binding that amends
// without saying so. stored is nil unless the request is an update.
func (s *CommonSpec) checkImplicitEffect(ctx context.Context, stored *CommonSpec, isClusterScoped bool) *apis.FieldError {
	amends := s.Amends(isClusterScoped)
	switch {
	case s.Effect != "":
		return nil
	case apis.IsInCreate(ctx) && amends:
		return apis.ErrGeneric("this binding amends and logs nothing, because its logger has only restrictions; "+
			"say so with effect: Amend, or set effect: Log", "spec.effect").At(apis.WarningLevel)
	case stored == nil || stored.Amends(isClusterScoped) == amends:
		return nil
	}
	message := "this change would make the binding log the services that it selects, instead of amending their loggers"
	if amends {
		message = "this change would make the binding stop logging, and only amend other loggers"
	}
	return &apis.FieldError{Message: message, Paths: []string{"spec.effect"}, Details: "set effect: Amend or effect: Log"}
}
