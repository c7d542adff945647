# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, name: logged}
  logger: {}
{{- range list "logged" "plain" }}
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: {{ . }}}
spec:
  template:
    {{- if $.Values.nameRevision }}
    metadata: {name: {{ . }}-{{ $.Values.version }}}
    {{- end }}
    spec:
      containers:
      - image: {{ $.Values.image }}
        env:
        - {name: VERSION, value: {{ $.Values.version }}}
        # Helm creates the binding after the service, which must not be ready by then.
        - {name: MODEL_LISTEN_DELAY, value: 5s}
{{- end }}
