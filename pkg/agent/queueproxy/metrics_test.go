/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"reflect"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// queue-proxy has only the status of package capture. A metric of any other field would be a constant zero, which looks
// like health.
func TestNoMetricIsAConstantZero(t *testing.T) {
	var status admin.Status
	for _, name := range fieldsThatCaptureSets(t) {
		fill(reflect.ValueOf(&status).Elem().FieldByName(name))
	}

	for _, m := range admin.Metrics {
		if m.Type == admin.TypeHistogram {
			continue
		}
		hasValue := false
		for _, value := range m.Read(status) {
			hasValue = hasValue || value != 0
		}
		switch {
		case !hasValue && !m.SidecarOnly:
			t.Errorf("queue-proxy would export %s as a constant zero: set SidecarOnly in admin.Metrics", m.Name)
		case hasValue && m.SidecarOnly:
			t.Errorf("queue-proxy has a value for %s, so it need not be SidecarOnly", m.Name)
		}
	}
}

// fieldsThatCaptureSets returns the keys of the literal that Capture.Status returns. It reads the source, because no
// single scenario makes every counter rise.
func fieldsThatCaptureSets(t *testing.T) []string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../capture/status.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	source := func(expression ast.Expr) string {
		var text strings.Builder
		_ = format.Node(&text, token.NewFileSet(), expression) // A literal without a type has no text.
		return text.String()
	}
	var names []string
	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.CompositeLit); ok && source(literal.Type) == "admin.Status" {
			for _, element := range literal.Elts {
				names = append(names, source(element.(*ast.KeyValueExpr).Key))
			}
		}
	}
	if len(names) == 0 {
		t.Fatal("status.go has no literal of admin.Status")
	}
	return names
}

// fill sets every number and string within value to 1, and gives every map one entry.
func fill(value reflect.Value) {
	switch {
	case !value.CanSet():
	case value.CanInt(), value.CanUint(), value.CanFloat():
		value.Set(reflect.ValueOf(1).Convert(value.Type()))
	case value.Kind() == reflect.String:
		value.SetString("1")
	case value.Kind() == reflect.Struct:
		for i := range value.NumField() {
			fill(value.Field(i))
		}
	case value.Kind() == reflect.Map:
		element := reflect.New(value.Type().Elem()).Elem()
		fill(element)
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(reflect.Zero(value.Type().Key()), element)
	}
}
