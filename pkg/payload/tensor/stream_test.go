/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

func field(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func TestParseStreamResponse(t *testing.T) {
	const isTrue, isFalse = "\x08\x01", "\x08\x00"
	parameter := func(name, value string) string { return field(4, field(1, name), field(2, value)) }
	head := field(1, "words") + field(2, "1") + field(3, "q0")
	final := parameter("other", isFalse) + parameter("triton_final_response", isTrue)
	notFinal := parameter("other", isTrue) + parameter("triton_final_response", isFalse)
	output := field(5, field(1, "text"), field(2, "BYTES")) + field(6, "\x05\x00\x00\x00Marta")
	truncate := func(message string) string { return message[:len(message)-3] }

	type result struct {
		model, id, error     string
		isFinal, isMalformed bool
	}
	for name, test := range map[string]struct {
		message string
		want    result
	}{
		"piece":            {field(2, head, notFinal, output), result{model: "words", id: "q0"}},
		"final":            {field(2, head, final), result{model: "words", id: "q0", isFinal: true}},
		"error":            {field(1, "no memory") + field(2, field(3, "q0")), result{id: "q0", error: "no memory"}},
		"error without ID": {field(1, "no memory") + field(2), result{error: "no memory"}},
		"error alone":      {field(1, "no memory"), result{error: "no memory"}},
		"truncated": {
			truncate(field(2, head, final, output)), result{model: "words", id: "q0", isFinal: true, isMalformed: true},
		},
		"bare":                 {head + output, result{model: "words", id: "q0"}},
		"bare without version": {field(1, "words") + output, result{model: "words"}},
		"bare without outputs": {field(1, "words") + field(2, "v1.0"), result{model: "words"}},
		"bare and truncated":   {truncate(head + output), result{model: "words", id: "q0", isMalformed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			message := []byte(test.message)
			var r tensor.StreamResponse
			allocations := testing.AllocsPerRun(1, func() { r = tensor.ParseStreamResponse(message) })
			if got := (result{r.Model, r.ID, r.Error, r.IsFinal, r.IsMalformed}); got != test.want || allocations > 0 {
				t.Errorf("got %+v with %v allocations, want %+v with none", got, allocations, test.want)
			}
		})
	}
}
