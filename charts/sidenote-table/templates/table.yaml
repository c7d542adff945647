{{- /*
The chart has the manifests of the release as they are, in the folder manifests. This writes them once for each table, with the
values.
*/}}
{{- if and (gt (int .Values.tables) 1) (not .Values.catalog) }}
{{- fail "several tables need a catalog, which makes them one: set catalog, or tables=1" }}
{{- end }}
{{- if and .Values.catalog .Values.bucket }}
{{- fail "a catalog has a bucket of its own: leave out bucket" }}
{{- end }}
{{- $digits := splitList "" "0123456789abcdef" }}
{{- $args := .Values.args }}
{{- range $flag, $value := dict "bucket" .Values.bucket "catalog" .Values.catalog "team-by" .Values.teamBy "retention" .Values.retention }}
{{- with $value }}{{ $args = append $args (printf "--%s=%s" $flag .) }}{{ end }}
{{- end }}
{{- if gt (int .Values.tables) 1 }}{{ $args = append $args (printf "--tables=%d" (int .Values.tables)) }}{{ end }}
{{- range $number := until (int .Values.tables) }}
{{- /* The first one has the name that a single one has, and its volume. */}}
{{- $name := ternary "sidenote-table" (printf "sidenote-table-%d" $number) (eq $number 0) }}
{{- /* An agent's events go to one table: its random name begins with one of the table's digits. The first table has all others. */}}
{{- $its := list }}
{{- range $i, $digit := $digits }}
{{- $table := mod $i (int $.Values.tables) }}
{{- if ternary (eq (int $table) $number) (gt (int $table) 0) (gt $number 0) }}
{{- $its = append $its (dict "prefix" (dict "agentinstance" $digit)) }}
{{- end }}
{{- end }}
{{- range regexSplit "(?m)^---$" ($.Files.Get "manifests/table.yaml") -1 }}
{{- $object := fromYaml (regexReplaceAll "(name|app|claimName): sidenote-table" . (printf "${1}: %s" $name)) }}
{{- with $object.Error }}{{ fail . }}{{ end }}
{{- if eq $object.kind "PersistentVolumeClaim" }}
{{- /* It may have exchanges that are nowhere else. */}}
{{- $_ := set $object.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $object.spec.resources.requests "storage" $.Values.storage }}
{{- else if eq $object.kind "Deployment" }}
{{- $container := first $object.spec.template.spec.containers }}
{{- $_ := set $container "args" (concat $container.args $args) }}
{{- $_ := mergeOverwrite $container.resources $.Values.resources }}
{{- $_ := set $object.spec.template.spec "containers" (concat $object.spec.template.spec.containers $.Values.containers) }}
{{- with $.Values.secret }}{{ $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}{{ end }}
{{- else if eq $object.kind "Trigger" }}
{{- $_ := set $object.spec "broker" $.Values.broker }}
{{- if $its }}
{{- $any := dict "any" $its }}
{{- $_ := set $object.spec "filters" (list (ternary (dict "not" $any) $any (eq $number 0))) }}
{{- end }}
{{- range $.Values.namespaces }}
{{- $_ := set $object.metadata "namespace" . }}
{{- $_ := set $object.spec.subscriber.ref "namespace" $.Release.Namespace }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- if and $object.kind (not (and $.Values.namespaces (eq $object.kind "Trigger"))) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
