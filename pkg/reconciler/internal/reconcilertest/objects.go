/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package reconcilertest provides the objects, listers and factory for the tests of the reconcilers.
package reconcilertest

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// NewNamespace returns a namespace that has opted in to bindings.
func NewNamespace(name string, patches ...string) *corev1.Namespace {
	manifest := fmt.Sprintf(`metadata: {name: %s, labels: {bindings.sidenote.dev/include: "true"}}`, name)
	return fixture.Patched(fixture.FromYAML[corev1.Namespace](manifest), patches...)
}

// NewBroker returns a Broker as the sink resolver sees it. addressFields are the YAML fields of status.address.
func NewBroker(namespace, name, addressFields string) *duckv1.AddressableType {
	return fixture.FromYAML[duckv1.AddressableType](
		fmt.Sprintf(`metadata: {name: %s, namespace: %s}`, name, namespace),
		fmt.Sprintf(`status: {address: {%s}}`, addressFields),
	)
}

// NewKnativeService returns a Knative Service in the namespace models, with the annotation team: ai.
func NewKnativeService(name string, patches ...string) *servingv1.Service {
	service := fixture.FromYAML[servingv1.Service](
		fmt.Sprintf("metadata: {name: %s, namespace: models, generation: 1, annotations: {team: ai}}", name),
		"spec: {template: {spec: {containers: [{image: model:v1}]}}}",
	)
	return fixture.Patched(service, patches...)
}

// NewLoggerBinding returns a LoggerBinding that selects every Knative Service in the namespace models, and lists the
// annotation team.
func NewLoggerBinding(name string, patches ...string) *bindingsv1beta1.LoggerBinding {
	manifest := fmt.Sprintf(`
metadata: {name: %[1]s, uid: %[1]s, namespace: models, generation: 1, creationTimestamp: 2025-01-01T00:00:00Z}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {metadataAnnotations: [team]}`, name)
	return fixture.Patched(fixture.FromYAML[bindingsv1beta1.LoggerBinding](manifest), patches...)
}

// NewClusterBinding returns a ClusterLoggerBinding that selects every Knative Service. It is newer than the bindings
// that NewLoggerBinding returns.
func NewClusterBinding(name string, patches ...string) *bindingsv1beta1.ClusterLoggerBinding {
	manifest := fmt.Sprintf(`
metadata: {name: %[1]s, uid: %[1]s, generation: 1, creationTimestamp: 2026-01-01T00:00:00Z}
spec: {logger: {}}`, name)
	return fixture.Patched(fixture.FromYAML[bindingsv1beta1.ClusterLoggerBinding](manifest), patches...)
}

// QueryWarning returns the condition for a sink whose URL has a query string. sink starts the message.
func QueryWarning(sink string) apis.Condition {
	return apis.Condition{
		Type:     v1beta1.SinkShareable,
		Status:   corev1.ConditionFalse,
		Severity: apis.ConditionSeverityWarning,
		Reason:   "QueryString",
		Message: fixable.Errorf("%s has a query string in its URL, which anyone can read in the model's pods", sink).
			WithRemedy("if it holds a secret, revoke that and authenticate with OIDC instead").Error(),
	}
}

// NewProblem returns the ProblemStatus that a test expects beside a condition with the printed message. It reads the
// text as a user does, so the test fails if a controller has left a remedy in the problem's message.
func NewProblem(conditionType apis.ConditionType, reason, message string) v1beta1.ProblemStatus {
	cause, remedy, _ := strings.Cut(message, "; to fix: ")
	return v1beta1.ProblemStatus{Type: conditionType, Reason: reason, Message: cause, Remedy: remedy}
}
