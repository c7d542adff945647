#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: golang.org/x/net/http2/hpack v0.65.0, which compresses the headers of
# HTTP/2 and gRPC.
#
# If the size of the dynamic table falls and rises again between two header
# blocks, RFC 7541, section 4.2, requires two size updates in the next block.
# The package's encoder writes both. Its own decoder returns an error at the
# second one, unless the first one has emptied the table.
#
# What to do: change SETTINGS_HEADER_TABLE_SIZE at most once between two blocks.
#
# The output for the lowest size, which this script compares:
# > 0: <nil>
# > 1024: decoding error: dynamic table size update MUST occur at the beginning of a header block

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS='-modcacherw -trimpath'

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"bytes"
	"fmt"

	"golang.org/x/net/http2/hpack"
)

func main() {
	for _, lowest := range []uint32{0, 1024} {
		var block bytes.Buffer
		encoder, decoder := hpack.NewEncoder(&block), hpack.NewDecoder(4096, nil)
		send := func() error {
			block.Reset()
			encoder.WriteField(hpack.HeaderField{Name: "team", Value: "search"})
			_, err := decoder.DecodeFull(block.Bytes())
			return err
		}
		send()
		encoder.SetMaxDynamicTableSize(lowest)
		encoder.SetMaxDynamicTableSize(4096)
		fmt.Printf("%d: %v\n", lowest, send())
	}
}
EOF

(
	cd "$tmp"
	go mod init finding
	go get golang.org/x/net/http2/hpack@v0.65.0
	go build -o show .
) 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }

"$tmp/show" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
