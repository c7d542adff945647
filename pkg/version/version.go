/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package version says which version of Sidenote a binary is.
package version

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strings"
)

// development is the version of a build that is no release. It names the newest release of CHANGELOG.md.
const development = "v0.7.0-dev"

// commit is set with -ldflags by make quickstart, which builds without Go's own record of the repository.
var commit string

// Of returns the version that a release build has set. Any other build has an empty one, and gets the tag of its module
// or else the version in development, with the commit where that is known.
func Of(release string) string {
	if release != "" {
		return release
	}
	info, _ := debug.ReadBuildInfo()
	return describe(cmp.Or(info, &debug.BuildInfo{}), commit)
}

func describe(info *debug.BuildInfo, commit string) string {
	// go install records an untagged commit as a pseudo-version, such as v0.0.0-20270104120000-07a63289abcd.
	if match := regexp.MustCompile(`\d{14}-([0-9a-f]{12})`).FindStringSubmatch(info.Main.Version); match != nil {
		commit = match[1]
	} else if strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			commit = setting.Value
		}
	}
	if commit == "" {
		return development
	}
	return development + "+" + commit[:min(len(commit), 8)]
}
