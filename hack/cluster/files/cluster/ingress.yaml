# Traefik runs on the node, not in a pod. Two Services without selectors point
# to its entry points: one for external and one for cluster-local traffic.
apiVersion: v1
kind: Namespace
metadata:
  name: traefik
---
apiVersion: v1
kind: Service
metadata:
  name: traefik
  namespace: traefik
spec:
  ports:
    - {name: http2, port: 80}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: traefik
  namespace: traefik
  labels: {kubernetes.io/service-name: traefik}
addressType: IPv4
endpoints:
  - addresses: [{{.NodeIP}}]
    conditions: {ready: true}
ports:
  - {name: http2, port: {{.IngressPort}}}
---
apiVersion: v1
kind: Service
metadata:
  name: traefik-internal
  namespace: traefik
spec:
  ports:
    - {name: http2, port: 80}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: traefik-internal
  namespace: traefik
  labels: {kubernetes.io/service-name: traefik-internal}
addressType: IPv4
endpoints:
  - addresses: [{{.NodeIP}}]
    conditions: {ready: true}
ports:
  - {name: http2, port: {{.InternalIngressPort}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: traefik
rules:
  - apiGroups: [""]
    resources: [services, endpoints, secrets]
    verbs: [get, list, watch]
  - apiGroups: [networking.internal.knative.dev]
    resources: [ingresses]
    verbs: [get, list, watch]
  - apiGroups: [networking.internal.knative.dev]
    resources: [ingresses/status]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: traefik
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: User, name: traefik}
