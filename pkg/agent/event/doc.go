/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package event builds the CloudEvents SDK's events from HTTP exchanges, and encodes them.
//
// # Structure
//
// A [Builder] passes each body through four steps, in this order:
//
//	bodyDecoder         decompresses the body, merges a stream, and reads its fields (content.go, stream.go)
//	attributeSources    adds the attributes from headers and fields, within their total size (sources.go)
//	assembler           makes the event, and adds the sidecar's identity (assemble.go, template.go)
//	eventRedactor       applies the masking, the redaction rules and the pseudonyms (redact.go, pseudonyms.go)
//
// The Builder itself decides which events an exchange has. It has five more parts:
//
//	eventSettings       the settings, and the decisions that depend on nothing else (settings.go)
//	attributePolicy     the denied values, the user's metadata, and the limit for all headers (limit.go, claims.go)
//	conditionMatcher    the conditions of sampling.always (conditions.go)
//	restrictor          makes the events that other settings have built comply with these (restrict.go)
//	usageDeduplicator   the IDs of the background responses whose tokens have been counted (llm.go)
//
// Each part holds only the parts that it uses, and none refers to the Builder.
//
// All state of one exchange is in an [Exchange], its two [Body] values and its [Response]. An [HTTPMessage] is an
// encoded event (http.go, json.go).
//
// # Concurrency
//
// The package has no lock. A Builder and its parts do not change once they are in use, except for usageDeduplicator,
// which uses atomic operations. The events of one exchange must be built by one goroutine at a time, because they
// depend on each other. A [Decompressor] is not safe for concurrent use.
package event
