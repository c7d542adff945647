# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

defaultEnv:
- CGO_ENABLED=0
- GOFLAGS=-buildvcs=false
defaultFlags:
- -trimpath
defaultLdflags:
- -s
- -w

# The table server is its own Go module, which keeps the cloud SDKs out of the other binaries.
builds:
- id: sidenote-table
  dir: cmd/sidenote-table
  main: .
