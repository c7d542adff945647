#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs every fuzz target in the repository for the given duration.
#
#   ./hack/fuzz.sh 20s
#
# go test writes a failing input to the package's testdata directory. Commit it,
# so that the unit tests run it as a regression test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
fuzz_time="${1:?usage: hack/fuzz.sh DURATION, for example 20s}"

# On a busy machine, go test can report the expiry of -fuzztime as a failure,
# although it found no failing input.
is_spurious_timeout() {
  local output="$1"
  [[ "${output}" == *'context deadline exceeded'* && "${output}" != *'Failing input written'* ]]
}

run_fuzz_target() {
  local package="$1"
  local target="$2"
  local flags=(-run='^$' -fuzz="^${target}\$" -fuzztime="${fuzz_time}" -fuzzminimizetime=2s)
  local output

  if ! output="$(go test "${package}" "${flags[@]}" 2>&1)"; then
    printf '%s\n' "${output}" >&2
    is_spurious_timeout "${output}" || return 1
  fi

  # Print the last progress line. There is none if replaying a large corpus used up the time.
  if ! grep 'execs:' <<<"${output}" | tail -n 1; then
    echo 'fuzz: no new inputs were tried, because the existing corpus used up the time'
  fi
}

git grep --untracked --files-with-matches '^func Fuzz' -- '*_test.go' | while read -r file; do
  directory="$(dirname "${file}")"
  sed -n 's/^func \(Fuzz[A-Za-z0-9]*\).*/\1/p' "${file}" | while read -r target; do
    echo "== ${target} in ${directory}"
    run_fuzz_target "./${directory}" "${target}"
  done
done
