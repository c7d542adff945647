/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestEraseCannotReadTokenIDs(t *testing.T) {
	t.Parallel()
	const predict, infer, chat = "/v1/models/m:predict", "/v2/models/m/infer", "/v1/chat/completions"
	for name, test := range map[string]struct {
		path, body string
		wantStatus int
	}{
		"training":   {"/inference/v1/generate", `{"token_ids": [ 5, 6 ]}`, 1},
		"stream":     {chat, "data: {}\n\n" + `data: {"choices":[{"token_ids":[5]}]}` + "\n\n", 1},
		"batch":      {"/generate", `[{"output_ids":[5]}]`, 1},
		"llama.cpp":  {"/completion", `{"prompt":[5,6,"and",7]}`, 1},
		"Ollama":     {"/api/generate", `{"model":"m","context":[5,6]}`, 1},
		"LangChain":  {"/v1/embeddings", `{"input":[[5,6],[7]]}`, 1},
		"other path": {"/vectors", `{"model":"m","input":[5,6]}`, 1},
		"BERT":       {predict, `{"instances":[{"input_ids":[101,5]}]}`, 1},
		"tensor":     {infer, `{"inputs":[{"name":"input_ids","datatype":"INT64","shape":[1],"data":[5]}]}`, 1},

		"features":          {predict, `{"instances":[{"input":[5,6],"context":[1]}]}`, 0},
		"setting":           {chat, `{"stop_token_ids":[5],"token_ids":[]}`, 0},
		"setting as tensor": {infer, `{"inputs":[{"name":"max_tokens","datatype":"INT32","shape":[1],"data":[5]}]}`, 0},
		"log probabilities": {chat, `{"logprobs":{"tokens":["a"],"token_logprobs":[0],"bytes":[97]}}`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddEvent(1, "request", test.path, test.body)

			command := "erase Marisol --yes --max-delete=99 --from " + source.URL
			clitest.CheckResult(t, cli.Run(t, command), test.wantStatus)
			clitest.CheckResult(t, cli.Run(t, command+" --allow-opaque-bodies"), 0)
		})
	}
}
