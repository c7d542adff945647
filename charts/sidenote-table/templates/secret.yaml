{{- if .Values.routes.enabled }}
{{- $routes := dict }}
{{- range .Values.namespaces | default (list .Release.Namespace) }}
{{- $_ := set $routes . (list .) }}
{{- end }}
{{- $file := "" }}
{{- range $route, $namespaces := mergeOverwrite $routes (.Values.routes.namespaces | default dict) }}
{{- $path := include "sidenote-table.routePath" (list $ $route) }}
{{- $file = printf "%s%s %s %s\n" $file $route $path (join "," $namespaces) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: sidenote-table-routes
data:
  key: {{ include "sidenote-table.routeKey" . | b64enc | quote }}
  routes: {{ b64enc $file | quote }}
{{- end }}
