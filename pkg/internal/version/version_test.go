/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package version

import (
	"runtime/debug"
	"testing"
)

func TestModuleVersion(t *testing.T) {
	const installed = "v0.0.0-20270104120000-07a63289abcd"
	for module, want := range map[string]string{installed: installed, "(devel)": "devel", "": "devel"} {
		if got := moduleVersion(&debug.BuildInfo{Main: debug.Module{Version: module}}); got != want {
			t.Errorf("the module version %q: got %q, want %q", module, got, want)
		}
	}
	if got := OrModule("v0.1.0"); got != "v0.1.0" {
		t.Errorf("got %q, want the release's version", got)
	}
}
