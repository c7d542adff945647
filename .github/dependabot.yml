# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

version: 2
updates:
# third_party and test/integration/llminferenceservice pin what we test against, and are updated by hand.
- package-ecosystem: gomod
  directories:
  - /
  - /cmd/sidenote-table
  - /hack/release
  - /hack/tools
  - /test/integration/chart
  - /test/integration/client
  - /test/integration/table
  schedule:
    interval: monthly
  commit-message:
    prefix: deps
  # One pull request covers all modules, because three of them import the main module from this checkout.
  groups:
    go:
      patterns: ['*']
  ignore:
  # These follow the release of Knative that we test with.
  - dependency-name: knative.dev/*
  - dependency-name: k8s.io/*
  - dependency-name: sigs.k8s.io/*
  - dependency-name: go.opentelemetry.io/otel*
  # Filters, delays and admission policies must be evaluated as by Eventing and the API server.
  - dependency-name: github.com/cloudevents/sdk-go/sql/v2
  - dependency-name: github.com/rickb777/date
  - dependency-name: github.com/google/cel-go
  # See go.mod.
  - dependency-name: github.com/tidwall/gjson
    versions: ['>= 1.21.0']
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: monthly
  commit-message:
    prefix: deps
  groups:
    actions:
      patterns: ['*']
