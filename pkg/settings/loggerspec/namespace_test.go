/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func TestModelCannotReplaceOrCrowdOutNamespaceValues(t *testing.T) {
	var spec loggerspec.Spec
	spec.MetadataAnnotations = []string{"a", "b", "c", "d", "example.com/*"}
	spec.Metadata = []loggerspec.MetadataSource{
		{Attribute: "cost", NamespaceAnnotation: "cost"},
		{Attribute: "team", NamespaceLabel: "team"},
		{Attribute: "key", NamespaceAnnotation: "api-key"},
	}
	long := strings.Repeat("x ", 495) + "x"
	object := metadata.Object{
		Annotations: map[string]string{
			"a": long, "b": long, "c": long, "d": long, "example.com/cost": "own", "example.com/team": "own",
		},
		NamespaceAnnotations: map[string]string{"cost": long, "api-key": "secret"},
	}

	settings, _ := loggerspec.Resolve(spec, object, loggerspec.DefaultPolicy())
	for name, want := range map[string]string{"cost": long, "team": "", "key": ""} {
		if got := settings.Metadata[name]; got != want {
			t.Errorf("got %s=%q, want %q", name, got, want)
		}
	}
}
