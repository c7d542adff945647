{{- with .Values.prices }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: sidenote-table-prices
data:
  prices.yaml: {{ toYaml . | quote }}
{{- end }}
