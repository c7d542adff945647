/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"maps"
)

// traits are the constant facts of a protocol.
//
// A field pattern is a path of JSON field names separated by dots, in which * is any field or array element, as in
// "choices.*.message".
type traits struct {
	// routes are the requests that are not inference.
	routes []Route
	// credentials are the patterns of the fields that the API defines as secrets, or noCredentials. An MCP server's
	// secrets can occur anywhere: see APICredentials.
	credentials []string
	// structure lists the patterns of the fields that redaction by name must keep, because the protocol needs them.
	// Examples are roles, token counts and tool definitions.
	structure []string
	// outputRepeats are the patterns of the response fields that repeat the output in a form that redaction cannot
	// read, such as speech. Token lists need not be listed, because package rewrite detects them itself.
	outputRepeats []string
	// partLists maps the name of a list field, such as "content", to the function that joins the texts in that list.
	partLists map[string]partListReader
	// hasWholeFrames is the result of [Protocol.HasWholeFrames].
	hasWholeFrames bool

	// streamsAsArray reports whether an LLM's response that is a JSON array is a stream.
	streamsAsArray bool

	// historyField names the request's list of turns. Only a chat API sets this field and the following ones.
	historyField string
	// partTypes describes the objects in a message, by their field "type".
	partTypes map[string]partType
	// textFields names the fields to display for objects whose type is not in partTypes.
	textFields []string
}

// noCredentials states that an API defines no secrets. A test rejects nil, so that no protocol omits them by mistake.
var noCredentials = []string{}

var traitsByProtocol = func() map[Protocol]*traits {
	all := map[Protocol]*traits{}
	for _, p := range append([]protocol{generic{}}, protocols...) {
		all[p.name()] = new(p.describe())
	}
	return all
}()

// traits returns the protocol's traits, or ProtocolGeneric's if p is unknown. The caller must not modify them.
func (p Protocol) traits() *traits {
	return cmp.Or(traitsByProtocol[p], traitsByProtocol[ProtocolGeneric])
}

func concatLists[P protocol, E any](protocols []P, list func(*traits) []E) []E {
	var all []E
	for _, p := range protocols {
		all = append(all, list(p.name().traits())...)
	}
	return all
}

// mergeMaps calls entries on each protocol's traits, and merges the resulting maps. Protocols that share a key must
// agree on its value.
func mergeMaps[V any](entries func(*traits) map[string]V) map[string]V {
	all := map[string]V{}
	for _, p := range protocols {
		maps.Copy(all, entries(p.name().traits()))
	}
	return all
}

// HistoryField returns the name of a request's list of turns, or "" if the protocol has no chats.
func (p Protocol) HistoryField() string {
	return p.traits().historyField
}
