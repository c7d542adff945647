# KServe's InferenceService iris in Knative mode, with a logger and one running pod.
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, namespace: demo, annotations: {team: risk}}
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: iris-predictor
  namespace: demo
  labels: {serving.kserve.io/inferenceservice: iris, component: predictor}
spec:
  template:
    metadata:
      annotations:
        team: risk
        internal.serving.kserve.io/logger: "true"
        internal.serving.kserve.io/logger-mode: all
        internal.serving.kserve.io/logger-metadata-annotations: team
    spec: {containers: [{name: kserve-container}]}
status:
  latestCreatedRevisionName: iris-predictor-00001
  traffic: [{revisionName: iris-predictor-00001, percent: 100}]
---
apiVersion: serving.knative.dev/v1
kind: Revision
metadata:
  name: iris-predictor-00001
  namespace: demo
  annotations:
    team: risk
    internal.serving.kserve.io/logger: "true"
    internal.serving.kserve.io/logger-mode: all
    internal.serving.kserve.io/logger-metadata-annotations: team
spec: {containers: [{name: kserve-container}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: iris-predictor-5nz8t
  namespace: demo
  labels: {serving.kserve.io/inferenceservice: iris, serving.knative.dev/revision: iris-predictor-00001}
  annotations:
    team: risk
    internal.serving.kserve.io/logger: "true"
    internal.serving.kserve.io/logger-mode: all
    internal.serving.kserve.io/logger-metadata-annotations: team
spec:
  containers:
  - name: kserve-container
  - name: queue-proxy
  - name: agent
    image: your.registry/sidenote-agent:latest
    args: [--log-url, "http://sidenote-table.{namespace}#sidenote", --source-uri, "", --log-mode, all, --inference-service, iris,
      --namespace, demo, --endpoint, "", --component, predictor, --metadata-annotations, team=risk,
      --logger-tls-skip-verify, "false", --component-port, "8080"]
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
  containerStatuses: [{name: agent, ready: true}, {name: kserve-container, ready: true}]
