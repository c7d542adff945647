# Static volumes for PersistentVolumeClaims without a storage class, and a few with the class of
# kind's volumes. A volume is bound only once: it is retained, not reused, after its claim is deleted.
{{- range $index, $id := .VolumeIDs}}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: volume-{{$id}}
spec:
  {{- if lt $index 5}}
  storageClassName: standard
  {{- end}}
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  hostPath: {path: {{$.DataDir "volumes"}}/{{$id}}, type: Directory}
{{- end}}
