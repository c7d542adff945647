# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The root key under which the controllers sign dynamic settings. The first component that starts
# generates it. This manifest has no data, so applying it again keeps the key.
apiVersion: v1
kind: Secret
metadata:
  name: settings-root
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
