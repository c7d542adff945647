# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

name: release
on:
  push:
    tags: ['v*']
permissions: {}
jobs:
  publish:
    runs-on: ubuntu-24.04
    permissions:
      contents: write # the release and its files
      packages: write # the images
      id-token: write # the identity that signs them
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
        fetch-depth: 0
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version-file: go.mod
        cache: false # Signed artifacts are built from source only.
    - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN" && make release
      env:
        GITHUB_TOKEN: ${{ github.token }}
        KEYLESS: true
        KO_DOCKER_REPO: ghcr.io/${{ github.repository }}
        VERSION: ${{ github.ref_name }}
    - run: >-
        gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --prerelease=${{ contains(github.ref_name, '-') }}
        --notes "See $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md"
      env:
        GH_TOKEN: ${{ github.token }}
