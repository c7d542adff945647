# An LLMInferenceService as KServe 0.20 runs it with config/llminferenceservice, and a ConfigMap that names the sink.
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceService
metadata:
  name: chat
  namespace: demo
  generation: 1
  annotations: {team: risk, tier: gold}
spec:
  baseRefs: [{name: sidenote}]
status:
  observedGeneration: 1
  conditions: [{type: PresetsCombined, status: "True"}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sidenote, namespace: demo}
data: {settings: "sink: {url: stdout}"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat-kserve
  namespace: demo
  labels: &labels
    app.kubernetes.io/name: chat
    app.kubernetes.io/part-of: llminferenceservice
    kserve.io/component: workload
    llm-d.ai/role: both
spec:
  replicas: 1
  template:
    metadata: {labels: *labels}
    spec:
      containers: [{name: main}]
      initContainers:
        - name: sidenote-agent
          args:
            - --port=8000
            - --target=http://127.0.0.1:8002
            - --sink=http://broker-ingress.knative-eventing.svc.cluster.local/demo/default
            - '--settings={metadata: {team: "risk", owner: ""}, service: chat, inferenceService: chat, namespace: demo}'
            - --settings-url=file:///etc/sidenote/settings
---
apiVersion: v1
kind: Pod
metadata:
  name: chat-kserve-shjgx
  namespace: demo
  labels:
    app.kubernetes.io/name: chat
    app.kubernetes.io/part-of: llminferenceservice
    kserve.io/component: workload
    llm-d.ai/role: both
spec:
  containers:
    - name: main
      command: [bash, -c, vllm serve --port 8000 $VLLM_ADDITIONAL_ARGS $@, --]
      args: [--port=8002]
      env: [{name: VLLM_ADDITIONAL_ARGS, value: --port=8002}]
  initContainers:
    - name: sidenote-agent
      args: [--port=8000, --sink=stdout]
status:
  phase: Running
  containerStatuses: [{name: main, ready: true}]
  initContainerStatuses: [{name: sidenote-agent, ready: true}]
