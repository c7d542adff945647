# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Compares a canary with the old Revision: see docs/table/canary.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: canary-gate
spec:
  # Status 1 means "worse", and fails the Job at once. Status 2 means that the gate
  # cannot tell yet, so Kubernetes retries it, for about ten minutes.
  backoffLimit: 6
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {containerName: gate, operator: In, values: [1]}
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: canary-gate
      containers:
        - name: gate
          image: ko://github.com/sidenote-dev/sidenote/cmd/sidenote
          args:
            - usage
            - --namespace=$(NAMESPACE)
            # Start with the current step of the rollout, and after the canary's warm-up.
            - --since=15m
            - --fail-if-worse
            - --compare=shop-00001,shop-00002
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
