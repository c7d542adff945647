# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The command sidenote, and what is uploaded to GitHub. hack/release/release.sh
# has written the rest before.
version: 2
project_name: sidenote
dist: dist/sidenote

snapshot:
  version_template: '{{ trimprefix .Env.VERSION "v" }}'

builds:
- main: ./cmd/sidenote
  ldflags: -s -w -X main.version=v{{ .Version }}
  mod_timestamp: "{{ .CommitTimestamp }}"
  goos: [linux, darwin, windows]
  goarch: [amd64, arm64]

archives:
- format_overrides:
  - goos: windows
    formats: [zip]

sboms:
- artifacts: archive
  args: [$artifact, --output, spdx-json=$document]

checksum:
  extra_files: &files
  - glob: dist/*.yaml
  - glob: dist/*.tgz

# The signature of the checksums is one for all files.
signs:
- artifacts: checksum
  cmd: sh
  signature: ${artifact}.sigstore.json
  args: [-c, cosign sign-blob --yes $COSIGN_FLAGS --bundle=$signature $artifact]

release:
  github: {owner: sidenote-dev, name: sidenote}
  extra_files: *files

changelog:
  disable: true
