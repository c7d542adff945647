{{/* The number of table servers, including those that drain. */}}
{{- define "sidenote-table.servers" -}}
{{ add .Values.tables .Values.drainingTables }}
{{- end }}

{{/* The name of a shard's objects. Shard 0 has no suffix, so it keeps its name and volume when shards are added. */}}
{{- define "sidenote-table.name" -}}
sidenote-table{{ if gt . 0 }}-{{ . }}{{ end }}
{{- end }}

{{/* The release's image, which the release script writes to image.txt as REPOSITORY:TAG@DIGEST, with the values applied. */}}
{{- define "sidenote-table.image" -}}
{{- $released := .Files.Get "image.txt" | trim }}
{{- $version := regexFind ":[^:/@]+(@.+)?$" $released }}
{{- $repository := .Values.image.repository | default (trimSuffix $version $released) }}
{{- $_ := required "the chart is not from a release, and knows no image: set image.repository and image.tag" $repository }}
{{- with .Values.image.registry }}{{ $repository = printf "%s/%s" . (base $repository) }}{{ end }}
{{- $repository }}:{{ .Values.image.tag | default (trimPrefix ":" $version) | default .Chart.AppVersion }}
{{- end }}

{{/* The key of the routes. A generated key is stored in the values, so that all templates get the same one. */}}
{{- define "sidenote-table.routeKey" -}}
{{- if not .Values.routes.key }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace "sidenote-table-routes" | dig "data" "key" "" | b64dec }}
{{- $_ := set .Values.routes "key" ($stored | default (randAlphaNum 40)) }}
{{- end }}
{{- .Values.routes.key }}
{{- end }}

{{/*
The secret path of a route, for a list of the root context and the route's name. Helm has no HMAC. Half of a hash cannot
be extended to the hash of a longer name.
*/}}
{{- define "sidenote-table.routePath" -}}
/{{ printf "%s:%s" (include "sidenote-table.routeKey" (first .)) (last .) | sha256sum | trunc 32 }}
{{- end }}

{{/*
The filters of a shard's Trigger, for a list of the root context and the shard.

Events are sharded by the first hex digit of their random agentinstance attribute, so all events of an agent reach the
same table server. Shard 0 lists the prefixes of all other shards and negates the filter, so it receives the remainder.

The digits descend, so that one list is never the beginning of another. The Kafka Broker ignores an update that only
removes the end of a list. It also keeps a removed filter in force, so a single server gets one that matches everything.
*/}}
{{- define "sidenote-table.filters" -}}
{{- $tables := int (first .).Values.tables }}
{{- $shard := last . }}
{{- $prefixes := list }}
{{- range $digit := untilStep 15 -1 -1 }}
{{- $owner := int (mod $digit $tables) }}
{{- if ternary (ne $owner 0) (eq $owner $shard) (eq $shard 0) }}
{{- $prefixes = append $prefixes (dict "prefix" (dict "agentinstance" (printf "%x" $digit))) }}
{{- end }}
{{- end }}
{{- if eq $tables 1 -}}
- cesql: EXISTS type
{{- else if eq $shard 0 -}}
- not: {any: {{ toJson $prefixes }}}
{{- else -}}
- any: {{ toJson $prefixes }}
{{- end }}
{{- end }}
