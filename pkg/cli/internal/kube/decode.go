/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DecodeWithPaths decodes JSON, and returns an error that InvalidField can read.
func DecodeWithPaths(data []byte, into any) error {
	return jsonv2.Unmarshal(data, into, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
}

// InvalidField returns the path of the field that an error of decoding is about.
func InvalidField(err error) string {
	if semantic, isSemantic := errors.AsType[*jsonv2.SemanticError](err); isSemantic {
		return strings.Join(slices.Collect(semantic.JSONPointer.Tokens()), ".")
	}
	return "a field"
}

// ObjectKey returns NAMESPACE/NAME, or NAME for a cluster-scoped object.
func ObjectKey(object metav1.Object) string {
	return strings.TrimPrefix(object.GetNamespace()+"/"+object.GetName(), "/")
}
