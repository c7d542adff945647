# The Sidenote InferenceService iris, scaled to zero.
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: iris
  namespace: demo
  generation: 1
  creationTimestamp: "2026-12-26T11:00:00Z"
  annotations: {team: risk, owner: ml-ops}
spec:
  predictor:
    logger: {mode: all, metadataAnnotations: [team]}
status:
  observedGeneration: 1
  conditions:
  - {type: AgentCurrent, status: "True"}
  - {type: LoggerReady, status: "True"}
  - {type: LoggerValid, status: "True"}
  - {type: MetadataReady, status: "True"}
  - {type: PredictorReady, status: "True"}
  - {type: Ready, status: "True"}
  - {type: SinkResolved, status: "True"}
  - {type: SinkShareable, status: "True"}
  logger:
    attributes: [team]
    sink: {url: "http://broker-ingress.knative-eventing.svc.cluster.local/demo/default"}
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: iris-predictor-default
  namespace: demo
  generation: 1
  ownerReferences: [{apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, name: iris, controller: true}]
spec:
  template:
    spec:
      containers:
      - name: user-container
      - name: sidenote-agent
        args:
        - --settings-url=http://sidecar:0123@inferenceservice-controller.sidenote-system.svc.cluster.local/demo/iris-predictor-default
        - --metadata=team=risk
        - |
          --settings=service: iris-predictor-default
          inferenceService: iris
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
  latestCreatedRevisionName: iris-predictor-default-00001
  traffic:
  - {revisionName: iris-predictor-default-00001, percent: 100, latestRevision: true}
---
apiVersion: serving.knative.dev/v1
kind: Revision
metadata:
  name: iris-predictor-default-00001
  namespace: demo
  labels: {serving.knative.dev/routingState: active}
spec:
  containers:
  - name: user-container
  - name: sidenote-agent
    args:
    - --settings-url=http://sidecar:0123@inferenceservice-controller.sidenote-system.svc.cluster.local/demo/iris-predictor-default
    - --metadata=team=risk
    - |
      --settings=service: iris-predictor-default
      inferenceService: iris
      namespace: demo
      component: predictor
      sink:
          url: http://broker-ingress.knative-eventing.svc.cluster.local/demo/default
      mode: all
