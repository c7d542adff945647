/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// terraformFieldManager is the default field manager of the resource kubernetes_manifest, in OpenTofu too.
const terraformFieldManager = "Terraform"

// errTerraformOwnsContainers explains why no container is injected into a Knative Service that Terraform manages. The
// resource kubernetes_manifest (Kubernetes provider 3.1.0) fails if it reads back more containers than it applied.
// After a failed creation, each further apply deletes the Service and creates it again. For the same failure with
// another list, see https://github.com/hashicorp/terraform-provider-kubernetes/issues/2281.
//
// The remedy puts all of spec.template into computed_fields, not only its annotations. Terraform accepts a new value in
// a computed field only if the user has changed that field, and Sidenote's annotations change with any part of the
// template.
var errTerraformOwnsContainers = fixable.Errorf("the containers are managed by Terraform, which rejects an extra one").
	WithRemedy("add spec.template to computed_fields, then use Sidenote's queue-proxy image " +
		"with a logger that needs no resources, spool, sink token or pseudonym key")

// CheckFieldManagers returns an error if the agent needs a container that the Knative Service's owner would reject.
// managedFields comes from the Knative Service. The error is meant for the user and includes the remedy.
func CheckFieldManagers(managedFields []metav1.ManagedFieldsEntry, agent *Agent) error {
	if !agent.FitsQueueProxy() && slices.ContainsFunc(managedFields, TerraformOwnsContainers) {
		return errTerraformOwnsContainers
	}
	return nil
}

// TerraformOwnsContainers reports whether an entry of a Knative Service's managedFields gives the containers of its
// template to Terraform. Resources such as kubernetes_labels use the same field manager for other fields.
func TerraformOwnsContainers(entry metav1.ManagedFieldsEntry) bool {
	if entry.Manager != terraformFieldManager || entry.FieldsV1 == nil {
		return false
	}
	var fields map[string]any
	_ = json.Unmarshal(entry.FieldsV1.Raw, &fields) // The API server has validated the field set.
	_, found, _ := unstructured.NestedFieldNoCopy(fields, "f:spec", "f:template", "f:spec", "f:containers")
	return found
}
