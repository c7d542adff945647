/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
)

func TestDevExitStatus(t *testing.T) {
	subscriber := httptest.NewServer(http.NotFoundHandler())
	defer subscriber.Close()
	trigger := filepath.Join(t.TempDir(), "trigger.yaml")
	manifest := `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: my-model}
spec: {predictor: {logger: {}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: audit}
spec: {broker: default, subscriber: {uri: "` + subscriber.URL + `"}}`
	if err := os.WriteFile(trigger, []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}

	for arg, want := range map[string]int{
		"--full":                exitstatus.OK,
		"--filename=" + trigger: exitstatus.Finding,
		"--output=yaml":         exitstatus.Failure,
		"--unknown":             exitstatus.Failure,
	} {
		cmd := NewCommand("test", io.Discard, io.Discard)
		cmd.SetArgs([]string{"dev", "--once", arg})
		if err := cmd.ExecuteContext(t.Context()); exitstatus.Of(err) != want {
			t.Errorf("%s: got status %d for error %v, want %d", arg, exitstatus.Of(err), err, want)
		}
	}
}
