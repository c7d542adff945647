/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"testing"

	"sigs.k8s.io/yaml"
)

// koReference captures the path of a ko:// image within this repository.
var koReference = regexp.MustCompile(`ko://github\.com/sidenote-dev/sidenote/([\w/-]+)`)

// ko v0.19.1 builds an image that is missing from .ko.yaml in the directory of an arbitrary other entry
// (pkg/build/gobuilds.go), so "ko apply" would fail whenever it picks the table server's module.
func TestKoConfigListsEveryImage(t *testing.T) {
	content, err := os.ReadFile("../.ko.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var koConfig struct {
		Builds []struct{ Dir, Main string }
	}
	if err := yaml.Unmarshal(content, &koConfig); err != nil {
		t.Fatal(err)
	}
	listed := make(map[string]bool)
	for _, build := range koConfig.Builds {
		listed[path.Join(build.Dir, build.Main)] = true
	}

	references := 0
	for _, pattern := range []string{"*.yaml", "*/*.yaml", "../samples/*/*.yaml"} {
		filenames, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, filename := range filenames {
			manifest, err := os.ReadFile(filename)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range koReference.FindAllStringSubmatch(string(manifest), -1) {
				references++
				if !listed[match[1]] {
					t.Errorf("%s refers to %s, which is missing from the builds in .ko.yaml", filename, match[1])
				}
			}
		}
	}
	if references == 0 {
		t.Error("got no ko:// references, want at least one")
	}
}
