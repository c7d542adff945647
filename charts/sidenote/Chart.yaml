apiVersion: v2
name: sidenote
description: A payload logger for Knative Serving and KServe that sends model requests and responses as CloudEvents
home: https://github.com/sidenote-dev/sidenote
# The release script sets the version.
version: 0.0.0
appVersion: devel
kubeVersion: ">=1.34.0-0"
