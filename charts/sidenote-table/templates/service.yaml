{{- range $shard := until (int (include "sidenote-table.servers" .)) }}
{{- $name := include "sidenote-table.name" $shard }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app: {{ $name }}}
  ports: [{port: 80, targetPort: events}]
{{- end }}
