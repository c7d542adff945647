#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Looks for flaky tests. Each round runs the short tests of the packages in a new order, and with the next value of
# GOMAXPROCS.
#
#   ./hack/stress.sh 5 ./pkg/agent/...
#
# It goes on after a failure, and ends with a list of the failures. The status is 1 if a round failed.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly GOMAXPROCS_VALUES=(1 2 16)

if (($# < 2)) || [[ ! $1 =~ ^[1-9][0-9]*$ ]]; then
  echo 'usage: hack/stress.sh ROUNDS PACKAGE..., for example 5 ./pkg/agent/...' >&2
  exit 2
fi
rounds=$1
shift

log=$(mktemp)
trap 'rm "$log"' EXIT

# list_failures GOMAXPROCS SEED prints each package that failed in the log, with its failed tests and the command that
# repeats their order. A crash or a timeout may name no test.
list_failures() {
  awk -v procs="$1" -v seed="$2" '
    /^--- FAIL: / { tests = tests " " $3 }
    /^FAIL\t/ {
      print $2 ":" (tests == "" ? " did not build, crashed or timed out" : tests)
      print "  GOMAXPROCS=" procs " go test -short -count=1 -shuffle=" seed " " $2
      tests = ""
    }' "$log"
}

failures=()
for ((round = 1; round <= rounds; round++)); do
  procs=${GOMAXPROCS_VALUES[(round - 1) % ${#GOMAXPROCS_VALUES[@]}]}
  seed=$RANDOM
  echo "== stress: round $round of $rounds, GOMAXPROCS=$procs, seed $seed"
  # -exec keeps GOMAXPROCS from the compiler. The timeout leaves room for a busy machine.
  if ! go test -vet=off -p=4 -short -count=1 -timeout=20m -shuffle="$seed" -exec="env GOMAXPROCS=$procs" "$@" |
    tee "$log"; then
    failures+=("$(list_failures "$procs" "$seed")")
  fi
done

echo "== stress: ${#failures[@]} of $rounds rounds failed"
if ((${#failures[@]} > 0)); then
  printf '%s\n' "${failures[@]}"
  exit 1
fi
