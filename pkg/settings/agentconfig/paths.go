/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
)

// PathFilter selects requests by path, with patterns such as "/v1/models/*:predict". A "*" matches any sequence of
// characters, including slashes. A pattern that starts with "!" excludes the matching paths. If there are no include
// patterns, every path that is not excluded is selected.
type PathFilter []string

// Validate returns an error for the first pattern that can never match a path.
func (f PathFilter) Validate() error {
	for i, pattern := range f {
		pattern = strings.TrimPrefix(pattern, "!")
		hasValidPrefix := strings.HasPrefix(pattern, "/") || strings.HasPrefix(pattern, "*")
		if !hasValidPrefix || strings.ContainsAny(pattern, "?#%") {
			return fmt.Errorf("paths: pattern %d: must start with / or * and must not contain ?, # or %%, "+
				"for example /v1/models/*:predict", i+1)
		}
	}
	return nil
}

// Match reports whether the filter selects a percent-decoded path. explicit is true if an include pattern matches the
// path, in which case the request is logged even if the path looks like a health check.
func (f PathFilter) Match(path string) (selected, explicit bool) {
	hasIncludes := false
	for _, pattern := range f {
		pattern, isExclude := strings.CutPrefix(pattern, "!")
		if !isExclude {
			hasIncludes = true
		}
		if !wildcard.Match(pattern, path) {
			continue
		}
		if isExclude {
			return false, false
		}
		explicit = true
	}
	return explicit || !hasIncludes, explicit
}
