/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package preview

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
	"sigs.k8s.io/yaml"

	manifests "github.com/sidenote-dev/sidenote/config"
)

// schemas has the schema of each kind of binding.
var schemas = map[string]func() (*spec.Schema, error){
	"LoggerBinding":        lazySchema(manifests.LoggerBindingCRD),
	"ClusterLoggerBinding": lazySchema(manifests.ClusterLoggerBindingCRD),
}

// lazySchema returns a function that reads the schema of a CRD with one version.
func lazySchema(manifest []byte) func() (*spec.Schema, error) {
	return sync.OnceValues(func() (*spec.Schema, error) {
		var crd struct {
			Spec struct {
				Versions [1]struct {
					Schema struct{ OpenAPIV3Schema *spec.Schema }
				}
			}
		}
		err := yaml.Unmarshal(manifest, &crd)
		return crd.Spec.Versions[0].Schema.OpenAPIV3Schema, err
	})
}

// validateSchema checks a binding against its CRD with the API server's validator, which leaves out the rules in CEL.
func validateSchema(binding *unstructured.Unstructured) error {
	schema, err := schemas[binding.GetKind()]()
	if err != nil {
		return err
	}
	var messages []string
	for _, err := range validate.NewSchemaValidator(schema, nil, "", strfmt.Default).Validate(binding.Object).Errors {
		messages = append(messages, strings.Replace(err.Error(), " in body", "", 1))
	}
	if len(messages) == 0 {
		return nil
	}
	slices.Sort(messages)
	return errors.New(strings.Join(messages, "; "))
}
