#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: github.com/cloudevents/sdk-go/v2 2.16.2, the CloudEvents SDK for Go.
#
# A model server reports an error as application/problem+json, and a logger puts it
# into an event. The CloudEvents JSON format (section 3.1.1) treats every media type
# with the suffix +json as JSON, and SetData does encode such data as JSON. But the
# event's JSON encoder and decoder do not: the encoder writes the data as a string,
# and the decoder rejects an event whose data is a JSON object.
#
# Workaround: use binary mode or data_base64 for +json types.
#
# The output, which this script compares:
# > application/json: encodes data as {"status":503}
# > application/json: decoding an object succeeds: true
# > application/problem+json: encodes data as "{\"status\":503}"
# > application/problem+json: decoding an object succeeds: false

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# With -trimpath, a later run can reuse the build cache.
export GOMODCACHE=$tmp/modules GOFLAGS='-modcacherw -trimpath'

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"encoding/json"
	"fmt"
	"log"

	"github.com/cloudevents/sdk-go/v2/event"
)

func main() {
	for _, contentType := range []string{"application/json", "application/problem+json"} {
		failure := event.New()
		failure.SetID("1")
		failure.SetSource("/models/spam")
		failure.SetType("failure")
		if err := failure.SetData(contentType, map[string]int{"status": 503}); err != nil {
			log.Fatal(err)
		}
		encoded, err := json.Marshal(failure)
		if err != nil {
			log.Fatal(err)
		}
		var fields struct{ Data json.RawMessage }
		if err := json.Unmarshal(encoded, &fields); err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: encodes data as %s\n", contentType, fields.Data)

		valid := fmt.Sprintf(`{"specversion":"1.0","id":"1","source":"/models/spam","type":"failure",`+
			`"datacontenttype":%q,"data":{"status":503}}`, contentType)
		err = json.Unmarshal([]byte(valid), new(event.Event))
		fmt.Printf("%s: decoding an object succeeds: %v\n", contentType, err == nil)
	}
}
EOF

(
	cd "$tmp"
	go mod init finding
	go get github.com/cloudevents/sdk-go/v2/event@v2.16.2
	go build -o show .
) 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }

"$tmp/show" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
