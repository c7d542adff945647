# The object storage URL for the table's files, such as s3://my-bucket?region=eu-central-1. If
# neither bucket nor catalog is set, the files are stored on the persistent volume.
bucket: ""

# The URL of an Apache Iceberg REST catalog, in which one table per team is created, such as
# https://catalog.example.com/api?warehouse=company. Set bucket too, to one that analysts cannot
# read. It then records what was flushed and erased, which a lost volume would otherwise forget.
catalog: ""

# The URL of a Trino that answers charts and reports over many rows, such as
# https://sidenote@trino.example.com:8443/company. The path is Trino's name for the catalog.
trino: ""

# The event attribute that identifies the team, such as "team". By default, each namespace is a
# team.
teamBy: ""

# The number of table servers to shard events across, up to 16. More than one requires a catalog,
# which combines their data, a bucket for their journal, and a Broker that supports spec.filters.
# The RabbitMQ Broker does not: each server would store all events.
tables: 1

# The number of further table servers that keep running without a Trigger, so that they can flush
# all their events before they are removed (docs/table/operate.md).
drainingTables: 0

# The retention period, such as 30d. Data is deleted a day at a time. By default, it is kept
# forever. To end a retention without an alert, set it to "".
retention: null

# The period after which exchanges lose their bodies, such as 30d. Usage reports stay the same. It
# must be shorter than retention. By default, bodies are kept as long as their exchanges. To end
# it without an alert, set it to "".
bodyRetention: null

# The namespaces whose events are stored, such as [team-a, team-b]. Defaults to the release
# namespace.
namespaces: []

# The name of the Broker to subscribe to in each of those namespaces. With "", the chart needs no
# Knative: it creates no Trigger, and lets the pods in those namespaces send to the table directly.
# While you move to another Broker, list both, as in [default, durable] (docs/guides/brokers.md).
# The Trigger for a Broker other than "default" is named sidenote-table-BROKER.
broker: default

# Each Trigger delivers to a secret path of the table server, which accepts only the events of the
# Trigger's own namespace there. The Secret sidenote-table-routes lists the paths.
routes:
  # If false, any sender can claim any namespace, unless extraArgs has --sender.
  enabled: true
  # The secret from which the paths are derived, of at least 32 characters. By default, it is
  # generated at installation, and read from the Secret at each upgrade. Set it if your tool renders
  # the chart without a cluster, as "helm template" and Argo CD do: otherwise each rendering changes
  # all paths, and the events that are in flight are refused.
  key: ""
  # The namespaces that each route may carry, such as {central: [team-a, team-b], gateway: ["*"]}.
  # A name from "namespaces" changes the route of that Trigger. Any other name adds a route for a
  # sender that needs no Broker.
  namespaces: {}

# How the Broker delivers events to the table server. By default, the Trigger retries for over 7
# minutes and then drops the event. A Trigger's delivery replaces the Broker's as a whole, so the
# Broker's dead letter sink does not apply.
delivery:
  # The number of retries, by default 30. Each waits a second longer, so 400 last for 22 hours.
  # Raise it only for a durable Broker (docs/install/production.md).
  retry: null
  # Where events go when their retries run out, as a Knative Destination, such as
  # {ref: {apiVersion: v1, kind: Service, name: dead-letters}} or {uri: "http://dead-letters.ops"}.
  # The namespace of a ref defaults to the release namespace.
  deadLetterSink: {}
  # Leave the Trigger's delivery unset, so that the Broker's retries and dead letter sink apply. If
  # the Broker has neither, events can be lost whenever the table server is down. Mutually
  # exclusive with retry and deadLetterSink.
  inheritFromBroker: false

# The content of a price file (docs/table/usage.md), for the costs in the web UI and in "sidenote usage":
#   currency: USD
#   models:
#     - {model: llama, input: 0.20, output: 0.60}
prices: {}

# The URL that receives the table server's drift events and exchange events. {namespace} stands for
# the namespace of the model, so that no team gets another's events, as in
# "http://broker-ingress.knative-eventing.svc/{namespace}/default". By default, no event is sent.
sink: ""

# Send each exchange to the sink as one event, with its request and response, for a judge
# (docs/table/scores.md#score-with-an-llm-judge). Requires sink, or a SinkBinding.
exchangeEvents: false

# The table server checks the features of predictive models for drift, and counts them in a metric.
drift:
  # How often to check, such as 15m, or 0s for never. Defaults to 1h. With several table servers,
  # the first one checks all models.
  interval: ""

# By default, the image is that of the chart's release, by its digest.
image:
  # Where you have mirrored the release's images, such as your.registry/sidenote. It replaces all but
  # the last part of the repository.
  registry: ""
  # Another image, such as your.registry/table.
  repository: ""
  # Another tag, in place of the release's tag and digest. It may end in @sha256:DIGEST.
  tag: ""
  pullPolicy: ""

# Image pull secrets, such as [{name: my-secret}].
imagePullSecrets: []

serviceAccount:
  # If false, a service account of this name must exist.
  create: true
  name: sidenote-table
  # For workload identity (docs/table/install.md#credentials).
  annotations: {}

# Each table server's volume. It holds the data that has not yet been written to the bucket or
# catalog, or all data if there is neither.
persistence:
  size: 10Gi
  # By default, the cluster's default class. It cannot change after the installation.
  storageClass: ""

# Resource requests and limits of each table server. It adapts to its memory limit.
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 1Gi}

podLabels: {}
podAnnotations: {}

# Scheduling options for the table servers' pods, as in a PodSpec.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Extra arguments for the table server. See "sidenote table --help". Write one on each line, such as
# "- --redact-values=email,card": --set and a list in brackets split an argument at its commas.
extraArgs: []

# Extra environment variables for the table server, such as [{name: AZURE_STORAGE_ACCOUNT, value: company}].
extraEnv: []

# Sources of further variables, such as [{secretRef: {name: my-secret}}] for ICEBERG_CREDENTIAL,
# AWS_ACCESS_KEY_ID or TRINO_PASSWORD.
extraEnvFrom: []

# Extra containers for the pod, such as an authenticating proxy for the team UI.
extraContainers: []

# Extra volumes for the pod, and their mounts in the table server's container.
extraVolumes: []
extraVolumeMounts: []
