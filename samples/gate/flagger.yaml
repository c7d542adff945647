# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Canary analysis as hooks of Flagger: see docs/table/canary.md. Flagger's load tester runs the hooks, so it needs the
# CLI in its image, and the ServiceAccount canary-gate. Replace "shop" with the name of your Knative Service, and
# "team-a" with its namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: canary-gate-revisions
rules:
  - apiGroups: [serving.knative.dev]
    resources: [services]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: canary-gate-revisions
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: canary-gate-revisions}
subjects: [{kind: ServiceAccount, name: canary-gate}]
---
apiVersion: flagger.app/v1beta1
kind: Canary
metadata:
  name: shop
spec:
  provider: knative
  targetRef: {apiVersion: serving.knative.dev/v1, kind: Service, name: shop}
  analysis:
    interval: 1m
    # Flagger counts each inconclusive result as a failed check, and rolls back after this many in one rollout.
    threshold: 10
    stepWeight: 10
    maxWeight: 50
    webhooks:
      # Only status 0 lets the rollout advance.
      - name: canary-passes
        type: rollout
        url: http://flagger-loadtester.team-a/
        timeout: 25s
        metadata:
          type: bash
          cmd: |
            revisions=$(kubectl --namespace=team-a get services.serving.knative.dev shop \
              --output=jsonpath='{.metadata.annotations.flagger\.app/primary-revision},{.status.latestCreatedRevisionName}')
            sidenote usage --namespace=team-a --since=15m --compare="$revisions" --fail-if-worse
      # Flagger rolls back at once if this hook succeeds, which it does only for status 1.
      - name: canary-is-worse
        type: rollback
        url: http://flagger-loadtester.team-a/
        timeout: 25s
        metadata:
          type: bash
          cmd: |
            revisions=$(kubectl --namespace=team-a get services.serving.knative.dev shop \
              --output=jsonpath='{.metadata.annotations.flagger\.app/primary-revision},{.status.latestCreatedRevisionName}')
            sidenote usage --namespace=team-a --since=15m --compare="$revisions" --fail-if-worse
            test $? -eq 1
