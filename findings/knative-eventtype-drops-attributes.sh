#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: knative.dev/eventing v0.50.0, which is Knative Eventing 1.23.
#
# An EventType of v1beta3 lists the attributes of its events, extensions
# included. One expects to read back what one has applied. But the CRD stores
# v1beta2, which has no such list, and the conversion keeps only the values of
# type, source and schemadata. It drops the other attributes without an error,
# even CloudEvents' own dataschema.
#
# What to do: repeat the attributes in spec.description, which survives.
#
# The output, which this script compares:
# > stored as: v1beta2
# > applied: specversion id type source dataschema team
# > read back: specversion id type source

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS="${GOFLAGS:-} -modcacherw -trimpath"

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"context"
	"fmt"
	"log"
	"strings"

	"knative.dev/eventing/pkg/apis/eventing/v1beta2"
	"knative.dev/eventing/pkg/apis/eventing/v1beta3"
)

func main() {
	ctx := context.Background()
	var applied, readBack v1beta3.EventType
	applied.Spec.Attributes = []v1beta3.EventAttributeDefinition{
		{Name: "specversion", Required: true},
		{Name: "id", Required: true},
		{Name: "type", Required: true, Value: "com.example.prediction"},
		{Name: "source", Required: true},
		{Name: "dataschema", Value: "https://example.com/prediction.json"},
		{Name: "team", Required: true},
	}
	if err := applied.Validate(ctx); err != nil {
		log.Fatal(err)
	}

	var stored v1beta2.EventType
	if err := stored.ConvertFrom(ctx, &applied); err != nil {
		log.Fatal(err)
	}
	if err := stored.ConvertTo(ctx, &readBack); err != nil {
		log.Fatal(err)
	}
	fmt.Println("applied:", attributeNames(applied))
	fmt.Println("read back:", attributeNames(readBack))
}

func attributeNames(eventType v1beta3.EventType) string {
	var names []string
	for _, attribute := range eventType.Spec.Attributes {
		names = append(names, attribute.Name)
	}
	return strings.Join(names, " ")
}
EOF

(
	cd "$tmp"
	go mod init finding
	go get knative.dev/eventing/pkg/apis/eventing/v1beta2@v0.50.0
	go build -o show .
) 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }

{
	awk '/- name: v1beta/ {version = $3} /storage: true/ {print "stored as:", version}' \
		"$GOMODCACHE/knative.dev/eventing@v0.50.0/config/core/resources/eventtype.yaml"
	"$tmp/show"
} | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
