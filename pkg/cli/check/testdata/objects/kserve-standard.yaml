# KServe's InferenceService iris in Standard mode, with a logger and one running pod.
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, namespace: demo, annotations: {team: risk}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: iris-predictor
  namespace: demo
  labels: {serving.kserve.io/inferenceservice: iris, component: predictor}
spec:
  replicas: 1
  selector: {matchLabels: {app: isvc.iris-predictor}}
  template:
    metadata:
      labels: {serving.kserve.io/inferenceservice: iris, component: predictor, app: isvc.iris-predictor}
      annotations:
        team: risk
        internal.serving.kserve.io/logger: "true"
        internal.serving.kserve.io/logger-mode: all
        internal.serving.kserve.io/logger-metadata-annotations: team
    spec: {containers: [{name: kserve-container}]}
---
apiVersion: v1
kind: Service
metadata: {name: iris-predictor, namespace: demo}
spec:
  selector: {app: isvc.iris-predictor}
  ports: [{port: 80, targetPort: 9081}]
---
apiVersion: v1
kind: Pod
metadata:
  name: iris-predictor-5nz8t
  namespace: demo
  labels: {serving.kserve.io/inferenceservice: iris, component: predictor, app: isvc.iris-predictor}
  annotations:
    team: risk
    internal.serving.kserve.io/logger: "true"
    internal.serving.kserve.io/logger-mode: all
    internal.serving.kserve.io/logger-metadata-annotations: team
spec:
  containers:
  - name: kserve-container
  - name: agent
    image: your.registry/sidenote-agent:latest
    args: [--log-url, "http://sidenote-table.{namespace}#sidenote", --source-uri, "", --log-mode, all, --inference-service, iris,
      --namespace, demo, --endpoint, "", --component, predictor, --metadata-annotations, team=risk,
      --logger-tls-skip-verify, "false", --component-port, "8080"]
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
  containerStatuses: [{name: agent, ready: true}, {name: kserve-container, ready: true}]
