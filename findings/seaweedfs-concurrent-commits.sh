#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Program: SeaweedFS 4.18, which has an Iceberg REST catalog.
#
# Two clients commit to one table at the same moment, and each sets a property of its own.
# One expects that a commit which gets 200 is in the table, and that the other otherwise
# gets 409. Instead, both can get 200 while only one is kept. With appends, that loses rows.
#
# What to do: let one client write to a table at a time. In the source of 4.53, the
# catalog's write is conditional.
#
# The output, which this script compares:
# > one after the other: all accepted commits are kept
# > two at once: accepted commits are missing

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'kill -KILL $(jobs -p) 2>/dev/null; rm -rf "$tmp"' EXIT

micromamba create --quiet --yes --prefix "$tmp/env" --channel conda-forge seaweedfs=4.18 >/dev/null
mkdir "$tmp/data"
"$tmp/env/bin/weed" mini -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir="$tmp/data" -admin.ui=false -webdav=false \
  -master.telemetry=false >"$tmp/log" 2>&1 &
curl --silent --retry 120 --retry-delay 1 --retry-connrefused --output /dev/null http://127.0.0.1:8181/v1/config
echo 's3tables.bucket -create -name warehouse -account 000000000000' |
  "$tmp/env/bin/weed" shell -master=127.0.0.1:9333 >>"$tmp/log" 2>&1

python3 - >"$tmp/seen" <<'PYTHON'
import json
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError
from urllib.request import Request, urlopen

def call(path, body=None):
    data = body and json.dumps(body).encode()
    request = Request("http://127.0.0.1:8181/v1/namespaces" + path, data, {"Content-Type": "application/json"})
    return json.load(urlopen(request, timeout=60))

def commit(table, key):
    try:
        call(table, {"requirements": [], "updates": [{"action": "set-properties", "updates": {key: "set"}}]})
        return key
    except HTTPError:
        return None

call("", {"namespace": ["shop"]})
schema = {"type": "struct", "fields": [{"id": 1, "name": "id", "type": "long", "required": False}]}
for clients, label in [(1, "one after the other"), (2, "two at once")]:
    call("/shop/tables", {"name": f"orders{clients}", "schema": schema})
    table = f"/shop/tables/orders{clients}"
    with ThreadPoolExecutor(clients) as pool:
        accepted = set(pool.map(lambda i: commit(table, f"key{i}"), range(200))) - {None}
    assert accepted
    missing = accepted - set(call(table)["metadata"]["properties"])
    print(label + ":", "accepted commits are missing" if missing else "all accepted commits are kept")
PYTHON
cat "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
