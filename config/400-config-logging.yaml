# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v1
kind: ConfigMap
metadata:
  name: config-logging
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: logging
    app.kubernetes.io/version: devel
  annotations:
    knative.dev/example-checksum: "2ee4ed6a"
data:
  _example: |
    ################################
    #                              #
    #    EXAMPLE CONFIGURATION     #
    #                              #
    ################################

    # This block is documentation and has no effect. It shows the available options
    # and their defaults. To change an option, copy it out of this block and
    # unindent it into the data block.

    # zap-logger-config configures the logs of the controllers and the webhook. It
    # is a go.uber.org/zap Config in JSON.
    zap-logger-config: |
      {
        "level": "info",
        "development": false,
        "outputPaths": ["stdout"],
        "errorOutputPaths": ["stderr"],
        "encoding": "json",
        "encoderConfig": {
          "timeKey": "timestamp",
          "levelKey": "severity",
          "nameKey": "logger",
          "callerKey": "caller",
          "messageKey": "message",
          "stacktraceKey": "stacktrace",
          "lineEnding": "",
          "levelEncoder": "",
          "timeEncoder": "iso8601",
          "durationEncoder": "",
          "callerEncoder": ""
        }
      }

    # loglevel.<component> overrides the log level of one component. Changes take
    # effect immediately.
    loglevel.controller: "info"
    loglevel.webhook: "info"
