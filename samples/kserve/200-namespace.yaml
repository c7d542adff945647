# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The label allows Sidenote to inject the sidecar into Knative Services in this namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: sidenote-kserve
  labels: {bindings.sidenote.dev/include: "true"}
