#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: promptfoo 0.126.0, which runs test cases against language models.
#
# A test case has a JSON schema with $defs, as Pydantic writes it for a nested model. One
# expects that "tests: FILE" and "tests: [FILE]" load the same test cases. Instead, only
# the first does. For an item of a list, promptfoo resolves the schema's own $ref against
# the whole file, does not find it there, and runs no test.
#
# What to do: name the file without a list.
#
# The output, which this script compares:
# > tests: file://cases.jsonl: ran
# > tests: [file://cases.jsonl]: Missing $ref pointer

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

npm install --silent --prefix "$tmp" promptfoo@0.126.0 node@22.22.3
export PATH=$tmp/node_modules/.bin:$PATH PROMPTFOO_CONFIG_DIR=$tmp/state
export PROMPTFOO_DISABLE_TELEMETRY=1 PROMPTFOO_DISABLE_UPDATE=1
# promptfoo may call home although its telemetry is off. Nothing listens on this port.
dead_proxy=http://127.0.0.1:1
export HTTP_PROXY=$dead_proxy HTTPS_PROXY=$dead_proxy http_proxy=$dead_proxy https_proxy=$dead_proxy
unset NO_PROXY no_proxy

cat >"$tmp/cases.jsonl" <<'EOF'
{"vars": {"schema": {"properties": {"to": {"$ref": "#/$defs/Address"}}, "$defs": {"Address": {"type": "object"}}}}}
EOF

for tests in 'file://cases.jsonl' '[file://cases.jsonl]'; do
  printf 'prompts: [Ship it.]\nproviders: [echo]\ntests: %s\n' "$tests" >"$tmp/config.yaml"
  if promptfoo eval --config "$tmp/config.yaml" >"$tmp/log" 2>&1; then
    echo "tests: $tests: ran"
  else
    echo "tests: $tests: $(grep -o -m 1 'Missing .ref pointer' "$tmp/log" || cat "$tmp/log")"
  fi
done >"$tmp/seen"
cat "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
