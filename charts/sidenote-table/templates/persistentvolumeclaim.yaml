{{- range $shard := until (int (include "sidenote-table.servers" .)) }}
{{- $name := include "sidenote-table.name" $shard }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/component: table-volume}
  annotations:
    # The volume may hold the only copy of some exchanges, so it outlasts the release.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  {{- with $.Values.persistence.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ $.Values.persistence.size | quote }}
{{- end }}
