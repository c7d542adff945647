# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The sidecar's events on the Broker "default", with the attributes that Triggers filter on most.
# Replace "team" with your own metadata. docs/reference/events.md lists all attributes.
#
# Eventing 1.23 stores an EventType as v1beta2, which drops the extension attributes. Each
# description therefore repeats them.
apiVersion: eventing.knative.dev/v1beta3
kind: EventType
metadata:
  name: sidenote-request
spec:
  reference: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}
  description: >-
    A request to a model. Attributes: inferenceservicename, namespace, component, revision,
    agentinstance, agentsequence, subject, correlationid, httpmethod. Optional: genairequestmodel,
    requestid, omitted, sampledrate, team.
  attributes:
  - {name: type, required: true, value: io.kubeflow.serving.inference.request}
  - {name: specversion, required: true}
  - {name: id, required: true}
  - {name: source, required: true}
  - {name: inferenceservicename, required: true}
  - {name: namespace, required: true}
  - {name: component, required: true}
  - {name: revision, required: true}
  - {name: agentinstance, required: true}
  - {name: agentsequence, required: true}
  - {name: subject, required: true}
  - {name: correlationid, required: true}
  - {name: httpmethod, required: true}
  - {name: genairequestmodel, required: false}
  - {name: requestid, required: false}
  - {name: omitted, required: false}
  - {name: sampledrate, required: false}
  - {name: team, required: false}
---
apiVersion: eventing.knative.dev/v1beta3
kind: EventType
metadata:
  name: sidenote-response
spec:
  reference: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}
  description: >-
    The successful response of a model. Attributes: inferenceservicename, namespace, component,
    revision, agentinstance, agentsequence, subject, correlationid, statuscode. Optional:
    durationms, genaiinputtokens, genaioutputtokens, requestid, omitted, sampledrate, team.
  attributes:
  - {name: type, required: true, value: io.kubeflow.serving.inference.response}
  - {name: specversion, required: true}
  - {name: id, required: true}
  - {name: source, required: true}
  - {name: inferenceservicename, required: true}
  - {name: namespace, required: true}
  - {name: component, required: true}
  - {name: revision, required: true}
  - {name: agentinstance, required: true}
  - {name: agentsequence, required: true}
  - {name: subject, required: true}
  - {name: correlationid, required: true}
  - {name: statuscode, required: true}
  # The response to a WebSocket's handshake has no duration.
  - {name: durationms, required: false}
  - {name: genaiinputtokens, required: false}
  - {name: genaioutputtokens, required: false}
  - {name: requestid, required: false}
  - {name: omitted, required: false}
  - {name: sampledrate, required: false}
  - {name: team, required: false}
---
apiVersion: eventing.knative.dev/v1beta3
kind: EventType
metadata:
  name: sidenote-failure
spec:
  reference: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}
  description: >-
    A request that got no usable response. Attributes: inferenceservicename, namespace, component,
    revision, agentinstance, agentsequence, subject, correlationid, durationms, endedby. Optional:
    cancelled, statuscode, genaierrortype, requestid, omitted, sampledrate, team.
  attributes:
  - {name: type, required: true, value: io.kubeflow.serving.inference.failure}
  - {name: specversion, required: true}
  - {name: id, required: true}
  - {name: source, required: true}
  - {name: inferenceservicename, required: true}
  - {name: namespace, required: true}
  - {name: component, required: true}
  - {name: revision, required: true}
  - {name: agentinstance, required: true}
  - {name: agentsequence, required: true}
  - {name: subject, required: true}
  - {name: correlationid, required: true}
  - {name: durationms, required: true}
  - {name: endedby, required: true}
  - {name: cancelled, required: false}
  - {name: statuscode, required: false}
  - {name: genaierrortype, required: false}
  - {name: requestid, required: false}
  - {name: omitted, required: false}
  - {name: sampledrate, required: false}
  - {name: team, required: false}
---
apiVersion: eventing.knative.dev/v1beta3
kind: EventType
metadata:
  name: sidenote-usage
spec:
  reference: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}
  description: >-
    The outcome and token counts of an exchange, if the logger sets usageEvents. Attributes:
    inferenceservicename, namespace, component, revision, agentinstance, sidenotesequence, subject,
    correlationid. Optional: statuscode, genairequestmodel, genaiinputtokens, genaioutputtokens,
    sidenotetokens, sidenoteauxiliary, sidenoteunconfirmed, team.
  attributes:
  - {name: type, required: true, value: io.kubeflow.serving.inference.usage}
  - {name: specversion, required: true}
  - {name: id, required: true}
  - {name: source, required: true}
  - {name: inferenceservicename, required: true}
  - {name: namespace, required: true}
  - {name: component, required: true}
  - {name: revision, required: true}
  - {name: agentinstance, required: true}
  - {name: sidenotesequence, required: true}
  - {name: subject, required: true}
  - {name: correlationid, required: true}
  - {name: statuscode, required: false}
  - {name: genairequestmodel, required: false}
  - {name: genaiinputtokens, required: false}
  - {name: genaioutputtokens, required: false}
  - {name: sidenotetokens, required: false}
  - {name: sidenoteauxiliary, required: false}
  - {name: sidenoteunconfirmed, required: false}
  - {name: team, required: false}
---
apiVersion: eventing.knative.dev/v1beta3
kind: EventType
metadata:
  name: sidenote-report
spec:
  reference: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}
  description: >-
    A sidecar's counts of sent, lost and filtered events. Attributes: inferenceservicename,
    namespace, component, revision, agentinstance, agentsequence.
  attributes:
  - {name: type, required: true, value: io.kubeflow.serving.inference.report}
  - {name: specversion, required: true}
  - {name: id, required: true}
  - {name: source, required: true}
  - {name: inferenceservicename, required: true}
  - {name: namespace, required: true}
  - {name: component, required: true}
  - {name: revision, required: true}
  - {name: agentinstance, required: true}
  - {name: agentsequence, required: true}
