/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"
	"knative.dev/pkg/apis"
	kjson "sigs.k8s.io/json"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

var documentSeparator = regexp.MustCompile(`(?m)^---`)

// FileBinding is a binding in a manifest.
type FileBinding struct {
	selection.Binding
	object apis.Validatable
}

// ReadBindings returns the bindings among the manifests in a file, of which there must be one. namespace is the default
// for a LoggerBinding. As with kubectl apply, a later binding replaces an earlier one of its name.
func ReadBindings(file io.Reader, namespace string) (found []FileBinding, _ error) {
	seen := map[types.NamespacedName]bool{}
	add := func(item runtime.Object) error {
		object := item.(*unstructured.Unstructured)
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
			return found, nil
		case err == nil && object.IsList():
			err = object.EachListItem(add)
		case err == nil:
			err = add(&object)
		}
		if err != nil {
			return nil, err
		}
	}
}

// decodeBinding refuses what the CRDs' schemas would refuse, as far as that would mislead a preview.
func decodeBinding(object *unstructured.Unstructured, namespace string) (b FileBinding, err error) {
	delete(object.Object, "status") // That of an exported binding may have the address of another sink.
	decode := func(into any) error {
		data, _ := object.MarshalJSON() // It was decoded from JSON.
		unknownFields, err := kjson.UnmarshalStrict(data, into)
		return errors.Join(append(unknownFields, err)...)
	}
	switch version := bindingsv1beta1.SchemeGroupVersion; object.GroupVersionKind() {
	case version.WithKind("ClusterLoggerBinding"):
		object.SetNamespace("") // Kustomize sets one on any kind that it does not know.
		typed := new(bindingsv1beta1.ClusterLoggerBinding)
		err = decode(typed)
		b = FileBinding{selection.FromClusterBinding(typed), typed}
	case version.WithKind("LoggerBinding"):
		object.SetNamespace(cmp.Or(object.GetNamespace(), namespace))
		typed := new(bindingsv1beta1.LoggerBinding)
		err = decode(typed)
		b = FileBinding{selection.FromLoggerBinding(typed), typed}
	default:
		return b, fmt.Errorf("must be a LoggerBinding or a ClusterLoggerBinding with apiVersion: %s", version)
	}
	effect := cmp.Or(b.Spec.Effect, bindingsv1beta1.EffectLog)
	switch {
	case err == nil && (b.Name == "" || b.Spec.Logger == nil):
		err = errors.New("must have metadata.name and spec.logger")
	case effect != bindingsv1beta1.EffectLog && effect != bindingsv1beta1.EffectAmend:
		err = errors.New("spec.effect must be Log or Amend")
	}
	return b, err
}
