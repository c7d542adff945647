/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestOnceWithKServesManifest(t *testing.T) {
	sink := agenttest.NewSink(t)
	path := filepath.Join(t.TempDir(), "iris.yaml")
	manifest := `
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, annotations: {team: risk}}
spec:
  predictor: {logger: {url: "` + sink.URL + `#sidenote", metadataAnnotations: [team]}}
  transformer: {logger: {url: "http://sidenote-table.invalid#sidenote={paylod: None}"}}
`
	if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}

	var output agenttest.SyncBuffer
	err := dev.Run(t.Context(), dev.Options{Files: []string{path}, Once: true, Stdout: &output, Stderr: &output})
	if err != nil || !strings.Contains(output.String(), `unknown field "paylod"`) {
		t.Errorf("got the error %v, want only a warning:\n%s", err, &output)
	}
	if team := sink.WaitForKind("response").Attribute("team"); team != "risk" {
		t.Errorf("got the team %q, want risk", team)
	}
}

func TestBrokerIsKnownByItsURL(t *testing.T) {
	for host, isBroker := range map[string]bool{"broker-ingress": true, "kafka-broker-ingress": true, "archive": false} {
		path := filepath.Join(t.TempDir(), "iris.yaml")
		manifest := `
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, namespace: shop}
spec:
  predictor: {logger: {url: "http://` + host + `.knative-eventing.svc.cluster.local/shop/payloads#sidenote"}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: audit, namespace: shop}
spec: {broker: payloads, subscriber: {ref: {apiVersion: v1, kind: Service, name: audit}}}
`
		if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
			t.Fatal(err)
		}

		var output agenttest.SyncBuffer
		err := dev.Run(t.Context(), dev.Options{Files: []string{path}, Once: true, Stdout: &output, Stderr: &output})
		if got := strings.Contains(output.String(), "Trigger audit received 2 events"); got != isBroker {
			t.Errorf("%s: the Trigger received the events: %t, want %t (error: %v)\n%s", host, got, isBroker, err, &output)
		}
	}
}
