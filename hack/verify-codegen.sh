#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Fails if any generated file differs from the output of hack/update-codegen.sh. The generators run
# in a temporary copy, so the working tree is not modified.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
repo_root="${PWD}"
temp_root="$(mktemp -d)"
trap 'rm -rf "${temp_root}"' EXIT

# list_repo_files prints the tracked and untracked files that git does not ignore, NUL-separated.
list_repo_files() {
  git ls-files -z --cached --others --exclude-standard
}

# Copy the working tree, skipping tracked files that have been deleted.
list_repo_files |
  while IFS= read -r -d '' file; do
    if [[ -e "${file}" ]]; then
      printf '%s\0' "${file}"
    fi
  done |
  tar -c -f - --null -T - |
  tar -x -f - -C "${temp_root}"

if ! "${temp_root}/hack/update-codegen.sh" >"${temp_root}/update.log" 2>&1; then
  cat "${temp_root}/update.log" >&2
  exit 1
fi
rm "${temp_root}/update.log"

changed_files="$(list_repo_files | while IFS= read -r -d '' file; do
  cmp -s "${file}" "${temp_root}/${file}" || echo "${file}"
done)"
missing_files="$(cd "${temp_root}" && find . -type f | while IFS= read -r file; do
  [[ -e "${repo_root}/${file}" ]] || echo "${file#./}"
done)"

if [[ -n "${changed_files}${missing_files}" ]]; then
  echo 'Generated files are out of date. Run "make codegen" to update:' >&2
  printf '%s\n' "${changed_files}" "${missing_files}" | grep . >&2
  exit 1
fi
