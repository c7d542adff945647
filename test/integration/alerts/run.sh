#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs rules_test.yaml. promtool cannot read a PrometheusRule, so it gets only the spec.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"
work_dir=$(mktemp -d)
trap 'rm -r "$work_dir"' EXIT

sed '1,/^spec:$/d' ../../../config/monitoring/rules.yaml >"$work_dir/rules.yaml"
cp rules_test.yaml "$work_dir"
promtool test rules "$work_dir/rules_test.yaml"
