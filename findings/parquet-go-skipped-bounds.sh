#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: github.com/parquet-go/parquet-go v0.33.0, which writes Parquet files,
# with ClickHouse 26.11 as their reader, from the Python package chdb-core.
#
# The option SkipPageBounds is for columns with long texts, such as prompts: the
# least and the greatest value of each page aren't written. One expects that a
# reader then reads every page. Instead, the file says that the greatest value is
# the empty text. ClickHouse believes it, skips the page, and finds no row by that
# column. It reports no error.
#
# Version 0.34.1 omits the index of such a column. What to do in older versions:
# before Close, call Flush, and set the MaxValues of each page in
# File().ColumnIndexes() to a value above all others, such as sixteen bytes 0xFF.
#
# The output, which this script compares:
# > default settings: 1 row, 1 by its text
# > SkipPageBounds: 1 row, 0 by its text
# > SkipPageBounds, and MaxValues set: 1 row, 1 by its text

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS='-modcacherw -trimpath'

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"bytes"
	"log"
	"os"

	"github.com/parquet-go/parquet-go"
)

type row struct {
	Text string
}

func write(name string, setMax bool, options ...parquet.WriterOption) {
	file, err := os.Create(name + ".parquet")
	if err != nil {
		log.Fatal(err)
	}
	writer := parquet.NewGenericWriter[row](file, options...)
	if _, err := writer.Write([]row{{"hello"}}); err != nil {
		log.Fatal(err)
	}
	if err := writer.Flush(); err != nil {
		log.Fatal(err)
	}
	if setMax {
		writer.File().ColumnIndexes()[0].MaxValues[0] = bytes.Repeat([]byte{0xFF}, 16)
	}
	if err := writer.Close(); err != nil {
		log.Fatal(err)
	}
}

func main() {
	write("default settings", false)
	write("SkipPageBounds", false, parquet.SkipPageBounds("Text"))
	write("SkipPageBounds, and MaxValues set", true, parquet.SkipPageBounds("Text"))
}
EOF

cat >"$tmp/read.py" <<'EOF'
import chdb

by_text = "WHERE Text = 'hello'"
for name in "default settings", "SkipPageBounds", "SkipPageBounds, and MaxValues set":
    count = lambda where: chdb.query(f"SELECT count() FROM file('{name}.parquet') {where}").data().strip()
    print(f"{name}: {count('')} row, {count(by_text)} by its text")
EOF

(
	cd "$tmp"
	go mod init finding
	go get github.com/parquet-go/parquet-go@v0.33.0
	go run .
	python3 -m pip install --no-deps --target . chdb-core==26.11.1
) >"$tmp/log" 2>&1 || { cat "$tmp/log" >&2; exit 1; }

(cd "$tmp" && python3 read.py) | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
