apiVersion: v2
name: sidenote
description: A payload logger for Knative Serving and KServe that sends model requests and responses as CloudEvents
home: https://github.com/sidenote-dev/sidenote
# The release script sets the version.
version: 0.0.0
appVersion: devel
# ValidatingAdmissionPolicy needs 1.30. Before 1.34, also set the value kubernetesMinVersion.
kubeVersion: ">=1.30.0-0"
