# A table server as in config/table, whose Trigger has a secret route.
apiVersion: apps/v1
kind: Deployment
metadata: {name: sidenote-table, namespace: demo}
spec:
  replicas: 1
  template:
    metadata:
      labels: {app: sidenote-table, app.kubernetes.io/name: sidenote, app.kubernetes.io/component: table}
    spec:
      containers: [{name: table, ports: [{name: events, containerPort: 8080}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: sidenote-table}}]
status: {readyReplicas: 1}
---
apiVersion: v1
kind: Pod
metadata:
  name: sidenote-table-5nz8t
  namespace: demo
  labels: {app: sidenote-table, app.kubernetes.io/name: sidenote, app.kubernetes.io/component: table}
spec:
  containers: [{name: table, args: [table, --ui-token=false]}]
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: sidenote-table, namespace: demo}
status: {phase: Bound}
---
apiVersion: v1
kind: Service
metadata: {name: sidenote-table, namespace: demo}
spec:
  selector: {app: sidenote-table}
  ports: [{port: 80}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: sidenote-table, namespace: demo}
spec:
  podSelector: {matchLabels: {app: sidenote-table}}
  policyTypes: [Ingress]
  ingress:
  - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: knative-eventing}}}]
    ports: [{port: events}]
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: sidenote-table, namespace: demo}
spec:
  broker: default
  filters: [{cesql: EXISTS type}]
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: sidenote-table, namespace: demo}
    uri: /secret-route
status:
  subscriberUri: http://sidenote-table.demo.svc.cluster.local/secret-route
  conditions: [{type: Ready, status: "True"}]
