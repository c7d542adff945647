/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// fill gives a value, and everything in it, a content that is not a default.
func fill(value reflect.Value) {
	switch {
	case !value.CanSet():
	case value.Kind() == reflect.String:
		value.SetString("x")
	case value.Kind() == reflect.Bool:
		value.SetBool(true)
	case value.CanInt(), value.CanFloat():
		value.Set(reflect.ValueOf(1).Convert(value.Type()))
	case value.Kind() == reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		fill(value.Elem())
	case value.Kind() == reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		fill(value.Index(0))
	case value.Kind() == reflect.Map:
		key, element := reflect.New(value.Type().Key()).Elem(), reflect.New(value.Type().Elem()).Elem()
		fill(key)
		fill(element)
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(key, element)
	case value.Kind() == reflect.Struct:
		for _, field := range value.Fields() {
			fill(field)
		}
	}
}

// visitFields sets one field of a struct at a time, down to those that are no structs.
func visitFields(value reflect.Value, prefix string, visit func(path string)) {
	for field, child := range value.Fields() {
		if child.Kind() == reflect.Struct {
			visitFields(child, prefix+field.Name+".", visit)
			continue
		}
		fill(child)
		visit(prefix + field.Name + ".")
		child.SetZero()
	}
}

func TestEveryFieldIsComparedOrExcluded(t *testing.T) {
	var settings agentconfig.Settings
	var logger v1beta1.LoggerSpec
	check := func(path string, excluded ...string) {
		before := resolved{settings: new(agentconfig.Settings), unrestricted: Model{Logger: new(v1beta1.LoggerSpec)}}
		after := resolved{
			settings: &settings, unrestricted: Model{Logger: &logger}, restrictions: NewRestrictions("x", settings.Restrictions()),
		}
		change := compare(before, after).withAttributes(nil, sentAttributes(&settings, false))
		isExcluded := slices.ContainsFunc(excluded, func(prefix string) bool { return strings.HasPrefix(path, prefix+".") })
		if isCompared := len(change.Starts)+len(change.Changes) > 0; isCompared == isExcluded {
			t.Errorf("%s must be either compared, or excluded in this test: got %+v", path, change)
		}
	}
	// The sinks are compared by their names in the logger, because a proposed binding has no addresses yet.
	visitFields(reflect.ValueOf(&settings).Elem(), "", func(path string) {
		check(path, "TemplateID", "Older", "Listing", "Sink", "Delivery.DeadLetterSink")
	})
	// These fields of the logger are compared as settings or as sinks.
	visitFields(reflect.ValueOf(&logger).Elem(), "", func(path string) { check(path, "EventSpec", "Sink", "URL", "Delivery") })
}
