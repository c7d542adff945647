{{- /*
The chart bundles the unmodified release manifests in its manifests directory. This template applies the values to them.
*/}}
{{- /* The pods would exit at startup. */}}
{{- $minVersion := .Values.kubernetesMinVersion | default "1.34.0" }}
{{- if not (semverCompare (printf ">=%s-0" $minVersion) .Capabilities.KubeVersion.Version) }}
{{- fail (printf "Kubernetes %s is older than %s: set kubernetesMinVersion to the cluster's version, such as 1.33.0" .Capabilities.KubeVersion.Version $minVersion) }}
{{- end }}
{{- $manifests := $.Files.Get "manifests/release.yaml" }}
{{- if .Values.inferenceService }}
{{- $manifests = printf "%s\n---\n%s" $manifests ($.Files.Get "manifests/inferenceservice.yaml") }}
{{- end }}
{{- $manifests = replace "sidenote-system" .Release.Namespace $manifests }}
{{- with (.Values.image).registry }}
{{- $manifests = regexReplaceAll "[^\\s\"]+/([^\\s/]+@sha256:)" $manifests (printf "%s/${1}" .) }}
{{- end }}
{{- $data := dict "config-agent" .Values.agent "config-logger" .Values.logger }}
{{- range regexSplit "(?m)^---$" $manifests -1 }}
{{- $object := fromYaml . }}
{{- with $object.Error }}{{ fail . }}{{ end }}
{{- $kind := get $object "kind" }}
{{- $name := dig "metadata" "name" "" $object }}
{{- if eq $kind "CustomResourceDefinition" }}
{{- /* Keep CRDs on uninstall: deleting a CRD deletes all of its custom resources. */}}
{{- $_ := set $object.metadata.annotations "helm.sh/resource-policy" "keep" }}
{{- else if eq $kind "ConfigMap" }}
{{- $_ := mergeOverwrite $object.data (get $data $name | default dict) }}
{{- else if eq $kind "Deployment" }}
{{- $pod := $object.spec.template.spec }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}{{ $_ := set $pod $field . }}{{ end }}
{{- end }}
{{- with $.Values.affinity }}{{ $_ := set $pod "affinity" (merge (deepCopy .) (get $pod "affinity" | default dict)) }}{{ end }}
{{- with get $.Values.replicas $name }}{{ $_ := set $object.spec "replicas" . }}{{ end }}
{{- $container := first $pod.containers }}
{{- with $.Values.kubernetesMinVersion }}
{{- $_ := set $container "env" (append $container.env (dict "name" "KUBERNETES_MIN_VERSION" "value" .)) }}
{{- end }}
{{- $resources := get $.Values.resources $name | default dict }}
{{- $_ := mergeOverwrite $container.resources $resources }}
{{- $memory := dig "limits" "memory" "" $resources }}
{{- range $container.env }}
{{- if and (eq .name "GOMEMLIMIT") (regexMatch "^[0-9]+[MG]i$" $memory) }}
{{- /* Set GOMEMLIMIT to 80% of the limit: 819 MiB per GiB, or 819 KiB per MiB. */}}
{{- $_ := set . "value" (printf "%d%s" (mul 819 (regexFind "[0-9]+" $memory)) (hasSuffix "Gi" $memory | ternary "MiB" "KiB")) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* Skip the Namespace, which Helm manages. */}}
{{- if not (has $kind (list "" "Namespace")) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
