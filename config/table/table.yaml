# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The inference table of a namespace: it keeps what the models behind the Broker
# "default" are asked and answer, and shows it on a page. With -n it goes to
# another namespace: ko apply -f config/table -- -n team-a
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: sidenote-table
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sidenote-table
spec:
  # One process at a time has the volume.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: sidenote-table}
  template:
    metadata:
      labels: {app: sidenote-table}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # The group of the image's user, who writes to the volume.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: table
          image: ko://github.com/sidenote-dev/sidenote/cmd/sidenote
          # The page listens inside the pod only.
          args: [table, --dir=/data, --ui-token=false]
          ports: [{name: events, containerPort: 8080}]
          readinessProbe:
            httpGet: {path: /healthz, port: events}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          # A table holds little memory for long: it would be collected all the time.
          env: [{name: GOMEMLIMIT, value: 800MiB}, {name: GOGC, value: "400"}, {name: TMPDIR, value: /data}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: sidenote-table}
---
apiVersion: v1
kind: Service
metadata:
  name: sidenote-table
spec:
  selector: {app: sidenote-table}
  ports: [{port: 80, targetPort: events}]
---
# Who may send events: Knative's Brokers. Other namespaces need a policy of their
# own, see docs/guides/inference-table.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sidenote-table
spec:
  podSelector:
    matchLabels: {app: sidenote-table}
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: knative-eventing}
      ports: [{port: events}]
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: sidenote-table
spec:
  broker: default
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: sidenote-table}
