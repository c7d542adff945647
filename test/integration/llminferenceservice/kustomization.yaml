# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Adapts KServe's manifests to the local cluster. install-kserve.sh generates the files that this one refers to.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [upstream.yaml]
generatorOptions: {disableNameSuffixHash: true}
secretGenerator:
  - {name: llmisvc-webhook-server-cert, namespace: kserve, type: kubernetes.io/tls, files: [tls.crt, tls.key]}
patches:
  # The cluster has no cert-manager.
  - target: {kind: Certificate}
    patch: '{$patch: delete, kind: Certificate, metadata: {name: any}}'
  - target: {kind: Deployment}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/readinessProbe/initialDelaySeconds, value: 1}
      - {op: remove, path: /spec/template/spec/containers/0/resources}
  # The storage initializer's image is in a public registry, and fakevllm needs no weights.
  - target: {kind: LLMInferenceServiceConfig, name: "kserve-config-llm-(decode-)?template"}
    patch: |-
      - {op: add, path: /spec/storageInitializer, value: {enabled: false}}
replacements:
  - source: {kind: Secret, fieldPath: 'data.[tls.crt]'}
    targets:
      - select: {group: admissionregistration.k8s.io}
        fieldPaths: [webhooks.*.clientConfig.caBundle]
        options: {create: true}
      - select: {kind: CustomResourceDefinition, name: llminferenceservices.serving.kserve.io}
        fieldPaths: [spec.conversion.webhook.clientConfig.caBundle]
        options: {create: true}
      - select: {kind: CustomResourceDefinition, name: llminferenceserviceconfigs.serving.kserve.io}
        fieldPaths: [spec.conversion.webhook.clientConfig.caBundle]
        options: {create: true}
