/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"slices"
	"strings"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// loggerBinding returns a valid LoggerBinding in the namespace team-a, with specFields merged into its spec.
func loggerBinding(specFields string) *v1beta1.LoggerBinding {
	const base = "{metadata: {namespace: team-a}, spec: {subject: {name: iris}, logger: {}}}"
	return fixture.FromYAML[v1beta1.LoggerBinding](base, "spec: {"+specFields+"}")
}

// clusterLoggerBinding returns a valid ClusterLoggerBinding, with specFields merged into its spec.
func clusterLoggerBinding(specFields string) *v1beta1.ClusterLoggerBinding {
	return fixture.FromYAML[v1beta1.ClusterLoggerBinding]("spec: {logger: {}}", "spec: {"+specFields+"}")
}

// The logger's fields are tested in depth in pkg/settings/loggerspec, and the rules for updates in pkg/apis/serving.
func TestValidateAcceptsValidBindings(t *testing.T) {
	bindings := map[string]apis.Validatable{
		"subject selector": loggerBinding(
			"subject: {name: null, selector: {matchLabels: {a: b}}}, logger: {metadataAnnotations: [team]}"),
		"amendment": loggerBinding(`effect: Amend, logger: {payload: None, payloadOptOutHeader: X-No-Log,
			redact: {values: [email]}, metadataAnnotations: [team], metadata: [{attribute: site, value: berlin}]}`),
		"team's ban with a rollout":     loggerBinding("rollout: Now, logger: {payload: None}"),
		"cluster's ban that logs":       clusterLoggerBinding("effect: Log, rollout: Always, logger: {payload: None}"),
		"subject in the same namespace": loggerBinding("subject: {namespace: team-a}"),
		"sink in another namespace": loggerBinding(`logger: {
			sink: {ref: {apiVersion: serving.knative.dev/v1, kind: Service, name: iris, namespace: team-b}}}`),
		"cluster binding with selectors": clusterLoggerBinding(
			"namespaceSelector: {matchLabels: {team: a}}, selector: {matchLabels: {kind: model}}"),
	}
	for name, binding := range bindings {
		t.Run(name, func(t *testing.T) {
			ctx := apis.AllowDifferentNamespace(t.Context())
			if errs := binding.Validate(apis.WithinCreate(ctx)); errs != nil {
				t.Errorf("create: got %v, want nil", errs)
			}
			if errs := binding.Validate(apis.WithinUpdate(ctx, binding)); errs != nil {
				t.Errorf("update: got %v, want nil", errs)
			}
		})
	}
}

func TestValidateRejectsInvalidBindings(t *testing.T) {
	const invalidSelector = "{matchExpressions: [{key: a, operator: Is}]}"
	tests := map[string]struct {
		binding  apis.Validatable
		wantPath string
	}{
		"subject in another namespace": {
			binding:  loggerBinding("subject: {namespace: team-b}"),
			wantPath: "spec.subject.namespace",
		},
		"invalid subject selector": {
			binding:  loggerBinding("subject: {selector: " + invalidSelector + "}"),
			wantPath: "spec.subject.selector",
		},
		"amendment with a rollout": {
			binding:  loggerBinding("effect: Amend, rollout: OnNextChange"),
			wantPath: "spec.rollout",
		},
		"implied amendment with a rollout": {
			binding:  clusterLoggerBinding("rollout: Now, logger: {payload: None}"),
			wantPath: "spec.rollout",
		},
		"amendment with a sink": {
			binding:  clusterLoggerBinding("effect: Amend, logger: {url: 'http://audit.example'}"),
			wantPath: "spec.logger.url",
		},
		"amendment with usage events": {
			binding:  clusterLoggerBinding("effect: Amend, logger: {usageEvents: true}"),
			wantPath: "spec.logger.usageEvents",
		},
		"amendment that samples bodies": {
			binding:  loggerBinding("effect: Amend, logger: {sampling: {percent: '5', of: Bodies}}"),
			wantPath: "spec.logger.sampling",
		},
		"sampled bodies in the kserve profile": {
			binding:  loggerBinding("logger: {profile: kserve, sampling: {percent: '5', of: Bodies}}"),
			wantPath: "spec.logger.sampling.of",
		},
		"amendment that asks for bodies": {
			binding:  loggerBinding("effect: Amend, logger: {payload: All}"),
			wantPath: "spec.logger.payload",
		},
		"denied annotation": {
			binding:  loggerBinding("logger: {metadataAnnotations: [team-secret]}"),
			wantPath: "spec.logger.metadataAnnotations[0]",
		},
		"unsupported delivery format": {
			binding:  loggerBinding("logger: {delivery: {format: binary}}"),
			wantPath: "spec.logger.delivery.format",
		},
		"cluster binding with invalid namespace selector": {
			binding:  clusterLoggerBinding("namespaceSelector: " + invalidSelector),
			wantPath: "spec.namespaceSelector",
		},
		"cluster binding with invalid selector": {
			binding:  clusterLoggerBinding("selector: " + invalidSelector),
			wantPath: "spec.selector",
		},
		"cluster binding with invalid path pattern": {
			binding:  clusterLoggerBinding("logger: {paths: [a]}"),
			wantPath: "spec.logger.paths",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := apis.AllowDifferentNamespace(t.Context())

			errs := test.binding.Validate(apis.WithinCreate(ctx))
			if errs == nil || !slices.Equal(errs.WrappedErrors()[0].Paths, []string{test.wantPath}) {
				t.Errorf("create: got %v, want an error at %s", errs, test.wantPath)
			}

			// A violation that the object already had does not block an update.
			errs = test.binding.Validate(apis.WithinUpdate(ctx, test.binding))
			if errs == nil || errs.Filter(apis.ErrorLevel) != nil {
				t.Errorf("update: got %v, want only a warning", errs)
			}
		})
	}
}

// Every pair of specs is tried as an update. What the binding does may change only if the new spec says so.
func TestNoUpdateChangesAnUnstatedEffect(t *testing.T) {
	var specs []string
	for _, effect := range []string{"", "effect: Log, ", "effect: Amend, "} {
		for _, logger := range []string{
			"", "payload: None", "payloadOptOutHeader: X-No-Log", "payload: None, payloadOptOutHeader: X-No-Log",
			"redact: {values: [email]}", "redact: {values: [email]}, metadataAnnotations: [team]",
		} {
			specs = append(specs, effect+"logger: {"+logger+"}")
		}
	}
	type binding struct {
		apis.Validatable
		amends bool
	}
	for kind, parse := range map[string]func(string) binding{
		"LoggerBinding": func(spec string) binding {
			b := loggerBinding(spec)
			return binding{b, b.Spec.Amends(false)}
		},
		"ClusterLoggerBinding": func(spec string) binding {
			b := clusterLoggerBinding(spec)
			return binding{b, b.Spec.Amends(true)}
		},
	} {
		for _, newSpec := range specs {
			next, isStated := parse(newSpec), strings.HasPrefix(newSpec, "effect")
			result := next.Validate(apis.WithinCreate(t.Context()))
			hasWarning := strings.Contains(result.Filter(apis.WarningLevel).Error(), "effect: Amend")
			if result.Filter(apis.ErrorLevel) != nil || hasWarning != (next.amends && !isStated) {
				t.Errorf("create %s {%s}: got %q", kind, newSpec, result.Error())
			}

			for _, oldSpec := range specs {
				stored := parse(oldSpec)
				result := next.Validate(apis.WithinUpdate(t.Context(), stored.Validatable))
				isRefused := strings.Contains(result.Filter(apis.ErrorLevel).Error(), "set effect: Amend or effect: Log")
				if want := stored.amends != next.amends && !isStated; isRefused != want || (!want && result != nil) {
					t.Errorf("update %s {%s} to {%s}: got %q, want a refusal: %t", kind, oldSpec, newSpec, result.Error(), want)
				}
			}
		}
	}
}

func TestAdmissionOfConditions(t *testing.T) {
	validate := func(always string) *apis.FieldError {
		return loggerBinding(`logger: {metadataAnnotations: [team], sampling: {percent: "5", always: ` + always + "}}").
			Validate(apis.WithinCreate(t.Context()))
	}
	if got := validate("[team = 'risk', durationms > 10000]"); got != nil {
		t.Errorf("got %v, want no error and no warning", got)
	}
	const field = "spec.logger.sampling.always[1]"
	if got := validate("[team = 'risk', durationms >]"); !strings.Contains(got.Filter(apis.ErrorLevel).Error(), field) {
		t.Errorf("got %v, want an error for %s", got, field)
	}
	got := validate("[team = 'risk', teem = 'risk']")
	if got.Filter(apis.ErrorLevel) != nil || !strings.Contains(got.Filter(apis.WarningLevel).Error(), field) {
		t.Errorf("got %v, want only a warning for %s", got, field)
	}
}
