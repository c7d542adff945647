#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: github.com/spf13/pflag 1.0.10, the flag parser of cobra and kubectl.
#
# A program wraps the help of its flags with FlagUsagesWrapped. One description has
# a word that is wider than its column, such as a URL or an OIDC subject. One
# expects that word alone to stick out. Instead, wrapping ends there: the whole rest
# of the description is printed on one line.
#
# What to do: keep such words short, or put them last.
#
# The output, which this script compares:
# >       --sender   who may send events, such as
# >                  system:serviceaccount:team-a:my-sender. Repeat the flag to allow several senders

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS='-modcacherw -trimpath'

cat >"$tmp/main.go" <<'GO'
package main

import (
	"fmt"

	"github.com/spf13/pflag"
)

func main() {
	pflag.Bool("sender", false,
		"who may send events, such as system:serviceaccount:team-a:my-sender. Repeat the flag to allow several senders")
	fmt.Print(pflag.CommandLine.FlagUsagesWrapped(56))
}
GO

(
	cd "$tmp"
	go mod init finding
	go get github.com/spf13/pflag@v1.0.10
	go build -o show .
) 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }

"$tmp/show" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
