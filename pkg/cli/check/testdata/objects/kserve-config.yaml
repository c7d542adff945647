# KServe's configuration, with Sidenote's image.
apiVersion: v1
kind: ConfigMap
metadata: {name: inferenceservice-config, namespace: kserve}
data:
  agent: '{"image": "your.registry/sidenote-agent:latest"}'
  logger: '{"image": "kserve/agent:v0.20.0", "defaultUrl": "http://sidenote-table.{namespace}#sidenote"}'
