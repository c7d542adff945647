{{- if not .Values.broker }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sidenote-table-direct
spec:
  podSelector:
    matchLabels: {app: sidenote-table}
  ingress:
    - from:
        {{- with .Values.namespaces }}
        - namespaceSelector:
            matchExpressions:
              - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
        {{- else }}
        - podSelector: {}
        {{- end }}
      ports: [{port: events}]
{{- end }}
