{{- /*
Each table server has a key of its own, which signs its seals. A key is never replaced or dropped, not even with its
shard or the release, because another key would begin another chain.
*/}}
{{- if and .Values.signingKeys.enabled (not .Values.signingKeys.secret) }}
{{- $name := "sidenote-table-signing-keys" }}
{{- $keys := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- range $shard := until (int .Values.tables) }}
{{- $entry := printf "shard-%d.pem" $shard }}
{{- if not (hasKey $keys $entry) }}{{ $_ := set $keys $entry (genPrivateKey "ed25519" | b64enc) }}{{ end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- toYaml $keys | nindent 2 }}
{{ end }}
