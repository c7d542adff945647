#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Prints the GOTOOLCHAIN that builds a commit as it was released:
#
#   GOTOOLCHAIN=$(hack/toolchain.sh COMMIT) go build
#
# Go itself takes the toolchain in go.mod only as a minimum, so a newer Go would lend the commit its own
# HTTP server and Unicode tables. If the toolchain cannot be had, the script warns and prints "auto".

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly commit=${1:?usage: hack/toolchain.sh COMMIT}
toolchain=$(git show "$commit:go.mod" |
  awk '$1 == "go" {name = "go" $2} $1 == "toolchain" {name = $2} END {print name}')

if GOTOOLCHAIN=$toolchain go -C / version >/dev/null; then
  echo "$toolchain"
else
  echo "warning: $commit names the toolchain $toolchain, which cannot be had, so the local Go builds it" >&2
  echo auto
fi
