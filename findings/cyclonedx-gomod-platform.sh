#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Program: cyclonedx-gomod 1.10.0.
#
# "cyclonedx-gomod bin" describes a Go binary, which records the system that it was built for.
# One expects the package URLs to name that system. Instead, they name the system in the tool's
# own environment, so the SBOM of a cross-compiled binary contradicts itself.
#
# What to do: run the tool with the GOOS and GOARCH of the build.
#
# The output for a binary for macOS, which this script compares:
# > run with GOOS=linux: property darwin, package URL goos=linux
# > run with GOOS=darwin: property darwin, package URL goos=darwin

set -o errexit -o nounset -o pipefail

expected=$(sed -n 's/^# > //p' "$0")
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cd "$tmp"

GOBIN=$tmp go install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
go mod init example.com/program 2>/dev/null
echo 'package main; func main() {}' >main.go
GOOS=darwin GOARCH=arm64 go build -o program .

for system in linux darwin; do
  GOOS=$system ./cyclonedx-gomod bin -version v1.0.0 program >sbom.xml
  property=$(sed -n 's/.*env:GOOS">\([a-z]*\)<.*/\1/p' sbom.xml)
  echo "run with GOOS=$system: property $property, package URL $(grep -o 'goos=[a-z]*' sbom.xml | sort -u)"
done | tee output
[[ $(<output) == "$expected" ]]
