# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

name: nightly
on:
  schedule:
  - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        # GitHub ends a job after six hours, so the suites are divided. test/integration/ci checks that none is missing.
        suites:
        - vulncheck portability kafka trino stores scale
        - race-cloud stress fuzz simulation soak
        - neighbours llminferenceservice
        - upgrade-full
        - quickstart-cluster e2e bench-check
        - e2e-kserve e2e-standard e2e-llm
        - e2e-tls e2e-conformance
        - e2e-release
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
        fetch-depth: 0
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version-file: go.mod
    - name: Use the runner's Java 25
      run: |
        echo "JAVA_HOME=$JAVA_HOME_25_X64" >>"$GITHUB_ENV"
        echo "$JAVA_HOME_25_X64/bin" >>"$GITHUB_PATH"
    - name: Free 25 GiB of disk for the test cluster and the model servers
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /opt/hostedtoolcache/CodeQL
    - run: sudo --preserve-env env "PATH=$PATH" .ci/nightly ${{ matrix.suites }}
      env:
        VULNDB: latest
