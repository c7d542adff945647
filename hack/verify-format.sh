#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Fails if any Go file is not formatted with gofmt.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
unformatted="$(git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 gofmt -l)"
if [[ -n "${unformatted}" ]]; then
  printf 'These files are not formatted. Run gofmt -w on them:\n%s\n' "${unformatted}" >&2
  exit 1
fi
