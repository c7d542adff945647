# KServe's namespace, and the webhook certificate that cert-manager would
# normally issue.
apiVersion: v1
kind: Namespace
metadata:
  name: kserve
---
apiVersion: v1
kind: Secret
metadata:
  name: kserve-webhook-server-cert
  namespace: kserve
type: kubernetes.io/tls
data:
  tls.crt: {{.ReadBase64 (.CertFile "kserve-webhook")}}
  tls.key: {{.ReadBase64 (.KeyFile "kserve-webhook")}}
