{{- $servers := int (include "sidenote-table.servers" .) }}
{{- $flags := pick .Values "bucket" "catalog" "trino" "teamBy" "retention" "bodyRetention" "sink" }}
{{- $_ := set $flags "driftInterval" (.Values.drift | default dict).interval }}
{{- range $shard := until $servers }}
{{- $name := include "sidenote-table.name" $shard }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
spec:
  # Only one process may write to the volume at a time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels:
        app: {{ $name }}
        app.kubernetes.io/name: sidenote
        app.kubernetes.io/component: table
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if or $.Values.routes.enabled $.Values.prices $.Values.podAnnotations }}
      annotations:
        {{- /* The table server reads its routes and prices only when it starts. */}}
        {{- if $.Values.routes.enabled }}
        checksum/routes: {{ include (print $.Template.BasePath "/secret.yaml") $ | sha256sum | quote }}
        {{- end }}
        {{- with $.Values.prices }}
        checksum/prices: {{ toYaml . | sha256sum | quote }}
        {{- end }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    spec:
      serviceAccountName: {{ $.Values.serviceAccount.name | quote }}
      automountServiceAccountToken: false
      # A shutdown takes up to 10 s to drain requests, 20 s to flush the head, and 10 s to send spans and events.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        {{- /* OpenShift assigns a group from the namespace's range, and refuses any other. */}}
        {{- if not ($.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
        fsGroup: 65532
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: table
          image: {{ include "sidenote-table.image" $ | quote }}
          {{- with $.Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - table
            - --dir=/data
            # The web UI listens on localhost, so only port forwarding reaches it.
            - --ui-token=false
            {{- range $key, $value := $flags }}
            {{- /* An empty retention ends the one that the table remembers. */}}
            {{- if or $value (and (has $key (list "retention" "bodyRetention")) (kindIs "string" $value)) }}
            - {{ printf "--%s=%s" (kebabcase $key) $value | quote }}
            {{- end }}
            {{- end }}
            {{- if $.Values.exchangeEvents }}
            - --exchange-events
            {{- end }}
            {{- if gt $servers 1 }}
            - --tables={{ $servers }}
            - --shard={{ $shard }}
            {{- end }}
            {{- if $.Values.routes.enabled }}
            - --routes=/etc/sidenote/routes/routes
            {{- end }}
            {{- if $.Values.prices }}
            - --prices=/etc/sidenote/prices/prices.yaml
            {{- end }}
            {{- with $.Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - {name: TMPDIR, value: /data}
            {{- with $.Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $.Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports: [{name: events, containerPort: 8080}]
          readinessProbe:
            httpGet: {path: /healthz, port: events}
          {{- with $.Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: issuer-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- if $.Values.routes.enabled }}
            - {name: routes, mountPath: /etc/sidenote/routes, readOnly: true}
            {{- end }}
            {{- if $.Values.prices }}
            - {name: prices, mountPath: /etc/sidenote/prices, readOnly: true}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $.Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ $name }}}
        # The server shows this token only to an OIDC issuer that demands one for its keys. Its account has no role.
        - name: issuer-token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        {{- if $.Values.routes.enabled }}
        - name: routes
          secret:
            secretName: sidenote-table-routes
            items: [{key: routes, path: routes}]
        {{- end }}
        {{- if $.Values.prices }}
        - name: prices
          configMap: {name: sidenote-table-prices}
        {{- end }}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
{{- end }}
