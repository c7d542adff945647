# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

version: "2"

run:
  build-tags: [e2e, faults, kserve, neighbours, scale, tls]
  # Two checkouts on one machine may run it at once.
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
        # It fails only where the informer has ended.
        - (k8s.io/client-go/tools/cache.SharedInformer).AddEventHandler
    misspell:
      # The misspelt field of a test of unknown fields.
      ignore-rules: [nmae]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
    staticcheck:
      # ST1003 and ST1016 object to generated code, and to names that follow it.
      # revive checks comments. QF are suggestions for an editor.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    # The layers of docs/development.md. Tests may cross them. A path stands for
    # all packages that begin with it, unless it ends in "$".
    depguard:
      rules:
        shared:
          list-mode: lax
          files:
            - "**/pkg/agentconfig/**"
            - "**/pkg/dev/filter/**"
            - "**/pkg/loggerspec/**"
            - "**/pkg/egress/**"
            - "**/pkg/wildcard/**"
            - "**/pkg/apis/**"
            - "**/pkg/llm/**"
            - "**/pkg/metadata/**"
            - "!$test"
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: shared packages are below the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: shared packages are below the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: shared packages are below the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/knativeconfig, desc: shared packages are below the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: shared packages are below the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/webhook, desc: shared packages are below the control plane}
        without-kubernetes:
          list-mode: lax
          files:
            - "**/cmd/agent/**"
            - "**/pkg/agent/**"
            - "**/pkg/agentconfig/**"
            - "**/pkg/dev/filter/**"
            - "**/pkg/loggerspec/**"
            - "**/pkg/egress/**"
            - "**/pkg/wildcard/**"
            - "**/pkg/llm/**"
            - "**/pkg/metadata/**"
            - "!$test"
          deny:
            - {pkg: k8s.io/, desc: the agent has no Kubernetes client}
            - {pkg: sigs.k8s.io/, desc: the agent has no Kubernetes client}
            - {pkg: knative.dev/, desc: the agent has no Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/apis, desc: the agent knows its arguments and no API types}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: the agent has no Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/knativeconfig, desc: the agent is not part of the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: the agent is not part of the control plane}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/webhook, desc: the agent is not part of the control plane}
        # It compiles in two minutes, and a client of Kubernetes would add five.
        without-a-cluster:
          list-mode: lax
          files: ["**/cmd/sidenote/**", "**/pkg/dev/**", "!$test"]
          deny:
            - {pkg: k8s.io/, desc: sidenote has no Kubernetes client}
            - {pkg: knative.dev/, desc: sidenote has no Kubernetes client}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/apis, desc: sidenote reads manifests by their schema}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/client, desc: sidenote has no Kubernetes client}
        control-plane:
          list-mode: lax
          files:
            - "**/cmd/controller/**"
            - "**/cmd/webhook/**"
            - "**/pkg/sidecar/**"
            - "**/pkg/binding/**"
            - "**/pkg/knativeconfig/**"
            - "**/pkg/knativeservice/**"
            - "**/pkg/reconciler/**"
            - "**/pkg/webhook/**"
            - "!$test"
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: the control plane is not part of the agent}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: the control plane is not part of the agent}
        not-the-reconciler:
          list-mode: lax
          files: ["**/pkg/sidecar/**", "**/pkg/binding/**", "**/pkg/knativeservice/**", "**/pkg/webhook/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/reconciler, desc: only the controller reconciles}
        room-proxy:
          list-mode: lax
          files: ["**/pkg/agent/proxy/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: each room knows the next one alone}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: each room knows the next one alone}
        room-exchange:
          list-mode: lax
          files: ["**/pkg/agent/exchange/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
            - github.com/sidenote-dev/sidenote/pkg/agent/memory
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: each room knows the next one alone}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: each room knows the next one alone}
        rooms-at-the-bottom:
          list-mode: lax
          files: ["**/pkg/agent/event/**", "**/pkg/agent/memory/**", "!$test"]
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: each room knows the next one alone}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: each room knows the next one alone}
        room-delivery:
          list-mode: lax
          files: ["**/pkg/agent/delivery/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
            - github.com/sidenote-dev/sidenote/pkg/agent/memory
            - github.com/sidenote-dev/sidenote/pkg/agent/spool
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: each room knows the next one alone}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: each room knows the next one alone}
        room-spool:
          list-mode: lax
          files: ["**/pkg/agent/spool/**", "!$test"]
          allow:
            - github.com/sidenote-dev/sidenote/pkg/agent/event
          deny:
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent$, desc: each room knows the next one alone}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/agent/, desc: each room knows the next one alone}
        product:
          list-mode: lax
          files:
            - "**/cmd/**"
            - "**/pkg/**"
            - "!**/pkg/testing/**"
            - "!$test"
          deny:
            - {pkg: testing$, desc: only tests use a test kit}
            - {pkg: testing/, desc: only tests use a test kit}
            - {pkg: net/http/httptest, desc: only tests use a test kit}
            - {pkg: github.com/google/go-cmp, desc: only tests use a test kit}
            - {pkg: go.uber.org/goleak, desc: only tests use a test kit}
            - {pkg: github.com/sidenote-dev/sidenote/pkg/testing, desc: only tests use a test kit}
            - {pkg: github.com/sidenote-dev/sidenote/test/, desc: only tests use a test kit}
  exclusions:
    presets:
      # Errors of Close, Flush, os.Remove, os.RemoveAll and the Print functions
      # may be ignored: nothing can be done about most of them.
      - std-error-handling
    rules:
      # It doesn't look into functions, and tests close bodies in helpers.
      - path: (_test\.go|test/conformance/.*\.go)
        linters: [bodyclose]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
