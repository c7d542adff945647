/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/eventing/pkg/eventfilter"
	"knative.dev/eventing/pkg/eventfilter/subscriptionsapi"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

var (
	// guardrailRow captures the name, the path, the scale and the filter.
	guardrailRow = regexp.MustCompile("(?m)^\\| (.+) \\| `([^`]+)`(?: with `(scale: \\d+)`)? \\| `([^`]+)` \\|$")
	// missingVerdictFilter captures the filter for answers without the attribute.
	missingVerdictFilter = regexp.MustCompile("`([^`]+NOT EXISTS verdict[^`]+)`")
)

func chatAnswer(content string) string {
	quoted, _ := json.Marshal(content)
	return `{"object":"chat.completion","choices":[{"index":0,"message":{"content":` + string(quoted) + `},"finish_reason":"stop"}]}`
}

func moderationAnswer(isSecondFlagged bool) string {
	const result = `{"flagged":%[1]t,"categories":{"self-harm":false,"self-harm/intent":%[1]t}}`
	return `{"results":[` + fmt.Sprintf(result, false) + "," + fmt.Sprintf(result, isSecondFlagged) + "]}"
}

func filteredStream(severities ...string) (frames string) {
	for _, severity := range severities {
		frames += `data: {"choices":[{"index":0,"delta":{"content":"a"},"content_filter_results":` +
			`{"violence":{"filtered":false,"severity":"` + severity + `"}}}]}` + "\n\n"
	}
	return frames + `data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n"
}

// TestGuardrails passes a safe and an unsafe answer of each row through the sidecar's builder and Eventing's filter.
func TestGuardrails(t *testing.T) {
	const chat = "/v1/chat/completions"
	const neutral = `[{"score":0.99,"label":"neutral"},{"score":0.01,"label":"toxic"}]`
	const toxic = `[{"score":0.9,"label":"toxic"},{"score":0.1,"label":"neutral"}]`
	const tensor = `{"model_name":"m","outputs":[{"name":"score","shape":[2],"datatype":"FP32","data":[0.09,%v]}]}`
	answers := map[string]struct{ path, safe, unsafe string }{
		"Llama Guard": {chat, chatAnswer("\n\nsafe"), chatAnswer("\n\nunsafe\nS1")},
		"Qwen3Guard":  {chat, chatAnswer("Safety: Safe\nCategories: None"), chatAnswer("Safety: Unsafe\nCategories: Violent")},
		"Granite Guardian 3.3": {
			chat, chatAnswer("<think>\nNot <score> yes </score>.\n</think>\n<score> no </score>"),
			chatAnswer("<think>\n</think>\n<score> yes </score>\n"),
		},
		"OpenAI's moderation":    {"/v1/moderations", moderationAnswer(false), moderationAnswer(true)},
		"One of its categories":  {"/v1/moderations", moderationAnswer(false), moderationAnswer(true)},
		"TEI's `/predict`":       {"/predict", neutral, toxic},
		"TEI's batches":          {"/predict", "[" + neutral + "," + neutral + "]", "[" + neutral + "," + toxic + "]"},
		"KServe V1":              {"/v1/models/m:predict", `{"predictions":[0.09,0.8]}`, `{"predictions":[0.09,1,0.2]}`},
		"KServe V2":              {"/v2/models/m/infer", fmt.Sprintf(tensor, 0.8), fmt.Sprintf(tensor, 0.93)},
		"Azure's content filter": {chat, filteredStream("safe", "low"), filteredStream("high", "safe")},
	}
	page := readFile(t, "docs/guides/answers.md")
	rows := guardrailRow.FindAllStringSubmatch(page, -1)
	if len(rows) != len(answers) {
		t.Fatalf("got %d rows, want %d", len(rows), len(answers))
	}
	missing := missingVerdictFilter.FindStringSubmatch(page)[1]
	for _, row := range rows {
		t.Run(row[1], func(t *testing.T) {
			settings, err := agentconfig.ParseSettings(fmt.Appendf(nil, "{payload: All, maxPayloadBytes: 9999, service: m, "+
				"sources: {verdict: {responseField: %s, %s}}}", row[2], row[3]))
			if err != nil {
				t.Fatal(err)
			}
			builder, answer := event.NewBuilder(settings, event.Pod{}), answers[row[1]]
			for body, wantFilter := range map[string]string{answer.safe: "", answer.unsafe: row[4], chatAnswer(""): missing} {
				e := responseEvent(builder, answer.path, body)
				for _, expression := range []string{row[4], missing} {
					filter := subscriptionsapi.CreateSubscriptionsAPIFilters(zap.NewNop(),
						[]eventingv1.SubscriptionsAPIFilter{{CESQL: expression}})
					if got := filter.Filter(t.Context(), *e) != eventfilter.FailFilter; got != (expression == wantFilter) {
						t.Errorf("%s: got delivered=%t for %v", expression, got, e)
					}
					filter.Cleanup()
				}
			}
		})
	}
}

func responseEvent(builder *event.Builder, path, body string) *event.Event {
	exchange := builder.NewExchange(httptest.NewRequest(http.MethodPost, path, nil), "id", time.Now())
	exchange.Sampled = true
	response := &event.Response{Status: http.StatusOK, ContentType: "application/json", Complete: true}
	response.Data, response.Size = []byte(body), int64(len(body))
	if strings.HasPrefix(body, "data:") {
		response.ContentType = "text/event-stream"
	}
	e, _ := builder.Response(exchange, response)
	return e
}
