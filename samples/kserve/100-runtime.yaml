# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Stand-ins for a model server and a storage initializer. A real KServe installation already has
# both.
apiVersion: serving.kserve.io/v1alpha1
kind: ClusterServingRuntime
metadata:
  name: sidenote-sample
spec:
  supportedModelFormats:
    - name: sidenote-sample
      version: "1"
      autoSelect: true
  protocolVersions: [v1, v2]
  containers:
    - name: kserve-container
      image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
      # KServe's storage initializer puts the model there.
      env: [{name: MODEL_DIR, value: /mnt/models}]
      ports: [{containerPort: 8080, protocol: TCP}]
---
apiVersion: serving.kserve.io/v1alpha1
kind: ClusterStorageContainer
metadata:
  name: sidenote-sample
spec:
  workloadType: initContainer
  supportedUriFormats: [{prefix: "sample://"}]
  container:
    name: storage-initializer
    image: ko://github.com/sidenote-dev/sidenote/test/test_images/storage-initializer
