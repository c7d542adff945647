#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: knative.dev/serving v0.50.0, which is Knative Serving 1.23.
#
# A Service's template names its Revision, and the same manifest is submitted
# twice. One expects the second time to change nothing. But Serving sets no
# defaults in a template that keeps its name, so the containers lack the default
# probe that the stored ones have. Its validation takes that for a change
# without a new name, and refuses the update. kubectl apply and server-side
# apply both replace the list of containers, and so both get this error.
#
# What to do: write the default readiness probe into the manifest.
#
# The output, which this script compares:
# > name "": accepted
# > name "model-v1": Saw the following changes without a name change (-old +new): spec.template.metadata.name
# > name "model-v1", with the default probe: accepted

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS="${GOFLAGS:-} -modcacherw -trimpath"

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// applyTwice does what Serving's webhooks do for a creation and for an update with the same containers.
func applyTwice(revisionName string, probe *corev1.Probe) string {
	container := corev1.Container{Name: "model", Image: "registry.example/model", ReadinessProbe: probe}
	stored := new(servingv1.Service)
	stored.Name = "model"
	stored.Spec.Template.Name = revisionName
	stored.Spec.Template.Spec.Containers = []corev1.Container{*container.DeepCopy()}
	stored.SetDefaults(apis.WithinCreate(context.Background()))

	// The API server stores JSON, in which an empty map is the same as none.
	storedJSON, _ := json.Marshal(stored)
	stored = new(servingv1.Service)
	_ = json.Unmarshal(storedJSON, stored)

	update := stored.DeepCopy()
	update.Spec.Template.Spec.Containers = []corev1.Container{container}
	ctx := apis.WithinUpdate(context.Background(), stored)
	update.SetDefaults(ctx)
	if err := update.Validate(ctx).Filter(apis.ErrorLevel); err != nil {
		firstLine, _, _ := strings.Cut(err.Error(), "\n")
		return firstLine
	}
	return "accepted"
}

func main() {
	fmt.Println(`name "":`, applyTwice("", nil))
	fmt.Println(`name "model-v1":`, applyTwice("model-v1", nil))
	probe := &corev1.Probe{SuccessThreshold: 1}
	probe.TCPSocket = new(corev1.TCPSocketAction)
	fmt.Println(`name "model-v1", with the default probe:`, applyTwice("model-v1", probe))
}
EOF

(
	cd "$tmp"
	go mod init finding
	go get knative.dev/serving/pkg/apis/serving/v1@v0.50.0
	go build -o show .
) 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }

"$tmp/show" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
