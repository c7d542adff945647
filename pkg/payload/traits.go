/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// traits are the constant facts of a protocol.
//
// A field pattern is a path of JSON field names separated by dots, in which * is any field or array element, as in
// "choices.*.message".
type traits struct {
	// inferencePaths are the paths at which a POST only asks a model for an answer. A * matches one segment. They are
	// all that replay sends by default, so a path at which a request can change the server must not be among them.
	inferencePaths []string
	// routes are the requests that are not inference.
	routes []Route
	// credentials are the patterns of the fields that the API defines as secrets, or noCredentials. An MCP server's
	// secrets can occur anywhere: see FindRemoteTools.
	credentials []string
	// structure lists the patterns of the fields that redaction by name must keep, because the protocol needs them.
	// Examples are roles, token counts and tool definitions.
	structure []string
	// outputRepeats are the patterns of the response fields that repeat the output in a form that redaction cannot
	// read, such as speech. Token lists need not be listed, because package rewrite detects them itself.
	outputRepeats []string
	// partLists maps the name of a list field, such as "content", to the function that joins the texts in that list.
	partLists map[string]partListReader
	// volatileFields are the patterns of the response fields that differ between two equal answers.
	volatileFields []string
	// hasWholeFrames is the result of [Protocol.HasWholeFrames].
	hasWholeFrames bool

	// streamsAsArray reports whether an LLM's response that is a JSON array is a stream.
	streamsAsArray bool
	// settingAliases maps the names of an LLM's settings to OpenAI's, or to SettingGroup.
	settingAliases map[string]string

	// historyField names the request's list of turns. Only a chatProtocol sets this field and the following ones.
	historyField string
	// modelMarkers are the JSON fields, without white space, that identify a turn as the model's.
	modelMarkers []string
	// naturalEnds are the finish reasons, in lower case, with which the model itself ends an answer.
	naturalEnds []string
	// partTypes describes the objects in a message, by their field "type".
	partTypes map[string]partType
	// textFields names the fields to display for objects whose type is not in partTypes.
	textFields []string
	// hiddenInputs lists the request fields that give the model input beyond the messages and tools, such as Gemini's
	// "cachedContent". Each value says why the decoded request is then incomplete.
	hiddenInputs map[string]llm.Inexactness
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

// SettingGroup marks, in SettingAliases, an object that contains more settings.
const SettingGroup = "{}"

// These facts of all protocols are for readers in other packages, which must not modify them. See the fields of traits.
var (
	SettingAliases = mergeMaps(func(t *traits) map[string]string { return t.settingAliases })
	HiddenInputs   = mergeMaps(func(t *traits) map[string]llm.Inexactness { return t.hiddenInputs })
	InferencePaths = concatLists(append([]protocol{generic{}}, protocols...),
		func(t *traits) []string { return t.inferencePaths })
	// VolatileFields has those of all LLM APIs for each of them, because servers mix them.
	VolatileFields = func() map[Protocol][]string {
		all := map[Protocol][]string{}
		for name, t := range traitsByProtocol {
			if all[name] = t.volatileFields; name.Family() == FamilyLLM {
				all[name] = concatLists(llmProtocols, func(t *traits) []string { return t.volatileFields })
			}
		}
		return all
	}()
)
