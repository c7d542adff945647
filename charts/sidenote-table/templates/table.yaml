{{- /*
The chart bundles the unmodified release manifests in its manifests directory. This template applies the values to them
and renders one copy per table server.
*/}}
{{- $servers := int (add .Values.tables .Values.drainingTables) }}
{{- if and (gt $servers 1) (not .Values.catalog) }}
{{- fail "tables greater than 1 requires a catalog: set catalog, or set tables=1" }}
{{- end }}
{{- if and (gt $servers 1) (not .Values.bucket) }}
{{- fail "tables greater than 1 requires a bucket, in which the servers share their journal: set bucket, or set tables=1" }}
{{- end }}
{{- if and .Values.trino (not .Values.catalog) }}
{{- fail "trino requires a catalog: set catalog, or remove trino" }}
{{- end }}
{{- if and (gt $servers 1) (not .Values.broker) }}
{{- fail "tables greater than 1 requires a Broker, whose Triggers shard the events: set broker, or set tables=1" }}
{{- end }}
{{- $brokers := ternary (list .Values.broker) .Values.broker (kindIs "string" .Values.broker) }}
{{- $manifestFile := ternary "manifests/table-direct.yaml" "manifests/table.yaml" (empty .Values.broker) }}
{{- $delivery := .Values.delivery | default dict }}
{{- $deadLetterSink := deepCopy ($delivery.deadLetterSink | default dict) }}
{{- if and $delivery.inheritFromBroker (or $deadLetterSink $delivery.retry) }}
{{- fail "delivery.inheritFromBroker is mutually exclusive with delivery.retry and delivery.deadLetterSink: remove one, because a Trigger's delivery replaces the Broker's as a whole" }}
{{- end }}
{{- if and $deadLetterSink (not $deadLetterSink.ref) (not (regexMatch "^https?://[^/]" ($deadLetterSink.uri | default ""))) }}
{{- fail "delivery.deadLetterSink has no address: set ref, or set uri to an absolute http or https URL" }}
{{- end }}
{{- /* Knative would look for the sink in the namespace of each Trigger. */}}
{{- with $deadLetterSink.ref }}{{ $_ := set . "namespace" (.namespace | default $.Release.Namespace) }}{{ end }}
{{- $hexDigits := splitList "" "0123456789abcdef" }}
{{- $args := .Values.args }}
{{- $drift := .Values.drift | default dict }}
{{- range $flag, $value := dict "bucket" .Values.bucket "catalog" .Values.catalog "trino" .Values.trino "team-by" .Values.teamBy "retention" .Values.retention "body-retention" .Values.bodyRetention "sink" .Values.sink "drift-interval" $drift.interval }}
{{- with $value }}{{ $args = append $args (printf "--%s=%s" $flag .) }}{{ end }}
{{- end }}
{{- if .Values.exchangeEvents }}{{ $args = append $args "--exchange-events" }}{{ end }}
{{- if gt $servers 1 }}{{ $args = append $args (printf "--tables=%d" $servers) }}{{ end }}
{{- $routesSecret := "sidenote-table-routes" }}
{{- $routePaths := dict }}
{{- $routesFile := "" }}
{{- if .Values.routes.enabled }}
{{- $storedKey := dig "data" "key" "" (lookup "v1" "Secret" .Release.Namespace $routesSecret) | b64dec }}
{{- $key := coalesce .Values.routes.key $storedKey (randAlphaNum 40) }}
{{- $routes := dict }}
{{- range .Values.namespaces | default (list .Release.Namespace) }}{{ $_ := set $routes . (list .) }}{{ end }}
{{- range $route, $namespaces := .Values.routes.namespaces }}{{ $_ := set $routes $route $namespaces }}{{ end }}
{{- range $route, $namespaces := $routes }}
{{- /* Helm has no HMAC. Half of a hash cannot be extended to the hash of a longer name. */}}
{{- $path := printf "%s:%s" $key $route | sha256sum | trunc 32 | printf "/%s" }}
{{- $_ := set $routePaths $route $path }}
{{- $routesFile = printf "%s%s %s %s\n" $routesFile $route $path (join "," $namespaces) }}
{{- end }}
{{- $args = append $args "--routes=/etc/sidenote/routes/routes" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $routesSecret }}
data:
  key: {{ b64enc $key | quote }}
  routes: {{ b64enc $routesFile | quote }}
{{- end }}
{{- with .Values.prices }}
{{- $args = append $args "--prices=/etc/sidenote/prices/prices.yaml" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: sidenote-table-prices
data:
  prices.yaml: {{ toYaml . | quote }}
{{- end }}
{{- range $shard := until $servers }}
{{- /* The first shard has no suffix, so that it keeps its name and volume when shards are added. */}}
{{- $name := ternary "sidenote-table" (printf "sidenote-table-%d" $shard) (eq $shard 0) }}
{{- /*
Events are sharded by the first hex digit of their random agentinstance attribute, so all events of an agent reach the
same table server. Shard 0 lists the prefixes of all other shards and negates the filter, so it receives the remainder.

The digits descend, so that one list is never the beginning of another. The Kafka Broker ignores an update that only
removes the end of a list.
*/}}
{{- $prefixFilters := list }}
{{- range $i, $digit := $hexDigits }}
{{- $digitShard := mod $i (int $.Values.tables) }}
{{- if ternary (eq (int $digitShard) $shard) (gt (int $digitShard) 0) (gt $shard 0) }}
{{- $prefixFilters = prepend $prefixFilters (dict "prefix" (dict "agentinstance" $digit)) }}
{{- end }}
{{- end }}
{{- range regexSplit "(?m)^---$" ($.Files.Get $manifestFile) -1 }}
{{- $object := fromYaml (regexReplaceAll "(name|app|claimName): sidenote-table" . (printf "${1}: %s" $name)) }}
{{- with $object.Error }}{{ fail . }}{{ end }}
{{- if eq $object.kind "PersistentVolumeClaim" }}
{{- /* Keep the volume on uninstall: it may hold the only copy of some exchanges. */}}
{{- $_ := set $object.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $object.spec.resources.requests "storage" $.Values.storage }}
{{- else if eq $object.kind "Deployment" }}
{{- $container := first $object.spec.template.spec.containers }}
{{- if $.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- /* OpenShift assigns a group from the namespace's range, and refuses any other. */}}
{{- $_ := unset $object.spec.template.spec.securityContext "fsGroup" }}
{{- end }}
{{- $shardArgs := ternary (list (printf "--shard=%d" $shard)) (list) (gt $servers 1) }}
{{- $_ := set $container "args" (concat $container.args $args $shardArgs) }}
{{- $_ := mergeOverwrite $container.resources $.Values.resources }}
{{- $_ := set $object.spec.template.spec "containers" (concat $object.spec.template.spec.containers $.Values.containers) }}
{{- $_ := set $object.spec.template.spec "volumes" (concat $object.spec.template.spec.volumes $.Values.volumes) }}
{{- if $routesFile }}
{{- $pod := $object.spec.template }}
{{- $secret := dict "secretName" $routesSecret "items" (list (dict "key" "routes" "path" "routes")) }}
{{- $_ := set $pod.spec "volumes" (append $pod.spec.volumes (dict "name" "routes" "secret" $secret)) }}
{{- $mount := dict "name" "routes" "mountPath" "/etc/sidenote/routes" "readOnly" true }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts $mount) }}
{{- /* The table server reads its routes only when it starts. */}}
{{- $_ := set $pod.metadata "annotations" (dict "checksum/routes" (sha256sum $routesFile)) }}
{{- end }}
{{- with $.Values.prices }}
{{- $pod := $object.spec.template }}
{{- $volume := dict "name" "prices" "configMap" (dict "name" "sidenote-table-prices") }}
{{- $_ := set $pod.spec "volumes" (append $pod.spec.volumes $volume) }}
{{- $mount := dict "name" "prices" "mountPath" "/etc/sidenote/prices" "readOnly" true }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts $mount) }}
{{- /* The table server reads its prices only when it starts. */}}
{{- $_ := merge $pod.metadata (dict "annotations" (dict "checksum/prices" (toYaml . | sha256sum))) }}
{{- end }}
{{- with $.Values.secret }}{{ $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}{{ end }}
{{- else if and $.Values.namespaces (eq (dig "metadata" "name" "" $object) "sidenote-table-direct") }}
{{- $expression := dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" $.Values.namespaces }}
{{- $peer := dict "namespaceSelector" (dict "matchExpressions" (list $expression)) }}
{{- $_ := set (first $object.spec.ingress) "from" (list $peer) }}
{{- else if and (eq $object.kind "Trigger") (ge $shard (int $.Values.tables)) }}
{{- /* A draining server gets no events. */}}
{{- continue }}
{{- else if eq $object.kind "Trigger" }}
{{- with $delivery.retry }}{{ $_ := set $object.spec.delivery "retry" (int .) }}{{ end }}
{{- with $deadLetterSink }}{{ $_ := set $object.spec.delivery "deadLetterSink" . }}{{ end }}
{{- if $delivery.inheritFromBroker }}{{ $_ := unset $object.spec "delivery" }}{{ end }}
{{- if $prefixFilters }}
{{- $anyFilter := dict "any" $prefixFilters }}
{{- $_ := set $object.spec "filters" (list (ternary (dict "not" $anyFilter) $anyFilter (eq $shard 0))) }}
{{- end }}
{{- range $namespace := $.Values.namespaces | default (list $.Release.Namespace) }}
{{- with get $routePaths $namespace }}{{ $_ := set $object.spec.subscriber "uri" . }}{{ end }}
{{- if $.Values.namespaces }}
{{- $_ := set $object.metadata "namespace" $namespace }}
{{- $_ := set $object.spec.subscriber.ref "namespace" $.Release.Namespace }}
{{- end }}
{{- range $broker := $brokers }}
{{- /* A Trigger's name depends only on its Broker, so adding or removing another Broker does not recreate it. */}}
{{- $_ := set $object.metadata "name" (ternary $name (printf "%s-%s" $name $broker) (eq $broker "default")) }}
{{- $_ := set $object.spec "broker" $broker }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $object.kind (ne $object.kind "Trigger") }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
