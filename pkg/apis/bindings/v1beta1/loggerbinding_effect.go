/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Amends reports whether a binding with this spec amends instead of logging. The answer is never stored as a default,
// so that the owner's later change to the logger, such as a sink, still decides it.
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
