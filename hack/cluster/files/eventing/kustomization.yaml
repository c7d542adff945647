# Patches Knative Eventing for the local cluster: placeholders for images that
# are not built, and CPU requests that fit on two cores.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [upstream.yaml]
sortOptions: {order: legacy}
patches:
  - target: {kind: Deployment, name: eventing-controller}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: eventing-controller
      spec:
        template:
          spec:
            containers:
              - name: eventing-controller
                env:
                  - {name: APISERVER_RA_IMAGE, value: not-in-the-local-cluster}
                  - {name: AUTH_PROXY_IMAGE, value: not-in-the-local-cluster}
  - target: {kind: Deployment, name: eventing-.*|mt-broker-.*}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 20m}
  # Upstream requests no CPU for the dispatcher, and restarts it after six seconds
  # without an answer. On a busy node, that drops the events of every test.
  - target: {kind: Deployment, name: imc-dispatcher}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/resources, value: {requests: {cpu: 50m}}}
      - {op: add, path: /spec/template/spec/containers/0/livenessProbe/failureThreshold, value: 60}
