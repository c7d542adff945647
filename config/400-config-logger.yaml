# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v1
kind: ConfigMap
metadata:
  name: config-logger
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: logger
    app.kubernetes.io/version: devel
  annotations:
    knative.dev/example-checksum: "42a409cd"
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
    #
    # Running sidecars pick up changes within about ten seconds.

    # default-sink receives the events of loggers that specify no sink. It is a
    # Knative Destination with a ref or a uri. A ref without a namespace is resolved
    # in the namespace of the logged service.
    default-sink: |
      ref:
        apiVersion: eventing.knative.dev/v1
        kind: Broker
        name: default

    # payload controls whether events may include request and response bodies: All
    # or None. None overrides the setting of every logger. Events are still sent,
    # with all of their attributes.
    payload: All

    # redact lists what every sidecar replaces in bodies before they leave the pod:
    # the names of fields, kinds of values, and patterns as NAME=REGEXP. The rules
    # add to those of each logger. An example is {fields: [salary], values: [email]}.
    redact: ""

    # denied-annotations is a whitespace-separated list of patterns for annotation
    # keys, label keys and header names that must not be logged. "*" matches any
    # sequence of characters, and matching is case-insensitive. Setting this option
    # replaces the default list.
    #
    # The webhook rejects a logger that lists a denied key. If an existing logger
    # lists one, the attribute is omitted from its events.
    denied-annotations: |
      kubectl.kubernetes.io/*
      *password*
      *passwd*
      *passphrase*
      *pwd*
      *secret*
      *token*
      *credential*
      *private*
      *accesskey*
      *access-key*
      *access_key*
      *access.key*
      *authorization*
      *bearer*
      *cookie*
      *jwt*
      *apikey*
      *api-key*
      *api_key*
      *api.key*
      *connectionstring*
      *connection-string*
      *connection_string*
      *connection.string*

    # denied-values is a list of RE2 regular expressions, one per line, for values
    # that must not be logged, whether they come from an annotation, a label, a
    # header or a literal value. A pattern can match anywhere in a value. Setting
    # this option replaces the default list, which matches private keys, bearer
    # tokens, JSON Web Tokens and the API keys of common providers. The limit is 64
    # patterns of 512 bytes each.
    denied-values: |
      -----BEGIN [A-Z0-9 ]*PRIVATE KEY
      (?i)\bbearer\s+[a-z0-9._~+/-]{16,}
      eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]*\.[A-Za-z0-9_-]{8,}
      \b(AKIA|ASIA|ABIA|ACCA)[A-Z0-9]{16}
      AIza[A-Za-z0-9_-]{35}
      ya29\.[A-Za-z0-9_-]{20,}
      AccountKey=[A-Za-z0-9+/]{40,}
      [?&]sig=[A-Za-z0-9%+/_-]{40,}
      gh[pousr]_[A-Za-z0-9]{36,}
      github_pat_[A-Za-z0-9_]{22,}
      glpat-[A-Za-z0-9_-]{20,}
      \bxox[a-z]-[A-Za-z0-9-]{10,}
      \bhf_[A-Za-z0-9]{30,}
      \bsk-[A-Za-z0-9_-]{32,}
      \b[rs]k_live_[A-Za-z0-9]{16,}

    # allowed-audiences is a whitespace-separated list of additional OIDC audiences
    # for which a sink may receive a token of the model's service account. A sink's
    # own audience is always allowed. That is <group>/<kind>/<namespace>/<name> of
    # the referenced object, as Knative Eventing assigns it to Brokers, channels and
    # sinks.
    #
    # WARNING: Anyone who can update the status of a sink can obtain a token for any
    # audience in this list, and use it to authenticate as the model.
    allowed-audiences: ""

    # cross-namespace-sinks is the policy for a sink or dead letter sink that refers
    # to an object in another namespace:
    # - review: the webhook checks that the requesting user can get the object.
    #   Sinks that were already admitted keep working.
    # - allowed: all namespaces are allowed.
    # - denied: such sinks are rejected, and existing ones stop receiving events.
    #   This does not bind a ClusterLoggerBinding.
    # The default sink is exempt. For sinks given as a URI, see allowed-uri-hosts.
    cross-namespace-sinks: "review"

    # allowed-uri-hosts is a whitespace-separated list of patterns, such as
    # *.example.com, for the host of a sink given as uri or url. "*" matches any
    # sequence of characters. The list also applies to cluster-local hosts: add
    # *.svc, and the same with your cluster's domain, to allow them. If it is
    # empty, all hosts are allowed. It also applies to the host behind a Service of
    # type ExternalName.
    #
    # The webhook rejects sinks with any other host, and existing ones stop
    # receiving events. The default sink is exempt.
    allowed-uri-hosts: ""
