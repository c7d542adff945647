/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"sigs.k8s.io/yaml"
)

// Objects for admissionInput, as YAML.
const (
	includedNamespace  = "metadata: {name: team-a, labels: {bindings.sidenote.dev/include: 'true'}}"
	excludedNamespace  = "metadata: {name: team-a, labels: {bindings.sidenote.dev/include: 'false'}}"
	unlabeledNamespace = "metadata: {name: team-a}"

	sidenoteOwnerKind = "apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService"
	sidenoteOwner     = "{" + sidenoteOwnerKind + ", name: m, controller: true}"
	kserveOwner       = "{apiVersion: serving.kserve.io/v1beta1, kind: InferenceService, name: m, controller: true}"
)

// otherUser is any user that the policies do not apply to.
const otherUser = "other-user"

// ownedService returns a Knative Service with one owner reference, as YAML.
func ownedService(name, ownerReference string) string {
	return fmt.Sprintf("metadata: {name: %s, ownerReferences: [%s]}", name, ownerReference)
}

// requestFrom returns an admission request by a user, as YAML.
func requestFrom(username string) string {
	return fmt.Sprintf("userInfo: {username: %q}", username)
}

// mergePatch applies a JSON merge patch (RFC 7386) to a document. Both are YAML.
func mergePatch(t *testing.T, document, patch string) string {
	t.Helper()
	documentJSON, err := yaml.YAMLToJSONStrict([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	patchJSON, err := yaml.YAMLToJSONStrict([]byte(patch))
	if err != nil {
		t.Fatal(err)
	}

	result, err := jsonpatch.MergePatch(documentJSON, patchJSON)
	if err != nil {
		t.Fatal(err)
	}
	return string(result)
}

// readEnforcedPolicy returns the named ValidatingAdmissionPolicy. It fails the test unless the policy is bound with the
// Deny action.
func readEnforcedPolicy(t *testing.T, name string) *admissionregistrationv1.ValidatingAdmissionPolicySpec {
	t.Helper()
	const policyKind = "ValidatingAdmissionPolicy"
	denyActions := []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny}

	bindings := readObjects[admissionregistrationv1.ValidatingAdmissionPolicyBinding](t, policyKind+"Binding")
	isEnforced := slices.ContainsFunc(bindings, func(b admissionregistrationv1.ValidatingAdmissionPolicyBinding) bool {
		return b.Spec.PolicyName == name && slices.Equal(b.Spec.ValidationActions, denyActions)
	})
	if !isEnforced {
		t.Fatalf("%s %s is not bound with the Deny action", policyKind, name)
	}

	for _, policy := range readObjects[admissionregistrationv1.ValidatingAdmissionPolicy](t, policyKind) {
		if policy.Name == name {
			return &policy.Spec
		}
	}
	t.Fatalf("%s %s not found", policyKind, name)
	return nil
}

// policyAllows reports whether policy admits a request.
func policyAllows(
	t *testing.T, policy *admissionregistrationv1.ValidatingAdmissionPolicySpec, input admissionInput,
) bool {
	t.Helper()
	if !matchesAll(t, policy.MatchConditions, input) {
		return true
	}
	for _, validation := range policy.Validations {
		if !evaluateCEL(t, validation.Expression, input) {
			return false
		}
	}
	return true
}

// RBAC lets the controller delete every Revision in the cluster. The policy narrows that.
func TestRevisionsPolicy(t *testing.T) {
	revisionMetadata := func(generation int) string {
		return fmt.Sprintf(`metadata: {name: a-00001, labels: {
			serving.knative.dev/configurationGeneration: '%d', serving.knative.dev/routingState: active}}`, generation)
	}
	revision := func(generation int, readyStatus string) string {
		const statusFormat = "status: {conditions: [{type: Active, status: 'True'}, {type: Ready, status: %q}]}"
		return revisionMetadata(generation) + "\n" + fmt.Sprintf(statusFormat, readyStatus)
	}

	tests := map[string]struct {
		username    string // Defaults to controllerUser.
		namespace   string // Defaults to includedNamespace.
		revision    string
		wantAllowed bool
	}{
		"first Revision, not ready":      {revision: revision(1, "Unknown"), wantAllowed: true},
		"first Revision, without status": {revision: revisionMetadata(1), wantAllowed: true},
		"first Revision, ready":          {revision: revision(1, "True")},
		"second Revision, not ready":     {revision: revision(2, "Unknown")},
		"Revision without labels":        {revision: "metadata: {name: a-00001}"},
		"namespace has not opted in":     {namespace: unlabeledNamespace, revision: revision(1, "Unknown")},
		"other user":                     {username: otherUser, revision: revision(2, "True"), wantAllowed: true},
	}

	policy := readEnforcedPolicy(t, "sidenote-controller-revisions")
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			input := admissionInput{
				request:   requestFrom(cmp.Or(test.username, controllerUser)),
				namespace: cmp.Or(test.namespace, includedNamespace),
				oldObject: test.revision,
			}
			if got := policyAllows(t, policy, input); got != test.wantAllowed {
				t.Errorf("got allowed %t, want %t", got, test.wantAllowed)
			}
		})
	}
}

// RBAC lets the controller make any change to any Knative Service. The policy narrows that to the template, which the
// webhook checks.
func TestServicesPolicy(t *testing.T) {
	const (
		baseService = `
metadata:
  name: a
  labels: {logged: "yes"}
  annotations: {team: a, serving.knative.dev/lastModifier: other-user}
spec:
  template: {spec: {}}
  traffic: [{latestRevision: true, percent: 100}]`

		rolloutPatch = `
metadata:
  annotations: {bindings.sidenote.dev/attempts: 1 abc, serving.knative.dev/lastModifier: "` + controllerUser + `"}
spec:
  template: {spec: {containers: [{name: sidenote-agent}]}}`
	)
	tests := map[string]struct {
		username    string // Defaults to controllerUser.
		namespace   string // Defaults to includedNamespace.
		oldService  string // Defaults to baseService.
		patch       string
		wantAllowed bool
	}{
		"rollout": {patch: rolloutPatch, wantAllowed: true},
		"first annotation": {
			oldService:  "{metadata: {name: a}, spec: {}}",
			patch:       "metadata: {annotations: {bindings.sidenote.dev/attempts: 1 abc}}",
			wantAllowed: true,
		},
		"other user": {
			username:    otherUser,
			namespace:   unlabeledNamespace,
			patch:       "metadata: {annotations: null}",
			wantAllowed: true,
		},
		"namespace has not opted in": {namespace: unlabeledNamespace, patch: rolloutPatch},
		"namespace has opted out":    {namespace: excludedNamespace, patch: rolloutPatch},
		"owned by a Sidenote InferenceService": {
			oldService: mergePatch(t, baseService, ownedService("a", sidenoteOwner)),
			patch:      "{}",
		},
		"owned by KServe": {
			oldService: mergePatch(t, baseService, ownedService("a", kserveOwner)),
			patch:      rolloutPatch,
		},
		"only garbage collected with KServe's object": {
			oldService:  mergePatch(t, baseService, ownedService("a", "{apiVersion: serving.kserve.io/v1beta1, kind: A}")),
			patch:       rolloutPatch,
			wantAllowed: true,
		},
		"being deleted": {
			oldService: mergePatch(t, baseService, "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}"),
			patch:      "{}",
		},
		"change a label":         {patch: "metadata: {labels: {logged: 'no'}}"},
		"remove labels":          {patch: "metadata: {labels: null}"},
		"add an owner reference": {patch: "metadata: {ownerReferences: [{apiVersion: v1, kind: ConfigMap}]}"},
		"change an annotation":   {patch: "metadata: {annotations: {team: b}}"},
		"add an annotation":      {patch: "metadata: {annotations: {extra: '1'}}"},
		"remove annotations":     {patch: "metadata: {annotations: null}"},
		"change traffic":         {patch: "spec: {traffic: [{revisionName: a-00001, percent: 100}]}"},
		"remove traffic":         {patch: "spec: {traffic: null}"},
	}

	policy := readEnforcedPolicy(t, "sidenote-controller-services")
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			oldService := cmp.Or(test.oldService, baseService)
			input := admissionInput{
				request:   requestFrom(cmp.Or(test.username, controllerUser)),
				namespace: cmp.Or(test.namespace, includedNamespace),
				oldObject: oldService,
				object:    mergePatch(t, oldService, test.patch),
			}
			if got := policyAllows(t, policy, input); got != test.wantAllowed {
				t.Errorf("got allowed %t, want %t", got, test.wantAllowed)
			}
		})
	}
}

// RBAC lets the InferenceService controller create, update and delete every Knative Service in the cluster. The policy
// narrows that to the ones that its InferenceServices control.
func TestInferenceServiceControllerPolicy(t *testing.T) {
	const (
		inferenceServiceControllerUser = "system:serviceaccount:sidenote-system:inferenceservice-controller"
		unownedService                 = "metadata: {name: a}"
	)
	predictor := ownedService("a-predictor-default", sidenoteOwner)
	transformer := ownedService("a-transformer-default", sidenoteOwner)
	explainer := ownedService("a-explainer-default", sidenoteOwner)

	// A create has no oldObject, and a delete has no object.
	tests := map[string]struct {
		username    string // Defaults to inferenceServiceControllerUser.
		oldObject   string
		object      string
		wantAllowed bool
	}{
		"create predictor":       {object: predictor, wantAllowed: true},
		"create unowned service": {object: unownedService},

		"update predictor":       {oldObject: predictor, object: predictor, wantAllowed: true},
		"update KServe service":  {oldObject: ownedService("a", kserveOwner), object: ownedService("a", kserveOwner)},
		"adopt unowned service":  {oldObject: unownedService, object: ownedService("a", sidenoteOwner)},
		"remove owner reference": {oldObject: ownedService("a", sidenoteOwner), object: unownedService},

		"delete transformer":         {oldObject: transformer, wantAllowed: true},
		"delete explainer":           {oldObject: explainer, wantAllowed: true},
		"delete predictor":           {oldObject: predictor},
		"delete other owned service": {oldObject: ownedService("a", sidenoteOwner)},
		"delete unowned transformer": {oldObject: "metadata: {name: a-transformer-default}"},
		"delete KServe transformer":  {oldObject: ownedService("a-transformer-default", kserveOwner)},
		"delete transformer that is owned but not controlled": {
			oldObject: ownedService("a-transformer-default", "{"+sidenoteOwnerKind+"}"),
		},

		"delete by other user": {username: otherUser, oldObject: unownedService, wantAllowed: true},
		"update by other user": {
			username:    otherUser,
			oldObject:   unownedService,
			object:      unownedService,
			wantAllowed: true,
		},
	}

	policy := readEnforcedPolicy(t, "sidenote-inferenceservice-controller")
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			input := admissionInput{
				request:   requestFrom(cmp.Or(test.username, inferenceServiceControllerUser)),
				oldObject: test.oldObject,
				object:    test.object,
			}
			if got := policyAllows(t, policy, input); got != test.wantAllowed {
				t.Errorf("got allowed %t, want %t", got, test.wantAllowed)
			}
		})
	}
}
