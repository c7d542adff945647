#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: datasets 5.2.0, Hugging Face's loader of training data.
#
# A file of JSON lines has an object in each line, such as the arguments of a tool
# call. One expects the numbers of the first line to be loaded as they were written,
# whatever the second line holds. Instead, if its object has other fields, fractions
# are cut to ten decimal places without a warning: 1e-12 becomes 0, and even 0.3
# becomes another number.
#
# What to do: write such objects as strings of JSON, and parse them after loading.
#
# The first line as it is loaded, which this script compares:
# > same fields: {'a': 0.3, 'b': 1e-12, 'c': 0.123456789012345}
# > different fields: {'a': 0.30000000000000004, 'b': 0.0, 'c': 0.12345678900000001}
# > different fields, as strings: {"a": 0.3, "b": 1e-12, "c": 0.123456789012345}

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

python3 -m venv "$tmp/venv"
"$tmp/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile datasets==5.2.0 pandas==3.1.2

cat >"$tmp/show.py" <<'EOF'
import json

import datasets

numbers = {"a": 0.3, "b": 1e-12, "c": 0.123456789012345}
cases = {
    "same fields": [numbers, numbers],
    "different fields": [numbers, {"d": 1}],
    "different fields, as strings": [json.dumps(numbers), json.dumps({"d": 1})],
}
for index, (name, values) in enumerate(cases.items()):
    with open(f"{index}.jsonl", "w") as file:
        for value in values:
            print(json.dumps({"arguments": value}), file=file)
    rows = datasets.load_dataset("json", data_files=file.name, split="train")
    print(f"{name}: {rows[0]['arguments']}")
EOF

export HF_HOME=$tmp/cache HF_HUB_OFFLINE=1 HF_HUB_DISABLE_TELEMETRY=1
(cd "$tmp" && venv/bin/python show.py 2>log) >"$tmp/seen" || { cat "$tmp/log" >&2; exit 1; }
cat "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
