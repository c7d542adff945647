{{- $brokers := ternary (list .Values.broker) .Values.broker (kindIs "string" .Values.broker) | compact }}
{{- $delivery := .Values.delivery | default dict }}
{{- $deadLetterSink := deepCopy ($delivery.deadLetterSink | default dict) }}
{{- /* Knative would look for the sink in the namespace of each Trigger. */}}
{{- with $deadLetterSink.ref }}{{ $_ := set . "namespace" (.namespace | default $.Release.Namespace) }}{{ end }}
{{- /* A draining server gets no Trigger. */}}
{{- range $shard := until (int .Values.tables) }}
{{- $name := include "sidenote-table.name" $shard }}
{{- range $namespace := $.Values.namespaces | default (list $.Release.Namespace) }}
{{- range $broker := $brokers }}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  {{- /* The name depends only on the Trigger's own Broker, so adding or removing another does not recreate it. */}}
  name: {{ $name }}{{ if ne $broker "default" }}-{{ $broker }}{{ end }}
  {{- if $.Values.namespaces }}
  namespace: {{ quote $namespace }}
  {{- end }}
  annotations:
    # Otherwise the RabbitMQ Broker sends one event at a time, and each waits for the table server's disk.
    rabbitmq.eventing.knative.dev/parallelism: "32"
spec:
  broker: {{ quote $broker }}
  filters:
    {{- include "sidenote-table.filters" (list $ $shard) | nindent 4 }}
  {{- if not $delivery.inheritFromBroker }}
  delivery:
    retry: {{ $delivery.retry | default 30 | int }}
    backoffPolicy: linear
    backoffDelay: PT1S
    {{- with $deadLetterSink }}
    deadLetterSink:
      {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- end }}
  subscriber:
    ref:
      apiVersion: v1
      kind: Service
      name: {{ $name }}
      {{- if $.Values.namespaces }}
      namespace: {{ quote $.Release.Namespace }}
      {{- end }}
    {{- if $.Values.routes.enabled }}
    uri: {{ include "sidenote-table.routePath" (list $ $namespace) }}
    {{- else }}
    uri: /
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
