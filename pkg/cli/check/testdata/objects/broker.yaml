# The in-memory Broker default, and the Trigger risk with its subscriber.
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default, namespace: demo}
status:
  address: {url: "http://broker-ingress.knative-eventing.svc.cluster.local/demo/default"}
  annotations: {knative.dev/channelKind: InMemoryChannel}
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: risk, namespace: demo}
spec:
  broker: default
  filters: [{exact: {team: risk}}]
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: display, namespace: demo}
status:
  subscriberUri: http://display.demo.svc.cluster.local
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Service
metadata: {name: display, namespace: demo}
spec:
  selector: {app: display}
  ports: [{port: 80}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: display-x7k2p
  namespace: demo
  labels: {kubernetes.io/service-name: display}
endpoints: [{conditions: {ready: true}}]
