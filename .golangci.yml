# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

version: "2"

run:
  build-tags: [e2e, faults, kafka, kserve, llm, neighbours, release, scale, standard, stores, tls, trino, upgrade, wire]
  # Several checkouts on one machine may run the linter at the same time.
  allow-parallel-runners: true

linters:
  # errcheck, govet, ineffassign, staticcheck, unused
  default: standard
  enable:
    - bodyclose
    - depguard
    - errorlint
    - misspell
    - nolintlint
    - revive
  settings:
    errcheck:
      exclude-functions:
        # It fails only if the informer has already stopped.
        - (k8s.io/client-go/tools/cache.SharedInformer).AddEventHandler
    misspell:
      # A test of unknown fields misspells this on purpose.
      ignore-rules: [nmae]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
    staticcheck:
      # ST1003 and ST1016 flag generated code and names that must match it.
      # revive already checks comments. The QF checks are editor suggestions.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    # The import rules of docs/architecture/README.md. The compiler enforces what is internal. Tests are exempt, and
    # so are packages such as storetest. A package path matches as a prefix, unless it ends in "$".
    depguard:
      rules:
        optional-table:
          list-mode: lax
          files: ["**/{cmd,pkg}/**", "!**/pkg/{cli,inferencetable}/**", "!**/cmd/{sidenote,sidenote-table}/**", "!$test"]
          deny:
            - pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable
              desc: only the CLI and cmd/sidenote-table import the table
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli$, desc: &no-cli the CLI would bring the table with it}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/, desc: *no-cli}
        # A folder that others build on imports only the leaves and the folders below it.
        leaves:
          list-mode: lax
          files: ["**/pkg/{internal,network,payload,pseudonym,settings}/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow:
            - &cloudevent github.com/sidenote-dev/sidenote/pkg/cloudevent
            - &internal github.com/sidenote-dev/sidenote/pkg/internal
            - &settings github.com/sidenote-dev/sidenote/pkg/settings
            - &network github.com/sidenote-dev/sidenote/pkg/network
            - &payload github.com/sidenote-dev/sidenote/pkg/payload
            - &pseudonym github.com/sidenote-dev/sidenote/pkg/pseudonym
          deny: &other-folders
            - {pkg: github.com/sidenote-dev/sidenote/, desc: imports point one way}
        # Subscribers import the event contract, so it brings no dependency.
        cloudevent:
          list-mode: strict
          files: ["**/pkg/cloudevent/**", "!$test"]
          allow: [$gostd]
        agent:
          list-mode: lax
          files: ["**/pkg/agent/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings,
            github.com/sidenote-dev/sidenote/pkg/agent,
            github.com/sidenote-dev/sidenote/pkg/apis/bindings$]
          deny: *other-folders
        apis:
          list-mode: lax
          files: ["**/pkg/apis/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings,
            github.com/sidenote-dev/sidenote/pkg/apis]
          deny: *other-folders
        inject:
          list-mode: lax
          files: ["**/pkg/inject/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings,
            github.com/sidenote-dev/sidenote/pkg/apis,
            github.com/sidenote-dev/sidenote/pkg/client,
            github.com/sidenote-dev/sidenote/pkg/inject]
          deny: *other-folders
        bodies:
          list-mode: lax
          files: ["**/pkg/inferencetable/bodies/**", "!$test"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings,
            &bodies github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies]
          deny: *other-folders
        table:
          list-mode: lax
          files: ["**/pkg/inferencetable/table/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings, *bodies,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/table]
          deny: *other-folders
        storage:
          list-mode: lax
          files: ["**/pkg/inferencetable/storage/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings, *bodies,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/storage,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/table]
          deny: *other-folders
        sink:
          list-mode: lax
          files: ["**/pkg/inferencetable/sink/**", "!$test"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings, *bodies,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/table]
          deny: *other-folders
        analysis:
          list-mode: lax
          files: ["**/pkg/inferencetable/analysis/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings, *bodies,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/sink,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/table]
          deny: *other-folders
        server:
          list-mode: lax
          files: ["**/pkg/inferencetable/server/**", "!$test", "!**/pkg/**/*test/*.go"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings, *bodies,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/server,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/sink,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/storage,
            github.com/sidenote-dev/sidenote/pkg/inferencetable/table]
          deny: *other-folders
        table-commands:
          list-mode: lax
          files: ["**/pkg/inferencetable/cli/**", "!$test"]
          allow: [*cloudevent, *internal, *network, *payload, *pseudonym, *settings,
            github.com/sidenote-dev/sidenote/pkg/version,
            github.com/sidenote-dev/sidenote/pkg/exitstatus,
            github.com/sidenote-dev/sidenote/pkg/inferencetable]
          deny: *other-folders
        no-kubernetes:
          list-mode: lax
          files:
            - "**/cmd/**"
            - "**/pkg/**"
            - "!**/cmd/{controller,inferenceservice-controller,queue-proxy,webhook}/**"
            - "!**/pkg/{agent/queueproxy,apis,client,inject,reconciler,webhook}/**"
            - "!**/pkg/cli/*.go"
            - "!**/pkg/cli/{check,dev,internal/kube,list,preview}/**"
            - "!$test"
          deny:
            - {pkg: k8s.io/, desc: &no-client the agent and the table server link no Kubernetes client}
            - {pkg: sigs.k8s.io/, desc: *no-client}
            - {pkg: knative.dev/, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/queueproxy, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/check, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/dev, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/list, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/preview, desc: *no-client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/internal/kube, desc: *no-client}
        # The typed clients, which Eventing's types import, would slow the build of make quickstart.
        cli:
          list-mode: lax
          files: ["**/pkg/cli/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/inject/binding/selection$
            - knative.dev/eventing/pkg/apis/duck/v1$
            - knative.dev/pkg/apis$
            - knative.dev/pkg/apis/duck/v1$
            - k8s.io/api/
            - k8s.io/apimachinery/
            - k8s.io/client-go/rest$
            - k8s.io/client-go/tools/clientcmd$
            - k8s.io/client-go/tools/portforward$
            - k8s.io/client-go/transport/spdy$
            - k8s.io/kube-openapi/pkg/validation/
          deny:
            - {pkg: k8s.io/, desc: the CLI reads a cluster through package kube}
            - {pkg: knative.dev/, desc: the CLI decodes Knative's objects into its own structs of duck types}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: &no-control-plane the CLI links only the control plane's API types}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inject, desc: *no-control-plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: *no-control-plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/webhook, desc: *no-control-plane}
        no-erasure:
          list-mode: lax
          files: ["**/pkg/inferencetable/{analysis,storage/query}/**", "!$test", "!**/pkg/**/*test/*.go"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure, desc: this package only reads the table}
        no-io:
          list-mode: lax
          files: ["**/pkg/inferencetable/{bodies,table,storage/query,server/conversation}/**", "**/transcript/**",
            "!$test", "!**/pkg/**/*test/*.go"]
          deny:
            - {pkg: database/, desc: &no-io this package does no I/O}
            - {pkg: io/fs, desc: *no-io}
            - {pkg: log, desc: *no-io}
            - {pkg: go.uber.org/zap, desc: *no-io}
            - {pkg: net$, desc: *no-io}
            - {pkg: net/http, desc: *no-io}
            - {pkg: os, desc: *no-io}
            - {pkg: path/filepath, desc: *no-io}
            - {pkg: syscall, desc: *no-io}
        # One package owns each dependency.
        owner-parquet:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/inferencetable/storage/block/**", "!**/flatparquet/**", "!$test"]
          deny:
            - {pkg: github.com/parquet-go/, desc: "only packages block and flatparquet know Parquet"}
        owner-excelize:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/inferencetable/analysis/spreadsheet/**", "!$test"]
          deny:
            - {pkg: github.com/xuri/, desc: &workbooks only package spreadsheet knows workbooks}
            - {pkg: github.com/orisano/gosax, desc: *workbooks}
        owner-bbolt:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/inferencetable/storage/internal/head/**", "!$test"]
          deny:
            - {pkg: go.etcd.io/bbolt, desc: only package head knows bbolt}
        owner-html:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/inferencetable/server/internal/web/**", "!$test"]
          deny:
            - {pkg: html/template, desc: only package web writes HTML}
            - {pkg: github.com/yuin/goldmark, desc: only package web writes HTML}
        owner-wire-formats:
          list-mode: lax
          files: ["**/pkg/inferencetable/{bodies,server,storage,table}/**", "!**/server/{exchangeevent,ingest,otlp}/**",
            "!$test", "!**/pkg/**/*test/*.go"]
          deny:
            - {pkg: github.com/cloudevents/, desc: only packages ingest and exchangeevent know CloudEvents}
            - {pkg: go.opentelemetry.io/, desc: only package otlp knows OpenTelemetry}
        production:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/cmd/**/*test/*.go", "!$test", "!**/pkg/**/*test/*.go"]
          deny:
            - {pkg: testing$, desc: &only-tests only tests may import test helpers}
            - {pkg: testing/, desc: *only-tests}
            - {pkg: net/http/httptest, desc: *only-tests}
            - {pkg: github.com/google/go-cmp, desc: *only-tests}
            - {pkg: go.uber.org/goleak, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest, desc: *only-tests}
            - {pkg: github.com/sidenote-dev/sidenote/test/, desc: *only-tests}
  exclusions:
    presets:
      # Errors from Close, Flush, os.Remove, os.RemoveAll and the Print functions
      # may be ignored, because the caller can rarely handle them.
      - std-error-handling
    rules:
      # bodyclose does not follow calls, and tests close bodies in helpers.
      - path: (_test\.go|test/conformance/.*\.go)
        linters: [bodyclose]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
