# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  run:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        # test/integration/ci checks that no stage is missing.
        stage: [static, test, race-agent, upgrade, test-full, upgrade-full, race, cloud, chart, faults,
          table, control-plane, cluster, features, kserve-page]
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
        fetch-depth: 0 # The upgrade stages build earlier commits.
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version-file: go.mod
    - name: Free 25 GiB of disk for the test cluster
      if: contains(fromJSON('["cluster", "features", "kserve-page"]'), matrix.stage)
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /opt/hostedtoolcache/CodeQL
    - name: Allow the user namespaces of Chromium's sandbox
      if: matrix.stage == 'table'
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - run: .ci/run ${{ matrix.stage }}
