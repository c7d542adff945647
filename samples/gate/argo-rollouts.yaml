# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The Job of job.yaml as an analysis of Argo Rollouts: see docs/table/canary.md.
apiVersion: argoproj.io/v1alpha1
kind: AnalysisTemplate
metadata:
  name: canary-gate
spec:
  args: [{name: service}, {name: stable}, {name: canary}]
  metrics:
    - name: gate
      provider:
        job:
          spec:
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
                      # Pause for this long before the analysis, plus the canary's warm-up.
                      - --since=15m
                      - --fail-if-worse
                      - --by=version
                      - --compare={{args.stable}},{{args.canary}}
                      - service={{args.service}}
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
