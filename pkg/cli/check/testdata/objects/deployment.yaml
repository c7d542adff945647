# The Deployment llm with the agent as a native sidecar, as in samples/deployment, and one running pod.
apiVersion: apps/v1
kind: Deployment
metadata: {name: llm, namespace: demo}
spec:
  replicas: 1
  selector: {matchLabels: {app: llm}}
  template:
    metadata:
      labels: {app: llm}
      annotations: {team: risk}
    spec:
      initContainers:
      - name: sidenote-agent
        restartPolicy: Always
        args:
        - --listen=0.0.0.0
        - --target=http://127.0.0.1:8000
        - --sink=http://sidenote-table
        - --metadata=team=$(TEAM)
        - "--settings={service: llm, namespace: $(NAMESPACE)}"
        env:
        - {name: TEAM, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['team']"}}}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        ports: [{name: http, containerPort: 9081}]
      containers:
      - {name: model, ports: [{name: model, containerPort: 8000}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: llm-7d9f-5nz8t
  namespace: demo
  labels: {app: llm}
  annotations: {team: risk}
  creationTimestamp: "2026-12-26T11:00:00Z"
spec:
  initContainers:
  - name: sidenote-agent
    restartPolicy: Always
    args:
    - --listen=0.0.0.0
    - --target=http://127.0.0.1:8000
    - --sink=http://sidenote-table
    - --metadata=team=$(TEAM)
    - "--settings={service: llm, namespace: $(NAMESPACE)}"
    env:
    - {name: TEAM, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['team']"}}}
    - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    ports: [{name: http, containerPort: 9081}]
  containers:
  - {name: model, ports: [{name: model, containerPort: 8000}]}
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
  initContainerStatuses: [{name: sidenote-agent, ready: true}]
  containerStatuses: [{name: model, ready: true}]
---
apiVersion: v1
kind: Service
metadata: {name: llm, namespace: demo}
spec:
  selector: {app: llm}
  ports: [{port: 80, targetPort: http}]
