/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
)

func TestKubectlCommandQuotesValues(t *testing.T) {
	got := kubectlCommand(&kube.Flags{Context: "ada's $HOME"})
	if want := `kubectl --context 'ada'\''s $HOME' `; got != want {
		t.Errorf("got the command %q, want %q", got, want)
	}
}
