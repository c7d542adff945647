/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// The tests in this file notice what was declared and then forgotten. They cannot tell whether a use is correct.

// readSource returns the code below directories of pkg, without tests and comments.
func readSource(t *testing.T, dirs ...string) string {
	t.Helper()
	var source strings.Builder
	pkg := os.DirFS("..")
	for _, dir := range dirs {
		err := fs.WalkDir(pkg, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			content, err := fs.ReadFile(pkg, name)
			source.Write(content)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return regexp.MustCompile(`//.*`).ReplaceAllString(source.String(), "")
}

func TestSidecarReadsEverySetting(t *testing.T) {
	// Package agentconfig interprets these for the sidecar.
	isInterpreted := map[string]bool{"TemplateID": true, "Listing": true, "Older": true}
	source := readSource(t, "agent")
	for field := range reflect.TypeFor[agentconfig.Settings]().Fields() {
		if !isInterpreted[field.Name] && !regexp.MustCompile(`\.`+field.Name+`\b`).MatchString(source) {
			t.Errorf("the sidecar never reads Settings.%s", field.Name)
		}
	}
}

func TestSidecarSendsEveryAttribute(t *testing.T) {
	contract := readSource(t, "cloudevent")
	source := readSource(t, "agent", "payload", "settings/metadata")
	for name := range cloudevent.Attributes() {
		if name == cloudevent.DataContentType {
			continue // The CloudEvents SDK names it.
		}
		constant := regexp.MustCompile(`(\w+) += "` + name + `"`).FindStringSubmatch(contract)
		if constant == nil || !regexp.MustCompile(`cloudevent\.`+constant[1]+`\b`).MatchString(source) {
			t.Errorf("the sidecar never sets the attribute %s", name)
		}
	}
}
