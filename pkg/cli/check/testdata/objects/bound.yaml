# The Knative Service fraud, with a LoggerBinding and one running pod.
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads, namespace: demo, generation: 1, creationTimestamp: "2026-12-26T11:00:00Z"}
spec:
  subject:
    apiVersion: serving.knative.dev/v1
    kind: Service
    selector: {matchLabels: {logged: "yes"}}
  logger: {metadataAnnotations: [team]}
status:
  observedGeneration: 1
  conditions:
  - {type: AgentCurrent, status: "True"}
  - {type: LoggerValid, status: "True"}
  - {type: MetadataReady, status: "True"}
  - {type: Ready, status: "True"}
  - {type: SinkResolved, status: "True"}
  - {type: SinkShareable, status: "True"}
  - {type: SubjectsBound, status: "True"}
  sink: {url: "http://broker-ingress.knative-eventing.svc.cluster.local/demo/default"}
  subjects: [{name: fraud, state: Bound}]
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: fraud
  namespace: demo
  generation: 1
  labels: {logged: "yes"}
  annotations: {team: risk, owner: ml-ops}
spec:
  template:
    metadata:
      annotations: {bindings.sidenote.dev/binding: LoggerBinding payloads}
    spec:
      containers:
      - name: user-container
      - name: sidenote-agent
        args:
        - --settings-url=http://sidecar:0123@controller.sidenote-system.svc.cluster.local/demo/fraud
        - --metadata=team=risk
        - |
          --settings=service: fraud
          inferenceService: fraud
          namespace: demo
          component: predictor
          sink:
              url: http://broker-ingress.knative-eventing.svc.cluster.local/demo/default
          mode: all
status:
  observedGeneration: 1
  conditions:
  - {type: ConfigurationsReady, status: "True"}
  - {type: Ready, status: "True"}
  latestCreatedRevisionName: fraud-00001
  traffic:
  - {revisionName: fraud-00001, percent: 100, latestRevision: true}
---
apiVersion: serving.knative.dev/v1
kind: Revision
metadata:
  name: fraud-00001
  namespace: demo
  labels: {serving.knative.dev/routingState: active}
spec:
  containers:
  - name: user-container
  - name: sidenote-agent
    args:
    - --settings-url=http://sidecar:0123@controller.sidenote-system.svc.cluster.local/demo/fraud
    - --metadata=team=risk
    - |
      --settings=service: fraud
      inferenceService: fraud
      namespace: demo
      component: predictor
      sink:
          url: http://broker-ingress.knative-eventing.svc.cluster.local/demo/default
      mode: all
---
apiVersion: v1
kind: Pod
metadata:
  name: fraud-00001-deployment-8tqxz
  namespace: demo
  labels: {serving.knative.dev/revision: fraud-00001, serving.knative.dev/service: fraud}
spec:
  containers: [{name: user-container}, {name: sidenote-agent}, {name: queue-proxy}]
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
  containerStatuses:
  - {name: queue-proxy, ready: true}
  - {name: sidenote-agent, ready: true}
  - {name: user-container, ready: true}
