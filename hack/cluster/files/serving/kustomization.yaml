# Patches Knative Serving for the local cluster: the ingress class, the domain,
# and CPU requests that leave capacity for models on two cores.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [upstream.yaml]
sortOptions: {order: legacy}
patches:
  - target: {kind: ConfigMap, name: config-network}
    patch: |-
      - {op: add, path: /data/ingress-class, value: traefik.ingress.networking.knative.dev}
  # Clients on the host resolve *.localhost without any DNS configuration.
  - target: {kind: ConfigMap, name: config-domain}
    patch: |-
      - {op: add, path: /data/localhost, value: ""}
  # The controller cannot resolve tags: the registry listens on the node's
  # loopback interface, which pods cannot reach.
  - target: {kind: ConfigMap, name: config-deployment}
    patch: |-
      - {op: add, path: /data/registries-skipping-tag-resolving, value: "kind.local,ko.local,dev.local,{{.RegistryAddress}}"}
  - target: {kind: Deployment}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 20m}
