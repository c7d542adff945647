/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redact_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// chatRequest returns about 70 kB of prose, code and tool calls, with one email address in each of 50 rounds.
func chatRequest() []byte {
	prose := strings.Repeat("The invoice 2041 was due on 3 May, and the customer has asked for a copy. ", 5)
	const statement = "if err := send(ctx, \"invoice\", 3); err != nil {\n\treturn fmt.Errorf(\"send: %w\", err)\n}\n"
	code := strings.Repeat(statement, 4)
	var messages []any
	for i := range 50 {
		id := fmt.Sprint("call_", i)
		function := map[string]string{"name": "read", "arguments": `{"path":"billing/send.go","lines":40}`}
		messages = append(messages,
			map[string]any{"role": "user", "content": prose + "Write to ada@mail.test."},
			map[string]any{"role": "assistant", "content": prose, "tool_calls": []any{
				map[string]any{"id": id, "type": "function", "function": function},
			}},
			map[string]any{"role": "tool", "tool_call_id": id, "content": code})
	}
	request, _ := json.Marshal(map[string]any{"model": "m", "messages": messages})
	return request
}

func BenchmarkChat(b *testing.B) {
	request := chatRequest()
	for _, test := range []struct {
		name    string
		options redact.Options
	}{
		{"credentials", redact.Options{}},
		{"names", redact.Options{Names: allRules.Names}},
		{"values", redact.Options{Values: allRules.Values}},
		{"all", allRules},
	} {
		b.Run(test.name, func(b *testing.B) {
			redactor := newRedactor(b, test.options)
			event := table.Exchange{Method: "POST", Path: chatPath}
			event.SetRequestBody(request)
			b.SetBytes(int64(len(request)))
			b.ReportAllocs()
			for b.Loop() {
				x := event
				redactor.Redact(&x)
			}
		})
	}
}
