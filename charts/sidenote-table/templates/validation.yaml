{{- /* The rules for values that values.schema.json cannot explain. This template renders no object. */}}
{{- if gt (int (include "sidenote-table.servers" .)) 1 }}
{{- if not .Values.catalog }}
{{- fail "tables greater than 1 requires a catalog: set catalog, or set tables=1" }}
{{- end }}
{{- if not .Values.bucket }}
{{- fail "tables greater than 1 requires a bucket, in which the servers share their journal: set bucket, or set tables=1" }}
{{- end }}
{{- if not .Values.broker }}
{{- fail "tables greater than 1 requires a Broker, whose Triggers shard the events: set broker, or set tables=1" }}
{{- end }}
{{- end }}
{{- if and .Values.trino (not .Values.catalog) }}
{{- fail "trino requires a catalog: set catalog, or remove trino" }}
{{- end }}
{{- with .Values.delivery }}
{{- if and .inheritFromBroker (or .deadLetterSink .retry) }}
{{- fail "delivery.inheritFromBroker is mutually exclusive with delivery.retry and delivery.deadLetterSink: remove one, because a Trigger's delivery replaces the Broker's as a whole" }}
{{- end }}
{{- with .deadLetterSink }}
{{- if not (or .ref (regexMatch "^https?://[^/]" (.uri | default ""))) }}
{{- fail "delivery.deadLetterSink has no address: set ref, or set uri to an absolute http or https URL" }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) }}
{{- fail "serviceAccount.annotations requires serviceAccount.create: annotate your own service account instead" }}
{{- end }}
