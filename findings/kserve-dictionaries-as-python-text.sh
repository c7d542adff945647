#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: kserve 0.21.0, the server of KServe's models in Python.
#
# A classifier returns a list of dictionaries, as the pipelines of Hugging Face do, and
# passes it to get_predict_response, which serves both of KServe's protocols. One expects
# a client to find the label with either. Instead, V2 has each dictionary as Python
# prints it, with single quotes, True and None. Nothing fails on the server, but no JSON
# parser reads that text.
#
# What to do: for V2, pass each dictionary through json.dumps.
#
# The first prediction that a client gets, which this script compares:
# > V1, dictionaries: {"label": "POSITIVE", "sure": true, "topic": null} is JSON
# > V2, dictionaries: {'label': 'POSITIVE', 'sure': True, 'topic': None} is not JSON
# > V2, json.dumps: {"label": "POSITIVE", "sure": true, "topic": null} is JSON

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# --no-compile: most of what this installs is never loaded.
python3 -m venv "$tmp/venv"
"$tmp/venv/bin/pip" install --no-compile --quiet --disable-pip-version-check kserve==0.21.0

cat >"$tmp/show.py" <<'EOF'
import json

from kserve import InferInput, InferRequest
from kserve.utils.utils import get_predict_response

RESULT = {"label": "POSITIVE", "sure": True, "topic": None}


def show(name, text):
    try:
        json.loads(text)
        print(f"{name}: {text} is JSON")
    except json.JSONDecodeError:
        print(f"{name}: {text} is not JSON")


v1 = get_predict_response({"instances": ["Great."]}, [RESULT], "reviews")
show("V1, dictionaries", json.dumps(v1["predictions"][0]))

request = InferRequest("reviews", [InferInput("text", [1], "BYTES", ["Great."])])
for name, result in [("dictionaries", RESULT), ("json.dumps", json.dumps(RESULT))]:
    # This is how KServe's server makes its body.
    body, _ = get_predict_response(request, [result], "reviews").to_rest()
    show(f"V2, {name}", body["outputs"][0]["data"][0])
EOF

(cd "$tmp" && venv/bin/python show.py 2>log) >"$tmp/seen" || { cat "$tmp/log" >&2; exit 1; }
cat "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
