# A healthy installation, and the empty namespace demo.
apiVersion: v1
kind: Namespace
metadata:
  name: demo
  labels: {bindings.sidenote.dev/include: "true"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: config-logger
  namespace: sidenote-system
  labels: {app.kubernetes.io/name: sidenote}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: activator
  namespace: knative-serving
  labels: {app.kubernetes.io/name: knative-serving, app.kubernetes.io/version: 1.23.0}
spec: {replicas: 1}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mt-broker-filter
  namespace: knative-eventing
  labels: {app.kubernetes.io/name: knative-eventing, app.kubernetes.io/version: 1.23.1}
spec: {replicas: 1}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kserve-controller-manager
  namespace: kserve
  labels: {app.kubernetes.io/name: kserve-controller-manager}
spec: {replicas: 1, template: {spec: {containers: [{name: manager, image: "kserve/kserve-controller:v0.20.0"}]}}}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: sidenote-system
  labels: {app.kubernetes.io/name: sidenote, app.kubernetes.io/version: v0.1.0}
spec: {replicas: 1}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: inferenceservice-controller
  namespace: sidenote-system
  labels: {app.kubernetes.io/name: sidenote, app.kubernetes.io/version: v0.1.0}
spec: {replicas: 1}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: webhook
  namespace: sidenote-system
  labels: {app.kubernetes.io/name: sidenote, app.kubernetes.io/version: v0.1.0}
spec: {replicas: 2}
status: {readyReplicas: 2}
