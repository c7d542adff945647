#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Repeats the randomized tests for roughly the given duration, and stops at the
# first failure.
#
#   ./hack/soak.sh 1h
#
# Each iteration runs the spool's fault tests, every fuzz target, and then all
# fault tests, with a new random seed each time. A running step is never
# interrupted, so the script can overrun by several minutes.
#
# With a duration under ten minutes it runs only the spool's fault tests, once.
# make test and make faults run shorter versions of the other tests. A short run
# does not fuzz, because a new failing input would block an unrelated change.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly MIN_FULL_SOAK_SECONDS=600

case "${1:-}" in
*[0-9]h) total_seconds=$((${1%h} * 3600)) ;;
*[0-9]m) total_seconds=$((${1%m} * 60)) ;;
*[0-9]s) total_seconds=${1%s} ;;
*)
  echo 'usage: hack/soak.sh DURATION, for example 90m or 1h' >&2
  exit 2
  ;;
esac

# Prints a value limited to the range from min to max.
clamp() {
  local value="$1" min="$2" max="$3"
  echo $((value < min ? min : (value > max ? max : value)))
}

has_time_left() {
  ((SECONDS < total_seconds))
}

log_step() {
  printf '== soak: %dm of %dm, iteration %d: %s\n' $((SECONDS / 60)) $((total_seconds / 60)) "${iteration}" "$1"
}

run_fault_tests() {
  go run ./hack/stricttest -C=test/faults -vet=off -tags=faults -count=1 -timeout=2h "$@"
}

# A round of the spool tests takes about 20 s, so this step uses about a sixth of the total duration.
spool_rounds=$(clamp $((total_seconds / 120 + 1)) 1 20)
# Time per fuzz target, chosen so that an iteration fits into about a quarter of the total duration.
fuzz_seconds=$(clamp $((total_seconds / 360)) 2 60)

SECONDS=0
iteration=1
while has_time_left; do
  log_step 'spool fault tests'
  run_fault_tests -run='^TestSpool' -faults.rounds="${spool_rounds}"
  if ((total_seconds < MIN_FULL_SOAK_SECONDS)); then
    break
  fi

  if has_time_left; then
    log_step "fuzzing each target for ${fuzz_seconds}s"
    ./hack/fuzz.sh "${fuzz_seconds}s"
  fi

  if has_time_left; then
    log_step 'all fault tests'
    run_fault_tests -faults.rounds=2
  fi
  iteration=$((iteration + 1))
done
printf '== soak: finished after %dm\n' $((SECONDS / 60))
