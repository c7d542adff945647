/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// DecodesBodies reports whether events say what the bodies at a path are about: those of language models, and of servers
// of tools.
func DecodesBodies(path string) bool { return llm.Operation(path) != "" || IsMCPPath(path) }

// IsMCPPath reports whether a path is that of a server of the Model Context Protocol. It takes messages of JSON-RPC, and
// answers each with one, or with a stream that ends in it.
func IsMCPPath(path string) bool { return strings.HasSuffix(strings.TrimSuffix(path, "/"), "/mcp") }

// message is one of JSON-RPC, as far as events say it.
type message struct {
	Method string
	Params struct{ Name string }
	Result *struct{ IsError bool }
	Error  *struct{ Code json.Number }
}

// callOf returns the attributes of a request to a server of tools. Names follow OpenTelemetry's mcp.method.name and
// gen_ai.tool.name.
func callOf(request []byte) (call []Attribute) {
	var m message
	_ = json.Unmarshal(request, &m)
	if m.Method != "tools/call" {
		m.Params.Name = "" // It is that of a prompt.
	}
	for _, a := range [...]Attribute{{"mcpmethod", m.Method}, {"genaitool", m.Params.Name}} {
		if a.Value != "" && metadata.ValidateValue(a.Value) == nil {
			call = append(call, a)
		}
	}
	return call
}

// outcomeOf reads the answer to a call: whether it is there, and OpenTelemetry's error.type if the call failed.
func outcomeOf(answer []byte) (complete bool, failure string) {
	var m message
	_ = json.Unmarshal(answer, &m)
	for line := range bytes.Lines(answer) {
		if data, is := bytes.CutPrefix(line, []byte("data:")); is {
			_ = json.Unmarshal(data, &m)
		}
	}
	switch {
	case m.Error != nil:
		return true, cmp.Or(m.Error.Code.String(), "_OTHER")
	case m.Result != nil && m.Result.IsError:
		return true, "tool_error"
	}
	return m.Result != nil, ""
}
