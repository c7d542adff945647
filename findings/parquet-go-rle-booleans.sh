#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Libraries: github.com/parquet-go/parquet-go v0.32.0 reads what pyarrow 25.0.1 wrote.
#
# A boolean column, such as whether each request failed, mostly has long runs.
# With data pages of version 2, pyarrow writes booleans in the encoding RLE.
# One expects parquet-go to return the values that were written, or an error.
# Instead, it returns other values without an error. The same column in a data
# page of version 1, where pyarrow uses PLAIN, is read correctly.
#
# What to do: upgrade to v0.32.1, which reads them correctly. Otherwise, write
# such files with data_page_version="1.0", or refuse boolean columns whose
# chunks list the encoding RLE for their values.
#
# The output, with 1 for true, which this script compares:
# > pyarrow,    pages 1.0: 1111111111100000000001111111111111111111
# > pyarrow,    pages 2.0: 1111111111100000000001111111111111111111
# > parquet-go, pages 1.0: 1111111111100000000001111111111111111111
# > parquet-go, pages 2.0: 1000000010000000000000000000000010000000

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS='-modcacherw -trimpath'

cat >"$tmp/write.py" <<'EOF'
import pyarrow as pa
import pyarrow.parquet as pq

failed = [True] * 11 + [False] * 10 + [True] * 19
schema = pa.schema([pa.field("failed", pa.bool_(), nullable=False)])
for version in ["1.0", "2.0"]:
    pq.write_table(pa.table({"failed": failed}, schema), f"{version}.parquet", data_page_version=version)
    values = pq.read_table(f"{version}.parquet")["failed"].to_pylist()
    print(f"pyarrow,    pages {version}:", "".join(str(int(value)) for value in values))
EOF

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"fmt"
	"log"

	"github.com/parquet-go/parquet-go"
)

type row struct {
	Failed bool `parquet:"failed"`
}

func main() {
	for _, version := range []string{"1.0", "2.0"} {
		rows, err := parquet.ReadFile[row](version + ".parquet")
		if err != nil {
			log.Fatal(err)
		}
		digits := ""
		for _, r := range rows {
			digits += map[bool]string{false: "0", true: "1"}[r.Failed]
		}
		fmt.Printf("parquet-go, pages %s: %s\n", version, digits)
	}
}
EOF

(
	cd "$tmp"
	python3 -m venv venv
	venv/bin/pip install --quiet pyarrow==25.0.1
	go mod init finding
	go get github.com/parquet-go/parquet-go@v0.32.0
	go build -o show .
) >"$tmp/log" 2>&1 || { cat "$tmp/log" >&2; exit 1; }

(cd "$tmp" && venv/bin/python write.py && ./show) | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
