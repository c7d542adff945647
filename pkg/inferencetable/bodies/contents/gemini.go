/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

func (d requestDecoder) decodeGemini(body payload.Body, p *payload.Payload) {
	request := parseCopy(body.Data)
	c := payload.Collector{Verbatim: d.verbatim, IsOutsideHistory: true}
	instruction := jsonview.FirstField(request, "systemInstruction", "system_instruction")
	payload.CollectGeminiParts(&c, 0, instruction, llm.RoleSystem)
	c.FlushMessage(llm.RoleSystem, p)

	tools := request.Get("tools")
	for _, tool := range jsonview.Elements(tools) {
		functions := jsonview.FirstField(tool, "functionDeclarations", "function_declarations")
		addTools(p, functions, gjson.Result{})
	}
	toolTexts := payload.Collector{IsOutsideHistory: true}
	toolTexts.Read(toolTexts.MarkInexact(payload.Cursor{}, llm.Annotation), tools)
	toolTexts.FlushMessage("tools", p)

	for name, value := range jsonview.Fields(request) {
		c.IsOutsideHistory = name != "contents"
		switch name {
		case "contents":
			for _, turn := range jsonview.Elements(value) {
				d.collectTurn(&c, turn, p)
			}
			c.FlushMessage(llm.RoleAssistant, p)
		case "content":
			payload.CollectGeminiParts(&c, 0, value, llm.RoleUser)
			c.FlushMessage(llm.RoleUser, p)
		case "requests":
			for i, embedding := range jsonview.Elements(value) {
				payload.CollectGeminiParts(&c, i, embedding.Get("content"), llm.RoleUser)
			}
			c.FlushMessage(llm.RoleUser, p)
		case "model", "tools", "systemInstruction", "system_instruction":
		default:
			addParameter(p, name, value)
		}
	}
	sortParameters(p)
}
