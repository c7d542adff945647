# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

version: "2"

run:
  build-tags: [e2e, faults, kafka, kserve, llm, neighbours, scale, standard, tls]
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
    # The import rules of docs/architecture/README.md. Tests are exempt. A package path
    # matches as a prefix, unless it ends in "$".
    depguard:
      rules:
        shared:
          list-mode: lax
          files:
            - "**/pkg/logger/agentconfig/**"
            - "**/pkg/cli/internal/triggerfilter/**"
            - "**/pkg/logger/loggerspec/**"
            - "**/pkg/network/egress/**"
            - "**/pkg/network/connlimit/**"
            - "**/pkg/logger/wildcard/**"
            - "**/pkg/apis/**"
            - "**/pkg/payload/**"
            - "**/pkg/logger/metadata/**"
            - "!$test"
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: shared packages must not import the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: shared packages must not import the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: shared packages must not import the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig, desc: shared packages must not import the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: shared packages must not import the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/webhook, desc: shared packages must not import the control plane}
        no-kubernetes:
          list-mode: lax
          files:
            - "**/cmd/agent/**"
            - "**/pkg/agent/**"
            - "**/pkg/logger/agentconfig/**"
            - "**/pkg/cli/internal/triggerfilter/**"
            - "**/pkg/logger/loggerspec/**"
            - "**/pkg/network/egress/**"
            - "**/pkg/network/connlimit/**"
            - "**/pkg/logger/wildcard/**"
            - "**/pkg/payload/**"
            - "**/pkg/logger/metadata/**"
            - "!$test"
          deny:
            - {pkg: k8s.io/, desc: the agent must not link a Kubernetes client}
            - {pkg: sigs.k8s.io/, desc: the agent must not link a Kubernetes client}
            - {pkg: knative.dev/, desc: the agent must not link a Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/apis, desc: the agent must not import API types}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: the agent must not link a Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/internal/kube, desc: the agent must not link a Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig, desc: the agent must not import the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: the agent must not import the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/webhook, desc: the agent must not import the control plane}
        # The API types and the typed clients would more than double the build time of make quickstart.
        cli:
          list-mode: lax
          files: ["**/cmd/sidenote/**", "**/pkg/cli/**", "**/pkg/cli/dev/**", "**/pkg/cli/check/**", "**/pkg/cli/internal/kube/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/apis/bindings$ # Only constants.
            - k8s.io/apimachinery/
            - k8s.io/client-go/rest$
            - k8s.io/client-go/tools/clientcmd$
            - k8s.io/client-go/transport/websocket$
          deny:
            - {pkg: k8s.io/, desc: the CLI reads a cluster through package kube}
            - {pkg: knative.dev/, desc: the CLI decodes objects into its own structs}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/apis, desc: the CLI validates manifests against the CRD schemas instead}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: the CLI reads a cluster through package kube}
        # sidenote-table links these commands too.
        table-commands-without-kubernetes:
          list-mode: lax
          files: ["**/pkg/cli/tablecmd/**", "!$test"]
          deny:
            - {pkg: k8s.io/, desc: the table server must not link a Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/cli/internal/kube, desc: the table server must not link a Kubernetes client}
        control-plane:
          list-mode: lax
          files:
            - "**/cmd/controller/**"
            - "**/cmd/webhook/**"
            - "**/pkg/inject/sidecar/**"
            - "**/pkg/inject/binding/**"
            - "**/pkg/inject/knativeconfig/**"
            - "**/pkg/inject/knativeservice/**"
            - "**/pkg/inject/settingsroot/**"
            - "**/pkg/reconciler/**"
            - "**/pkg/webhook/**"
            - "!$test"
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: the control plane must not import the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: the control plane must not import the agent}
        below-reconciler:
          list-mode: lax
          files: ["**/pkg/inject/sidecar/**", "**/pkg/inject/binding/**", "**/pkg/inject/knativeservice/**", "**/pkg/webhook/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: only the controllers may import the reconcilers}
        agent-proxy:
          list-mode: lax
          files: ["**/pkg/agent/internal/proxy/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: an agent package may import only the next pipeline stage}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: an agent package may import only the next pipeline stage}
        agent-exchange:
          list-mode: lax
          files: ["**/pkg/agent/internal/exchange/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
            - github.com/sidenote-dev/sidenote/pkg/agent/internal/memory
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: an agent package may import only the next pipeline stage}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: an agent package may import only the next pipeline stage}
        agent-leaves:
          list-mode: lax
          files: ["**/pkg/agent/event/**", "**/pkg/agent/internal/memory/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: an agent package may import only the next pipeline stage}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: an agent package may import only the next pipeline stage}
        agent-delivery:
          list-mode: lax
          files: ["**/pkg/agent/internal/delivery/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
            - github.com/sidenote-dev/sidenote/pkg/agent/internal/memory
            - github.com/sidenote-dev/sidenote/pkg/agent/internal/spool
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: an agent package may import only the next pipeline stage}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: an agent package may import only the next pipeline stage}
        agent-spool:
          list-mode: lax
          files: ["**/pkg/agent/internal/spool/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: an agent package may import only the next pipeline stage}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: an agent package may import only the next pipeline stage}
        # The import rules of docs/architecture/inference-table.md. Each package of the table may import the root
        # package, and of its siblings only those that its rule allows.
        table:
          list-mode: lax
          files: ["**/pkg/table/**", "**/pkg/analysis/replay/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/network/connlimit$
            - github.com/sidenote-dev/sidenote/pkg/analysis/drift$
            - github.com/sidenote-dev/sidenote/pkg/analysis/drift/monitor$
            - github.com/sidenote-dev/sidenote/pkg/network/egress$
            - github.com/sidenote-dev/sidenote/pkg/logger/metadata$
            - github.com/sidenote-dev/sidenote/pkg/payload$
            - github.com/sidenote-dev/sidenote/pkg/analysis/replay$
            - github.com/sidenote-dev/sidenote/pkg/table
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/, desc: the table imports only the shared packages of this repository}
        table-leaves:
          list-mode: lax
          files:
            - "**/pkg/table/*.go"
            - "**/pkg/server/access/**"
            - "**/pkg/storage/fsync/**"
            - "**/pkg/server/ingest/**"
            - "**/pkg/server/otlp/**"
            - "**/pkg/storage/query/**"
            - "**/pkg/server/internal/transcript/**"
            - "**/pkg/analysis/replay/**"
            - "!$test"
          deny: &table-packages
            - {pkg: github.com/sidenote-dev/sidenote/pkg/table/, desc: see the order of packages in docs/architecture/inference-table.md}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/analysis/replay, desc: see the order of packages in docs/architecture/inference-table.md}
        table-storage:
          list-mode: lax
          files: ["**/pkg/storage/internal/head/**", "**/pkg/storage/objstore/*.go", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/storage/fsync$
          deny: *table-packages
        table-block:
          list-mode: lax
          files: ["**/pkg/storage/block/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/storage/objstore$
          deny: *table-packages
        table-seal:
          list-mode: lax
          files: ["**/pkg/storage/seal/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/storage/objstore$
          deny: *table-packages
        table-audit:
          list-mode: lax
          files: ["**/pkg/storage/audit/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/storage/block$
            - github.com/sidenote-dev/sidenote/pkg/storage/objstore$
            - github.com/sidenote-dev/sidenote/pkg/storage/seal$
          deny: *table-packages
        table-db:
          list-mode: lax
          files: ["**/pkg/storage/db/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/storage/block$
            - github.com/sidenote-dev/sidenote/pkg/storage/fsync$
            - github.com/sidenote-dev/sidenote/pkg/storage/internal/head$
            - github.com/sidenote-dev/sidenote/pkg/storage/objstore$
            - github.com/sidenote-dev/sidenote/pkg/storage/query$
            - github.com/sidenote-dev/sidenote/pkg/storage/seal$
          deny: *table-packages
        table-api:
          list-mode: lax
          files: ["**/pkg/server/api/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/server/access$
          deny: *table-packages
        table-web:
          list-mode: lax
          files: ["**/pkg/server/internal/web/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/analysis/drift$
            - github.com/sidenote-dev/sidenote/pkg/analysis/replay$
            - github.com/sidenote-dev/sidenote/pkg/server/access$
            - github.com/sidenote-dev/sidenote/pkg/server/internal/transcript$
          deny: *table-packages
        table-server:
          list-mode: lax
          files: ["**/pkg/server/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/server/access$
            - github.com/sidenote-dev/sidenote/pkg/server/api$
            - github.com/sidenote-dev/sidenote/pkg/storage/audit$
            - github.com/sidenote-dev/sidenote/pkg/storage/db$
            - github.com/sidenote-dev/sidenote/pkg/server/ingest$
            - github.com/sidenote-dev/sidenote/pkg/storage/objstore$
            - github.com/sidenote-dev/sidenote/pkg/server/otlp$
            - github.com/sidenote-dev/sidenote/pkg/storage/seal$
            - github.com/sidenote-dev/sidenote/pkg/server/internal/web$
          deny: *table-packages
        export:
          list-mode: lax
          files: ["**/pkg/analysis/export/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/analysis/flatparquet$
            - github.com/sidenote-dev/sidenote/pkg/payload$
            - github.com/sidenote-dev/sidenote/pkg/table$
            - github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal$
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/, desc: an export reads a table.Querier}
        flatparquet:
          list-mode: lax
          files: ["**/pkg/analysis/flatparquet/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/, desc: package flatparquet knows nothing about the table}
        drift:
          list-mode: lax
          files: ["**/pkg/analysis/drift/*.go", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/payload$
            - github.com/sidenote-dev/sidenote/pkg/table$
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/, desc: drift detection reads a table.Querier}
        drift-monitor:
          list-mode: lax
          files: ["**/pkg/analysis/drift/monitor/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/analysis/drift$
            - github.com/sidenote-dev/sidenote/pkg/network/egress$
            - github.com/sidenote-dev/sidenote/pkg/logger/metadata$
            - github.com/sidenote-dev/sidenote/pkg/table$
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/, desc: the drift monitor reads a table.Querier}
        table-commands:
          list-mode: lax
          files: ["**/pkg/cli/**", "**/pkg/cli/dev/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/storage/internal/head, desc: the commands reach the head through package db}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/storage/query, desc: the commands query a table.Querier}
        table-without-io:
          list-mode: lax
          files: ["**/pkg/table/*.go", "**/pkg/storage/query/**", "**/pkg/server/internal/transcript/**", "!$test"]
          deny:
            - {pkg: database/, desc: the root package and query do no I/O}
            - {pkg: io/fs, desc: the root package and query do no I/O}
            - {pkg: io/ioutil, desc: the root package and query do no I/O}
            - {pkg: log, desc: the root package and query do no I/O}
            - {pkg: go.uber.org/zap, desc: the root package and query do no I/O}
            - {pkg: net$, desc: the root package and query do no I/O}
            - {pkg: net/http, desc: the root package and query do no I/O}
            - {pkg: os, desc: the root package and query do no I/O}
            - {pkg: path/filepath, desc: the root package and query do no I/O}
            - {pkg: syscall, desc: the root package and query do no I/O}
        # One package owns each dependency.
        owner-parquet:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/storage/block/**", "!**/pkg/analysis/flatparquet/**", "!$test"]
          deny:
            - {pkg: github.com/parquet-go/, desc: only packages block and flatparquet know Parquet}
        owner-bbolt:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/storage/internal/head/**", "!$test"]
          deny:
            - {pkg: go.etcd.io/bbolt, desc: only package head knows bbolt}
        owner-html:
          list-mode: lax
          files: ["**/cmd/**", "**/pkg/**", "!**/pkg/server/internal/web/**", "!$test"]
          deny:
            - {pkg: html/template, desc: only package web writes HTML}
            - {pkg: github.com/yuin/goldmark, desc: only package web writes HTML}
        owner-cloudevents:
          list-mode: lax
          files:
            - "**/pkg/table/**"
            - "**/pkg/analysis/replay/**"
            - "**/pkg/cli/tablecmd/**"
            - "!**/pkg/server/ingest/**"
            - "!$test"
          deny:
            - {pkg: github.com/cloudevents/, desc: only package ingest knows CloudEvents}
        owner-otlp:
          list-mode: lax
          files:
            - "**/pkg/table/**"
            - "**/pkg/analysis/replay/**"
            - "**/pkg/cli/tablecmd/**"
            - "!**/pkg/server/otlp/**"
            - "!$test"
          deny:
            - {pkg: go.opentelemetry.io/, desc: only package otlp knows OpenTelemetry}
        production:
          list-mode: lax
          files:
            - "**/cmd/**"
            - "**/pkg/**"
            - "!**/pkg/testing/**"
            - "!**/pkg/table/**/*test/*.go"
            - "!**/cmd/sidenote-table/internal/s3test/**"
            - "!$test"
          deny:
            - {pkg: testing$, desc: only tests may import test helpers}
            - {pkg: testing/, desc: only tests may import test helpers}
            - {pkg: net/http/httptest, desc: only tests may import test helpers}
            - {pkg: github.com/google/go-cmp, desc: only tests may import test helpers}
            - {pkg: go.uber.org/goleak, desc: only tests may import test helpers}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/testing, desc: only tests may import test helpers}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/storage/fsync/fsynctest, desc: only tests may import test helpers}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest, desc: only tests may import test helpers}
            - {pkg: github.com/sidenote-dev/sidenote/test/, desc: only tests may import test helpers}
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
