{{- range $shard := until (int (include "sidenote-table.servers" .)) }}
{{- $name := include "sidenote-table.name" $shard }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}}
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: knative-eventing}
      ports: [{port: events}]
{{- end }}
