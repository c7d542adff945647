/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"slices"
	"testing"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/ext"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

const (
	controllerUser = "system:serviceaccount:sidenote-system:controller"

	injectionWebhook  = "webhook.sidenote.dev"
	removalWebhook    = "leave.webhook.sidenote.dev"
	validationWebhook = "validation.webhook.serving.kubeflow.org"
	configMapWebhook  = "config.webhook.serving.kubeflow.org"
)

// admissionInput holds the variables of an admission CEL expression, each as YAML. An empty string is null. As in the
// API server, fields without a value are absent rather than empty.
type admissionInput struct {
	request   string
	object    string
	oldObject string
	namespace string
}

// evaluateCEL evaluates a boolean expression of a match condition or an admission policy. It fails the test on any
// error, which the API server would treat as a rejection.
func evaluateCEL(t *testing.T, expression string, input admissionInput) bool {
	t.Helper()
	variables := map[string]any{
		"request":         parseYAML(t, input.request),
		"object":          parseYAML(t, input.object),
		"oldObject":       parseYAML(t, input.oldObject),
		"namespaceObject": parseYAML(t, input.namespace),
	}
	options := []cel.EnvOption{ext.Strings(), cel.OptionalTypes()}
	for name := range variables {
		options = append(options, cel.Variable(name, cel.DynType))
	}
	env, err := cel.NewEnv(options...)
	if err != nil {
		t.Fatal(err)
	}

	ast, issues := env.Compile(expression)
	if issues.Err() != nil {
		t.Fatalf("failed to compile %s: %v", expression, issues.Err())
	}
	program, err := env.Program(ast)
	if err != nil {
		t.Fatal(err)
	}
	result, _, err := program.Eval(variables)
	if err != nil {
		t.Fatalf("failed to evaluate %s: %v", expression, err)
	}
	return result.Value() == true
}

func parseYAML(t *testing.T, document string) any {
	t.Helper()
	var value any
	if err := yaml.UnmarshalStrict([]byte(document), &value); err != nil {
		t.Fatalf("failed to parse %s: %v", document, err)
	}
	return value
}

// matchesAll reports whether input satisfies all conditions. It evaluates each of them, to detect errors in any.
func matchesAll(t *testing.T, conditions []admissionregistrationv1.MatchCondition, input admissionInput) bool {
	t.Helper()
	allMatch := true
	for _, condition := range conditions {
		if !evaluateCEL(t, condition.Expression, input) {
			allMatch = false
		}
	}
	return allMatch
}

func readMutatingConfigurations(t *testing.T) []admissionregistrationv1.MutatingWebhookConfiguration {
	t.Helper()
	return readObjects[admissionregistrationv1.MutatingWebhookConfiguration](t, "MutatingWebhookConfiguration")
}

// readMatchConditions returns the match conditions of all webhooks, keyed by webhook name.
func readMatchConditions(t *testing.T) map[string][]admissionregistrationv1.MatchCondition {
	t.Helper()
	conditions := make(map[string][]admissionregistrationv1.MatchCondition)
	for _, configuration := range readMutatingConfigurations(t) {
		for _, webhook := range configuration.Webhooks {
			conditions[webhook.Name] = webhook.MatchConditions
		}
	}

	const kind = "ValidatingWebhookConfiguration"
	for _, configuration := range readObjects[admissionregistrationv1.ValidatingWebhookConfiguration](t, kind) {
		for _, webhook := range configuration.Webhooks {
			conditions[webhook.Name] = webhook.MatchConditions
		}
	}
	return conditions
}

func TestWebhookMatchConditions(t *testing.T) {
	const (
		kserveUserInfo    = "userInfo: {username: 'system:serviceaccount:kserve:kserve-controller-manager'}"
		kserveRequest     = "{operation: UPDATE, namespace: team-a, " + kserveUserInfo + "}"
		controllerRequest = "{operation: UPDATE, namespace: team-a, userInfo: {username: '" + controllerUser + "'}}"

		plainObject   = "metadata: {name: a}"
		deletedObject = "metadata: {name: a, deletionTimestamp: '2026-01-01T00:00:00Z'}"
		// recordSpec is appended to an object to give its template an injection record.
		recordSpec = "\nspec: {template: {metadata: {annotations: {bindings.sidenote.dev/record: '{}'}}}}"
	)
	type testCase struct {
		request   string
		object    string
		oldObject string
		wantMatch bool
	}
	testsByWebhook := map[string]map[string]testCase{
		validationWebhook: {
			"create": {
				request:   "{operation: CREATE, namespace: models}",
				object:    plainObject,
				wantMatch: true,
			},
			"update": {
				request:   "{operation: UPDATE, namespace: models, subResource: ''}",
				object:    plainObject,
				wantMatch: true,
			},
			"status update": {
				request: "{operation: UPDATE, namespace: models, subResource: status}",
				object:  plainObject,
			},
			"finalizer removal": {request: "{operation: UPDATE, namespace: models}", object: deletedObject},
			"delete":            {request: "{operation: DELETE, namespace: models}"},
		},
		configMapWebhook: {
			"system namespace": {
				request:   "{operation: UPDATE, namespace: sidenote-system}",
				object:    plainObject,
				wantMatch: true,
			},
			"other namespace": {request: "{operation: UPDATE, namespace: models}", object: plainObject},
			"no namespace":    {request: "{operation: UPDATE}", object: plainObject},
			"being deleted":   {request: "{operation: UPDATE, namespace: sidenote-system}", object: deletedObject},
		},
		injectionWebhook: {
			"update by KServe":         {request: kserveRequest, object: plainObject, wantMatch: true},
			"update by the controller": {request: controllerRequest, object: plainObject, wantMatch: true},
			"update without a username": {
				request:   "{operation: UPDATE, userInfo: {}}",
				object:    plainObject,
				wantMatch: true,
			},
			"status update": {
				request: "{operation: UPDATE, namespace: team-a, subResource: status, " + kserveUserInfo + "}",
				object:  plainObject,
			},
			"being deleted": {request: kserveRequest, object: deletedObject},
			"patch of the traffic": {
				request:   kserveRequest,
				object:    plainObject + "\nspec: {template: {spec: {containers: [{image: a}]}}, traffic: [{tag: b}]}",
				oldObject: plainObject + "\nspec: {template: {spec: {containers: [{image: a}]}}}",
			},
			"template without the agent": {
				request:   kserveRequest,
				object:    plainObject + "\nspec: {template: {spec: {containers: [{image: a}]}}}",
				oldObject: plainObject + "\nspec: {template: {spec: {containers: [{image: a}, {image: agent}]}}}",
				wantMatch: true,
			},
			"update without a spec": {
				request:   kserveRequest,
				object:    plainObject,
				oldObject: plainObject + recordSpec,
				wantMatch: true,
			},
			"controlled by a Sidenote InferenceService": {
				request: kserveRequest,
				object:  ownedService("a", sidenoteOwner),
			},
			"controlled by a KServe InferenceService": {
				request:   kserveRequest,
				object:    ownedService("a", kserveOwner),
				wantMatch: true,
			},
			"owned but not controlled by a Sidenote InferenceService": {
				request:   kserveRequest,
				object:    ownedService("a", "{"+sidenoteOwnerKind+", controller: false}"),
				wantMatch: true,
			},
		},
		removalWebhook: {
			"with a record":            {request: kserveRequest, object: plainObject + recordSpec, wantMatch: true},
			"without a record":         {request: kserveRequest, object: plainObject},
			"update by the controller": {request: controllerRequest, object: plainObject + recordSpec},
			"being deleted":            {request: kserveRequest, object: deletedObject + recordSpec},
			"controlled by a Sidenote InferenceService": {
				request: kserveRequest,
				object:  ownedService("a", sidenoteOwner) + recordSpec,
			},
		},
	}

	conditionsByWebhook := readMatchConditions(t)
	for webhook, tests := range testsByWebhook {
		conditions := conditionsByWebhook[webhook]
		if len(conditions) == 0 {
			t.Errorf("%s has no match conditions", webhook)
		}

		for name, test := range tests {
			t.Run(webhook+"/"+name, func(t *testing.T) {
				input := admissionInput{request: test.request, object: test.object, oldObject: test.oldObject}
				if got := matchesAll(t, conditions, input); got != test.wantMatch {
					t.Errorf("got match %t, want %t", got, test.wantMatch)
				}
			})
		}
	}
}

func TestInjectionWebhookConfiguration(t *testing.T) {
	configurations := readMutatingConfigurations(t)
	i := slices.IndexFunc(configurations, func(c admissionregistrationv1.MutatingWebhookConfiguration) bool {
		return c.Name == injectionWebhook
	})
	if i < 0 {
		t.Fatalf("MutatingWebhookConfiguration %s not found", injectionWebhook)
	}
	configuration := configurations[i]

	// The API server calls webhooks in the alphabetical order of their configurations.
	if servingWebhook := "webhook.serving.knative.dev"; configuration.Name <= servingWebhook {
		t.Errorf("got name %s, want one that sorts after %s", configuration.Name, servingWebhook)
	}
	for _, webhook := range configuration.Webhooks {
		assertServiceWebhook(t, webhook)
	}

	// Exactly one webhook handles each namespace, and it fails closed only in namespaces that have opted in.
	wantPolicyByLabel := map[string]admissionregistrationv1.FailurePolicyType{
		"":      admissionregistrationv1.Ignore,
		"false": admissionregistrationv1.Ignore,
		"true":  admissionregistrationv1.Fail,
	}
	for labelValue, want := range wantPolicyByLabel {
		var policies []admissionregistrationv1.FailurePolicyType
		for _, webhook := range configuration.Webhooks {
			selector, err := metav1.LabelSelectorAsSelector(webhook.NamespaceSelector)
			if err != nil {
				t.Fatal(err)
			}
			if selector.Matches(labels.Set{"bindings.sidenote.dev/include": labelValue}) {
				policies = append(policies, *webhook.FailurePolicy)
			}
		}
		if len(policies) != 1 || policies[0] != want {
			t.Errorf("include=%q: got webhooks with failure policies %v, want [%s]", labelValue, policies, want)
		}
	}
}

// assertServiceWebhook checks the settings that all mutating webhooks for Knative Services share.
func assertServiceWebhook(t *testing.T, webhook admissionregistrationv1.MutatingWebhook) {
	t.Helper()
	if len(webhook.Rules) != 1 {
		t.Fatalf("%s: got %d rules, want 1", webhook.Name, len(webhook.Rules))
	}

	rule := webhook.Rules[0]
	if !slices.Equal(rule.Resources, []string{"services"}) {
		t.Errorf("%s: got resources %v, want [services]", webhook.Name, rule.Resources)
	}
	if got := *rule.Scope; got != admissionregistrationv1.NamespacedScope {
		t.Errorf("%s: got scope %s, want Namespaced", webhook.Name, got)
	}
	if got := *webhook.SideEffects; got != admissionregistrationv1.SideEffectClassNone {
		t.Errorf("%s: got sideEffects %s, want None", webhook.Name, got)
	}
	if got := *webhook.ReinvocationPolicy; got != admissionregistrationv1.IfNeededReinvocationPolicy {
		t.Errorf("%s: got reinvocationPolicy %s, want IfNeeded", webhook.Name, got)
	}
	if got := *webhook.TimeoutSeconds; got != 3 {
		t.Errorf("%s: got timeoutSeconds %d, want 3", webhook.Name, got)
	}
}
