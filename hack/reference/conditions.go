/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"strconv"
	"strings"
)

func renderConditions(out *bytes.Buffer) error {
	out.WriteString("# Status conditions\n\n" +
		"The message of a condition that is not `True` gives the cause and the remedy. " +
		"Its wording may change, so programs should read the `problems` in the status of " +
		"[a binding](loggerbinding.md) or [a logger](fields.md).\n\n" +
		"An InferenceService's `Ready` depends only on `PredictorReady`, `TransformerReady` and `ExplainerReady`, " +
		"because serving never depends on logging. " +
		"A binding's `Ready` depends on `SinkResolved` and `SubjectsBound`.\n\n")

	rows := markdownTable{{"Condition", "True if"}}
	for _, directory := range []string{"pkg/apis/serving/v1beta1", "pkg/apis/bindings/v1beta1"} {
		conditions, err := conditionRows(directory)
		if err != nil {
			return fmt.Errorf("read the conditions of %s: %w", directory, err)
		}
		rows = append(rows, conditions...)
	}
	rows.writeTo(out)
	return nil
}

// conditionRows returns one row for each constant of type apis.ConditionType in a package.
// Each constant needs a doc comment of the form "Name: description".
func conditionRows(directory string) (markdownTable, error) {
	specs, err := parseSpecs[*ast.ValueSpec](directory)
	if err != nil {
		return nil, err
	}

	var rows markdownTable
	for _, spec := range specs {
		if spec.Type == nil || types.ExprString(spec.Type) != "apis.ConditionType" {
			continue
		}
		name := spec.Names[0].Name
		conditionType, err := strconv.Unquote(types.ExprString(spec.Values[0]))
		if err != nil {
			return nil, fmt.Errorf("%s must be a string literal: %w", name, err)
		}
		description, ok := strings.CutPrefix(commentText(spec.Doc), name+": ")
		if !ok {
			return nil, fmt.Errorf("the doc comment of %s must start with %q", name, name+": ")
		}
		rows = append(rows, []string{code(conditionType), description})
	}
	if len(rows) == 0 {
		return nil, errors.New("no constants of type apis.ConditionType")
	}
	return rows, nil
}
