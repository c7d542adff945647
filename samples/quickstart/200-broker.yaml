# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# By default, a logger sends events to the Broker named "default" in its namespace.
# This Broker is in memory, and only for evaluation: see docs/install/production.md.
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata:
  name: default
  namespace: sidenote-quickstart
