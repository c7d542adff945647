/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"encoding"
	"io"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/list"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/compare"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
)

func TestShorthandOAlwaysMeansOutput(t *testing.T) {
	commands := 0
	for _, command := range NewCommand("devel", io.Discard, io.Discard).Commands() {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			if (flag.Name == "output") != (flag.Shorthand == "o") {
				t.Errorf("%s: --%s has the shorthand %q", command.Name(), flag.Name, flag.Shorthand)
			}
			if flag.Name == "output" {
				commands++
			}
		})
	}
	if commands < 9 {
		t.Errorf("got %d commands with --output, want at least 9", commands)
	}
}

// A key is its field's name in snake case. As in the columns, a boolean omits the prefix Is.
func TestJSONKeysAreTheFieldNamesInSnakeCase(t *testing.T) {
	wordStart := regexp.MustCompile(`([a-z0-9])([A-Z])`)
	keys := 0
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		// SourceRules quotes a logger, so it has the keys of a manifest.
		if typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || typ == reflect.TypeFor[list.SourceRules]() {
			return
		}
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			visit(typ.Elem())
		case reflect.Struct:
			for field := range typ.Fields() {
				got, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if !field.IsExported() || got == "-" {
					continue
				}
				visit(field.Type)
				if field.Anonymous {
					continue
				}
				keys++
				want := strings.TrimPrefix(strings.ToLower(wordStart.ReplaceAllString(field.Name, "${1}_$2")), "is_")
				if got != want {
					t.Errorf("%s.%s has the key %q, want %q", typ, field.Name, got, want)
				}
			}
		}
	}
	for _, output := range []any{check.Report{}, list.Inventory{}, compare.Pair{}, drift.Result{}, replay.Report{}} {
		visit(reflect.TypeOf(output))
	}
	if keys < 80 {
		t.Errorf("got %d keys, want at least 80", keys)
	}
}

func TestHelpShowsSwitchesWithoutValues(t *testing.T) {
	for _, command := range NewCommand("devel", io.Discard, io.Discard).Commands() {
		var help strings.Builder
		root := NewCommand("devel", &help, io.Discard)
		root.SetArgs([]string{command.Name(), "--help"})
		if err := root.Execute(); err != nil {
			t.Fatal(err)
		}
		if got := help.String(); !strings.Contains(got, "-h, --help  ") || strings.Contains(got, "true|false]") {
			t.Errorf("%s: got the help\n%s\nwant switches without [=true|false]", command.Name(), got)
		}
	}
}
