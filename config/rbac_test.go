/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
)

const systemNamespace = "sidenote-system"

// boundRole is a Role or ClusterRole that is granted to one of Sidenote's service accounts.
type boundRole struct {
	name string
	// namespace is the namespace of the RoleBinding. It is empty for a ClusterRoleBinding.
	namespace string
	rules     []rbacv1.PolicyRule
}

// readBoundRoles returns the role of each RoleBinding and ClusterRoleBinding. It checks that the role exists and is
// granted only to Sidenote's service accounts.
func readBoundRoles(t *testing.T) []boundRole {
	t.Helper()
	type roleKey struct{ kind, namespace, name string }
	rulesByRole := make(map[roleKey][]rbacv1.PolicyRule)
	for _, role := range readObjects[rbacv1.ClusterRole](t, "ClusterRole") {
		rulesByRole[roleKey{kind: "ClusterRole", name: role.Name}] = role.Rules
	}
	for _, role := range readObjects[rbacv1.Role](t, "Role") {
		rulesByRole[roleKey{kind: "Role", namespace: role.Namespace, name: role.Name}] = role.Rules
	}

	var roles []boundRole
	addBinding := func(namespace string, ref rbacv1.RoleRef, subjects []rbacv1.Subject) {
		key := roleKey{kind: ref.Kind, name: ref.Name}
		if ref.Kind != "ClusterRole" {
			key.namespace = namespace
		}
		rules, ok := rulesByRole[key]
		if !ok {
			t.Errorf("%s %s is bound but not defined", ref.Kind, ref.Name)
		}
		for _, subject := range subjects {
			if !isSidenoteServiceAccount(subject) {
				t.Errorf("%s: got subject %+v, want a Sidenote service account", ref.Name, subject)
			}
		}
		roles = append(roles, boundRole{name: ref.Name, namespace: namespace, rules: rules})
	}
	for _, binding := range readObjects[rbacv1.ClusterRoleBinding](t, "ClusterRoleBinding") {
		addBinding("", binding.RoleRef, binding.Subjects)
	}
	for _, binding := range readObjects[rbacv1.RoleBinding](t, "RoleBinding") {
		addBinding(binding.Namespace, binding.RoleRef, binding.Subjects)
	}
	return roles
}

func isSidenoteServiceAccount(subject rbacv1.Subject) bool {
	names := []string{"controller", "inferenceservice-controller", "webhook"}
	return subject.Kind == "ServiceAccount" &&
		subject.Namespace == systemNamespace &&
		slices.Contains(names, subject.Name)
}

func TestRolesHaveLeastPrivilege(t *testing.T) {
	roles := readBoundRoles(t)
	if len(roles) < 5 {
		t.Fatalf("got %d bound roles, want at least 5", len(roles))
	}

	for _, role := range roles {
		for _, rule := range role.rules {
			assertLeastPrivilege(t, role, rule)
		}
	}
}

func assertLeastPrivilege(t *testing.T, role boundRole, rule rbacv1.PolicyRule) {
	t.Helper()
	writeVerbs := []string{"create", "update", "patch", "delete", "deletecollection"}
	forbiddenResources := []string{
		"pods", "pods/exec", "nodes", "roles", "clusterroles", "rolebindings", "clusterrolebindings",
	}

	if slices.Contains(slices.Concat(rule.Verbs, rule.Resources, rule.APIGroups), "*") {
		t.Errorf("%s must not use wildcards: %+v", role.name, rule)
	}

	isOwnSecret := role.namespace == systemNamespace && len(rule.ResourceNames) == 1 &&
		slices.Contains([]string{"webhook-certs", "settings-root"}, rule.ResourceNames[0])
	if slices.Contains(rule.Resources, "secrets") && !isOwnSecret {
		t.Errorf("%s must not access Secrets other than the webhook's certificate and the root key: %+v",
			role.name, rule)
	}

	canWrite := slices.ContainsFunc(rule.Verbs, func(verb string) bool { return slices.Contains(writeVerbs, verb) })
	for _, resource := range rule.Resources {
		isSensitive := resource == "secrets" ||
			resource == "customresourcedefinitions" ||
			strings.HasPrefix(resource, "namespaces") ||
			strings.HasSuffix(resource, "webhookconfigurations")
		if canWrite && isSensitive && len(rule.ResourceNames) == 0 {
			t.Errorf("%s must restrict writes to %s with resourceNames", role.name, resource)
		}
		if slices.Contains(forbiddenResources, resource) {
			t.Errorf("%s must not access %s", role.name, resource)
		}
	}
}

func TestClusterRolesAreAggregated(t *testing.T) {
	roles := readObjects[rbacv1.ClusterRole](t, "ClusterRole")
	aggregationLabels := []string{
		"rbac.authorization.k8s.io/aggregate-to-admin",
		"rbac.authorization.k8s.io/aggregate-to-edit",
		"rbac.authorization.k8s.io/aggregate-to-view",
		"duck.knative.dev/addressable",
		"duck.knative.dev/source",
	}
	for _, label := range aggregationLabels {
		if !slices.ContainsFunc(roles, func(role rbacv1.ClusterRole) bool { return role.Labels[label] == "true" }) {
			t.Errorf("no ClusterRole has the label %s=true", label)
		}
	}
}

func TestAddressableRolesAreReadOnly(t *testing.T) {
	want := []string{"get", "list", "watch"}
	rules := 0
	for _, role := range readObjects[rbacv1.ClusterRole](t, "ClusterRole") {
		if role.Labels["duck.knative.dev/addressable"] != "true" {
			continue
		}
		for _, rule := range role.Rules {
			rules++
			if !slices.Equal(rule.Verbs, want) {
				t.Errorf("%s: got verbs %v, want %v", role.Name, rule.Verbs, want)
			}
		}
	}
	if rules == 0 {
		t.Error("got no rule of an addressable role, want at least one")
	}
}

func TestUserRolesCoverNamespacedKinds(t *testing.T) {
	roles := 0
	for _, role := range readObjects[rbacv1.ClusterRole](t, "ClusterRole") {
		if !strings.HasPrefix(role.Name, "sidenote-namespaced-") {
			continue
		}
		roles++

		var resources []string
		for _, rule := range role.Rules {
			resources = append(resources, rule.Resources...)
		}
		for _, want := range []string{"inferenceservices", "loggerbindings"} {
			if !slices.Contains(resources, want) {
				t.Errorf("%s: got resources %v, want them to include %s", role.Name, resources, want)
			}
		}
	}
	if roles != 3 {
		t.Errorf("got %d roles, want 3: admin, edit and view", roles)
	}
}
