{{- range $shard := until (int (include "sidenote-table.servers" .)) }}
{{- $name := include "sidenote-table.name" $shard }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  annotations:
    # The volume may hold the only copy of some exchanges, so it outlasts the release.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with $.Values.persistence.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ $.Values.persistence.size | quote }}
{{- end }}
