# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The volume of the table server in config/table. It may hold the only copy of the data, so it is not in the server's
# file, which kubectl delete -f removes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: sidenote-table
  labels: {app.kubernetes.io/component: table-volume}
  annotations:
    # Argo CD and Flux keep the claim if it leaves their manifests.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
