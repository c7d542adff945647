/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	maxTools      = 1000
	maxParameters = 200
)

var schemaPaths = append([]string{"function.parameters"}, payload.SchemaFields...)

// addTools adds the elements of a list of tools. namespace is the object that contains the list, or zero.
func addTools(p *payload.Payload, tools, namespace gjson.Result) {
	namespaceName := jsonview.Label(namespace.Get("name"))
	namespaceDescription := strutil.ValidUTF8(namespace.Get("description").Str)
	for _, definition := range jsonview.Elements(tools) {
		if definition.Get("type").Str == "namespace" && !namespace.Exists() {
			addTools(p, definition.Get("tools"), definition)
			continue
		}
		if len(p.Tools) == maxTools {
			p.Truncated = true
			return
		}
		definition = gjson.Parse(strutil.ValidUTF8(jsonview.Compact(definition.Raw)))
		tool := llm.Tool{
			Name: jsonview.Label(jsonview.FirstField(definition, "function.name", "custom.name", "name", "type")),
			Description: strutil.ValidUTF8(
				jsonview.FirstField(definition, "function.description", "custom.description", "description").Str),
			Type:       cmp.Or(jsonview.Label(definition.Get("type")), "function"),
			Definition: definition.Raw,
			Namespace:  namespaceName, NamespaceDescription: namespaceDescription,
		}
		namespaceDescription = ""
		schema := jsonview.FirstField(definition, schemaPaths...)
		if schema.IsObject() && jsonview.IsValid(schema.Raw) {
			tool.Schema = schema.Raw
		}
		isNamedFunction := tool.Type == "function" && tool.Name != ""
		isFunction := isNamedFunction || jsonview.HasAnyField(definition, "function", "input_schema")
		switch {
		case tool.Type == "custom" && !isFunction:
			tool.Schema = customToolSchema(definition)
		case !isFunction:
			tool.Inexact = llm.Annotation
		case schema.Exists() && tool.Schema == "":
			tool.Inexact = llm.Unreadable
		}
		p.Tools = append(p.Tools, tool)
	}
}

// customToolSchema returns a JSON schema with one string argument for a tool that takes free text, because chat
// templates support only functions. The tool's grammar becomes the argument's description.
func customToolSchema(tool gjson.Result) string {
	grammar := jsonview.FirstField(tool, "format.definition", "custom.format.grammar.definition").Str
	return fmt.Sprintf(`{"type":"object","properties":{"input":{"type":"string","description":%s}},"required":["input"]}`,
		jsonview.AppendQuoted(nil, strutil.ValidUTF8(grammar)))
}

func addParameter(p *payload.Payload, name string, value gjson.Result) {
	if len(p.Parameters) == maxParameters {
		p.Truncated = true
		return
	}
	text := value.Str
	if value.Type != gjson.String {
		text = jsonview.Compact(value.Raw)
	}
	p.Parameters = append(p.Parameters, llm.Parameter{Name: strutil.ValidUTF8(name), Value: strutil.ValidUTF8(text)})
}

func sortParameters(p *payload.Payload) {
	slices.SortStableFunc(p.Parameters, func(a, b llm.Parameter) int { return cmp.Compare(a.Name, b.Name) })
}
