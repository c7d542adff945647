# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# A table server for one namespace. It stores requests and responses, and
# serves a web UI. It believes the namespace that an event claims. Before tenants
# share it, give each a route: see docs/table/install.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sidenote-table
---
# The volume may hold the only copy of the data. To keep it, uninstall with
# kubectl delete -f FILE -l app.kubernetes.io/component!=table-volume
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: sidenote-table
  labels: {app.kubernetes.io/component: table-volume}
  annotations:
    # Argo CD and Flux keep the claim if it leaves their manifests.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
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
  # Only one process may write to the volume at a time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: sidenote-table}
  template:
    metadata:
      labels:
        app: sidenote-table
        # The PodMonitor in config/monitoring selects these labels, which are the same for all shards of the chart.
        app.kubernetes.io/name: sidenote
        app.kubernetes.io/component: table
    spec:
      # A shutdown takes up to 10 s to drain requests, 20 s to flush the head, and 10 s to send spans and events.
      terminationGracePeriodSeconds: 60
      serviceAccountName: sidenote-table
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # The group of the image's nonroot user, which must be able to write to the volume.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: table
          image: ko://github.com/sidenote-dev/sidenote/cmd/sidenote-table
          # The web UI needs no token: it listens on localhost, so only port forwarding reaches it.
          # To send drift events, add --sink=http://broker-ingress.knative-eventing.svc/{namespace}/default in quotes.
          # For costs, mount a ConfigMap with a price file, and add --prices=FILE. See docs/table/usage.md.
          args: [table, --dir=/data, --ui-token=false]
          ports: [{name: events, containerPort: 8080}]
          readinessProbe:
            httpGet: {path: /healthz, port: events}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          env: [{name: TMPDIR, value: /data}]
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
# Only Knative's Brokers may send events. Each other namespace needs its own
# policy, see docs/table/install.md. Egress, such as to a bucket or to
# the sink of drift events, is not restricted.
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
