/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import "strings"

// reservedPrefix covers the attributes that Knative Brokers add during delivery, such as knativearrivaltime and
// knativeerrorcode.
const reservedPrefix = "knative"

// OmittedAttributes is the name of the extension that lists the attributes that the agent could not add to an event.
const OmittedAttributes = "omittedattributes"

// BodyAttributes is the name of the extension that lists the attributes that the agent took from an omitted request,
// each with its field in the body. It has the form of a URL query, such as "userid=metadata.user_id".
const BodyAttributes = "bodyattributes"

// Unpaired is the name of the extension that is "true" if the agent sends no other event for the same exchange.
const Unpaired = "unpaired"

// ShedEvents is the name of the extension that counts the earlier gaps in the sequence numbers for which sampledrate
// makes up. Only the first event of an exchange has it.
const ShedEvents = "shedevents"

// Unsplit is the name of the extension that says why the messages of a connection were not logged one by one.
const Unsplit = "unsplit"

// ClientTraceParent is the name of the extension that repeats traceparent. The RabbitMQ Broker takes traceparent and
// tracestate for its own, and does not deliver them (eventing-rabbitmq, NewMessageFromDelivery in pkg/rabbit).
const ClientTraceParent = "clienttraceparent"

var reservedNames = toSet(
	// CloudEvents 1.0 context attributes, and the data field of the JSON format.
	"id", "source", "specversion", "type", "datacontenttype", "dataschema", "subject", "time", "data",
	// Documented CloudEvents extensions.
	"authtype", "authid", "authclaims",
	"correlationid", "causationid",
	"dataref", "dataclassification", "dataregulation", "datacategory",
	"deprecated", "deprecationfrom", "deprecationsunset", "deprecationmigration",
	"expirytime", "partitionkey", "recordedtime", "sampledrate", "sequence", "sequencetype",
	"severitytext", "severitynumber",
	"traceparent", "tracestate",
	// Attributes that the agent sets (docs/reference/events.md).
	"agentchain", "agenthops", "agentinstance", "agentsequence",
	"clientrequestid", ClientTraceParent, "component", "durationms", EncodedAttributes, "grpcstatus",
	BodyAttributes, DerivedFrom,
	"genaicachedtokens", "genaicachewritetokens", "genaierrortype", "genaifinishreasons", "genaifirstchunkms",
	"genaifirsttokenms", "genaiinputtokens", "genaioperation", "genaioutputtokens", "genaireasoningtokens",
	"genairequestmodel", "genairesponsemodel", "genaitool",
	"httpmethod", "inferenceheaderlen", "inferenceservicename", "mcpmethod", "merged", "namespace",
	"omitted", OmittedAttributes, "partial", "requestid", "revision", ShedEvents, "statuscode", Unpaired, Unsplit,
	"urlquery", "urlquerypartial",
	// Attributes that other payload loggers set. Reusing them would confuse a subscriber that receives both.
	"annotations", "endpoint", "metadata", "modelid", "protocol",
)

// IsReserved reports whether name is unavailable for metadata because CloudEvents, Knative, Sidenote or another
// payload logger uses it.
func IsReserved(name string) bool {
	return reservedNames[name] || strings.HasPrefix(name, reservedPrefix)
}

func toSet(names ...string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
