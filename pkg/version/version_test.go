/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package version

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestDescribe(t *testing.T) {
	for _, test := range []struct{ module, revision, commit, want string }{
		{want: development},
		{module: "(devel)", want: development},
		{module: "(devel)", commit: "07a63289502a", want: development + "+07a63289"},
		{module: "(devel)", revision: "07a63289502a210d", want: development + "+07a63289"},
		{module: "v0.0.0-20270104120000-07a63289502a", want: development + "+07a63289"},
		{module: "v0.6.1-0.20270104120000-07a63289502a+dirty", want: development + "+07a63289"},
		{module: "v0.6.0", revision: "07a63289502a210d", want: "v0.6.0"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: test.module}}
		if test.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: test.revision}}
		}
		if got := describe(info, test.commit); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	if got := Of("v0.6.0"); got != "v0.6.0" {
		t.Errorf("got %q, want the release's version", got)
	}
}

func TestChangelogHasTheVersionInDevelopment(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(changelog), "\n## ")
	if newest, _, _ := strings.Cut(rest, "\n"); development != "v"+newest+".0-dev" {
		t.Errorf("the changelog's newest release is %q, and builds call themselves %s", newest, development)
	}
}
