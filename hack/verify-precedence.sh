#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Fails if a Go expression leaves && within || to precedence. No linter of golangci-lint checks that, so gofmt tries
# to add the parentheses, and any change is a finding.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
for rule in 'a && b || c -> (a && b) || c' 'a || b && c -> a || (b && c)'; do
  # Only newer versions of gofmt report a difference in their status.
  diff="$(git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 gofmt -d -r "${rule}" 2>&1 || true)"
  if [[ -n "${diff}" ]]; then
    printf '%s\nName the condition, return early, or add these parentheses.\n' "${diff}" >&2
    exit 1
  fi
done
