/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package preview

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apimachinery/pkg/util/yaml"
	"knative.dev/pkg/apis"
	kjson "sigs.k8s.io/json"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

var documentSeparator = regexp.MustCompile(`(?m)^---`)

// FileBinding is a binding in a manifest.
type FileBinding struct {
	selection.Binding
	object             apis.Validatable
	hasNamespaceInFile bool
}

// ReadBindings returns the bindings among the manifests in a file, of which there must be one. namespace is the default
// for a LoggerBinding. As with kubectl apply, a later binding replaces an earlier one of its name.
func ReadBindings(file io.Reader, namespace string) (found []FileBinding, _ error) {
	seen, namespaces := map[types.NamespacedName]bool{}, map[string]bool{}
	add := func(object *unstructured.Unstructured) error {
		if object.GetAPIVersion() == "v1" && object.GetKind() == "Namespace" {
			namespaces[object.GetName()] = true
		}
		kind, group := object.GetKind(), bindingsv1beta1.SchemeGroupVersion.Group
		if !strings.HasSuffix(kind, "LoggerBinding") && object.GroupVersionKind().Group != group {
			return nil
		}
		b, err := decodeBinding(object, namespace)
		if err != nil {
			return fmt.Errorf("%s %s: %w", kind, object.GetName(), err)
		}
		name := types.NamespacedName{Namespace: b.Namespace, Name: b.Name}
		if seen[name] {
			found = slices.DeleteFunc(found, func(other FileBinding) bool { return b.Is(other.Binding) })
		}
		found, seen[name] = append(found, b), true
		return nil
	}

	text, err := io.ReadAll(transform.NewReader(file, unicode.BOMOverride(transform.Nop)))
	if err != nil {
		return nil, err
	}
	// YAML would keep only the last of two objects that lack a separator.
	for _, document := range documentSeparator.Split(string(text), -1) {
		if strings.Count("\n"+document, "\nkind:") > 1 {
			return nil, errors.New("kind occurs twice in one document: separate the objects with ---")
		}
	}
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096)
	for {
		var object unstructured.Unstructured
		err := decoder.Decode(&object.Object)
		switch {
		case errors.Is(err, io.EOF) && len(found) == 0:
			return nil, errors.New("must have a LoggerBinding or a ClusterLoggerBinding")
		case errors.Is(err, io.EOF):
			for i := range found {
				found[i].hasNamespaceInFile = namespaces[found[i].Namespace]
			}
			return found, nil
		case err == nil && len(object.Object) > 0:
			err = visitObjects(&object, add)
		}
		if err != nil {
			return nil, err
		}
	}
}

// visitObjects visits an object, or those in a list at any depth, as kubectl does.
func visitObjects(object *unstructured.Unstructured, visit func(*unstructured.Unstructured) error) error {
	kind := object.GetKind()
	switch {
	case kind == "" || object.GetAPIVersion() == "":
		return fmt.Errorf("the object %q must have apiVersion and kind", object.GetName())
	case strings.HasSuffix(kind, "List") && object.Object["items"] == nil:
		return nil
	case object.Object["items"] == nil:
		return visit(object)
	case !object.IsList():
		return fmt.Errorf("items of a %s must be a list", kind)
	}
	return object.EachListItem(func(element runtime.Object) error {
		item := element.(*unstructured.Unstructured)
		if item.GetKind() == "" && item.GetAPIVersion() == "" {
			item.SetGroupVersionKind(object.GroupVersionKind().GroupVersion().WithKind(strings.TrimSuffix(kind, "List")))
		}
		return visitObjects(item, visit)
	})
}

// dropNulls removes the fields without a value, as the API server does. That rejects a null in a list.
func dropNulls(value any, path *field.Path) (errs field.ErrorList) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, child any) bool { return child == nil })
		for _, key := range slices.Sorted(maps.Keys(value)) {
			errs = append(errs, dropNulls(value[key], path.Child(key))...)
		}
	case []any:
		for i, item := range value {
			errs = append(errs, dropNulls(item, path.Index(i))...)
		}
	case nil:
		errs = append(errs, field.Required(path, "give the item a value, or remove it"))
	}
	return errs
}

// decodeBinding refuses what the CRDs' schemas would refuse.
func decodeBinding(object *unstructured.Unstructured, namespace string) (b FileBinding, err error) {
	delete(object.Object, "status") // That of an exported binding may have the address of another sink.
	errs := dropNulls(object.Object, nil)
	switch version := bindingsv1beta1.SchemeGroupVersion; object.GroupVersionKind() {
	case version.WithKind("ClusterLoggerBinding"):
		object.SetNamespace("") // Kustomize sets one on any kind that it does not know.
		typed := new(bindingsv1beta1.ClusterLoggerBinding)
		err = decodeStrict(object, typed)
		b = FileBinding{Binding: selection.FromClusterBinding(typed), object: typed}
	case version.WithKind("LoggerBinding"):
		typed := new(bindingsv1beta1.LoggerBinding)
		err = decodeStrict(object, typed)
		typed.Namespace = cmp.Or(typed.Namespace, namespace)
		b = FileBinding{Binding: selection.FromLoggerBinding(typed), object: typed}
		subject := typed.Spec.Subject // The CRD has these rules in CEL.
		if subject.APIVersion != "serving.knative.dev/v1" || subject.Kind != "Service" {
			errs = append(errs, field.Required(subjectPath, "set apiVersion to serving.knative.dev/v1 and kind to Service"))
		}
		if (subject.Name == "") == (subject.Selector == nil) {
			errs = append(errs, field.Required(subjectPath, "set either name or selector"))
		}
	default:
		return b, fmt.Errorf("must be a LoggerBinding or a ClusterLoggerBinding with apiVersion: %s", version)
	}
	switch {
	case err != nil:
		return b, err
	case b.Name == "" || b.Spec.Logger == nil:
		return b, errors.New("must have metadata.name and spec.logger")
	}
	errs = append(errs, validation.ValidateObjectMetaAccessor(
		b, !b.IsClusterScoped(), validation.NameIsDNSSubdomain, field.NewPath("metadata"))...)
	if len(errs) > 0 {
		return b, errs.ToAggregate()
	}
	return b, validateSchema(object)
}

var subjectPath = field.NewPath("spec", "subject")

// decodeStrict returns an error that names each unknown field, or the first field of another type.
func decodeStrict(object *unstructured.Unstructured, into any) error {
	data, _ := object.MarshalJSON() // It was decoded from JSON.
	unknownFields, err := kjson.UnmarshalStrict(data, into)
	if err != nil {
		return fmt.Errorf("%s has the wrong type or format: see kubectl explain, and put quotes around a string "+
			"such as \"5\" or \"true\"", kube.InvalidField(kube.DecodeWithPaths(data, into)))
	}
	return errors.Join(unknownFields...)
}
