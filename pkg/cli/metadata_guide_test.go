/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestGuideBillsByAField(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/metadata.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(guide), "## Fields of the request")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := map[string]string{}
	for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)\n```").FindAllStringSubmatch(section, -1) {
		blocks[block[1]] = block[2]
	}
	manifest := filepath.Join(t.TempDir(), "model.yaml")
	const header = "apiVersion: serving.kubeflow.org/v1beta1\nkind: InferenceService\nmetadata: {name: m}\n" +
		"spec:\n  predictor:\n    containers: [{image: m}]\n    "
	if err := os.WriteFile(manifest, []byte(header+strings.ReplaceAll(blocks["yaml"], "\n", "\n    ")), 0o600); err != nil {
		t.Fatal(err)
	}
	exchange := recordedExchange{
		Request: recordedMessage{Method: http.MethodPost, Path: "/v1/chat/completions", Body: blocks["json"]},
		Response: recordedMessage{
			Status: http.StatusOK,
			Body:   `{"choices":[{"message":{"content":"Here."}}],"usage":{"prompt_tokens":731,"completion_tokens":2}}`,
		},
	}
	dir := record(t, recordedCase{Exchanges: []recordedExchange{exchange}}, "-f", manifest)

	var stdout, stderr bytes.Buffer
	args := append(strings.Fields(blocks["sh"])[1:], "--from", dir)
	err = runCLI(t.Context(), &stdout, &stderr, args...)
	if err != nil || !regexp.MustCompile(`(?s)FEATURE.*search .* 731 `).MatchString(stdout.String()) {
		t.Errorf("got error %v and the report\n%s%s\nwant 731 tokens for the feature search", err, &stdout, &stderr)
	}
}
