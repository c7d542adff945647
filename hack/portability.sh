#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the README's two commands as a newcomer does: from a source archive of HEAD, as an ordinary
# user, and with empty caches. Then vets the code and its tests for a Mac.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

home=$(mktemp -d)
# Go makes the directories of downloaded modules read-only.
trap 'chmod -R u+w "$home" && rm -r "$home"' EXIT

git archive --prefix=sidenote/ HEAD | tar -x -f - -C "$home"
# The toolchain may be in the caller's home directory, which another user cannot read.
goroot=$(GOTOOLCHAIN=auto go env GOROOT)
cp -R "$goroot" "$home/toolchain"

as_newcomer=(env -i "HOME=$home" "PATH=$home/toolchain/bin:/usr/bin:/bin" "GOPROXY=$(go env GOPROXY)"
  TZ=America/Los_Angeles)
if (($(id -u) == 0)); then
  chown -R nobody "$home"
  as_newcomer=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups "${as_newcomer[@]}")
fi

cd "$home/sidenote"
"${as_newcomer[@]}" go version
time "${as_newcomer[@]}" make quickstart
time "${as_newcomer[@]}" make test
echo 'Vetting for darwin/arm64'
"${as_newcomer[@]}" GOOS=darwin GOARCH=arm64 GOGC=400 go vet ./...
