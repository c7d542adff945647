# Static volumes for PersistentVolumeClaims without a storage class. A volume is
# bound only once: it is retained, not reused, after its claim is deleted.
{{- range $id := .VolumeIDs}}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: volume-{{$id}}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  hostPath: {path: {{$.DataDir "volumes"}}/{{$id}}, type: Directory}
{{- end}}
