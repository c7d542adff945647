# Whether to install Sidenote's own InferenceService CRD and controller. Not needed with KServe.
inferenceService: false

# The oldest Kubernetes version on which the controllers and the webhook start, such as 1.33.0. It
# sets KUBERNETES_MIN_VERSION. By default, Knative's libraries demand 1.34.0.
kubernetesMinVersion: ""

image:
  # Where you have mirrored the release's images, such as your.registry/sidenote.
  registry: ""

# Image pull secrets for the controllers and the webhook, such as [{name: my-secret}]. The sidecar
# image is pulled with the image pull secrets of each model's pod.
imagePullSecrets: []

# Scheduling options for Sidenote's pods, as in a PodSpec.
nodeSelector: {}
tolerations: []
#  - {key: infra, operator: Exists}
affinity: {}
priorityClassName: ""

# The number of replicas, by Deployment name. Each has two by default. A single webhook replica blocks node drains.
replicas: {}
#  controller: 3

# Defaults and policy for all loggers. See the _example block of the config-logger ConfigMap.
logger: {}
#  payload: None
#  redact: "{fields: [salary], values: [email]}"

# Defaults for all sidecars, such as resources. See the _example block of the config-agent ConfigMap.
agent: {}
#  memory-limit: 1Gi

# Resource requests and limits, by Deployment name. They are merged over the defaults.
resources: {}
#  controller: {limits: {memory: 1Gi}}
