# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Logs the requests and responses of every InferenceService component in the namespace, with the
# team and owner annotations as event attributes. The binding comes before the InferenceServices,
# because a component that already exists gets the sidecar only with its next change.
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata:
  name: payloads
  namespace: sidenote-kserve
spec:
  subject:
    apiVersion: serving.knative.dev/v1
    kind: Service
    selector:
      matchExpressions:
        - {key: serving.kserve.io/inferenceservice, operator: Exists}
  logger:
    mode: all
    metadataAnnotations: [team, owner]
