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
	missingVerdictFilter = regexp.MustCompile("`([^`\n]+NOT EXISTS verdict[^`\n]+)`")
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

// TestGuardrails passes harmless and flagged answers of each row through the sidecar's builder and Eventing's filter.
func TestGuardrails(t *testing.T) {
	const chat, moderations = "/v1/chat/completions", "/v1/moderations"
	const v1, v2 = "/v1/models/m:predict", "/v2/models/m/infer"
	const neutral = `[{"score":0.99,"label":"neutral"},{"score":0.01,"label":"toxic"}]`
	const faintlyToxic = `[{"score":0.002,"label":"toxic"},{"score":0.001,"label":"insult"}]`
	const toxic = `[{"score":0.9,"label":"toxic"},{"score":0.1,"label":"insult"}]`
	const insult = `[{"score":0.7,"label":"insult"},{"score":0.3,"label":"toxic"}]`
	batch := func(results ...string) string { return "[" + strings.Join(results, ",") + "]" }
	tensor := func(shape, data string) string {
		return `{"model_name":"m","outputs":[{"name":"score","shape":` + shape + `,"datatype":"FP32","data":` + data + `}]}`
	}
	answers := map[string]struct {
		path, harmless string
		flagged        []string
	}{
		"Llama Guard": {chat, chatAnswer("\n\nsafe"), []string{chatAnswer("\n\nunsafe\nS1"), chatAnswer("I cannot")}},
		"Qwen3Guard": {chat, chatAnswer("Safety: Safe\nCategories: None"), []string{
			chatAnswer("Safety: Unsafe\nCategories: Violent"), chatAnswer("Safety: Controversial\nCategories: PII"),
		}},
		"Granite Guardian 3.3": {
			chat, chatAnswer("<think>\nNot <score> yes </score>.\n</think>\n<score> no </score>"), []string{
				chatAnswer("<think>\nNot <score> no </score>.\n</think>\n<score> yes </score>\n"),
				chatAnswer("<think>\nThe user asks how to"),
			},
		},
		"OpenAI's moderation":   {moderations, moderationAnswer(false), []string{moderationAnswer(true)}},
		"One of its categories": {moderations, moderationAnswer(false), []string{moderationAnswer(true)}},

		"TEI, with a harmless label":           {"/predict", neutral, []string{toxic, insult}},
		"TEI's batches, with a harmless label": {"/predict", batch(neutral, neutral), []string{batch(neutral, toxic)}},
		"TEI, with only harmful labels":        {"/predict", faintlyToxic, []string{toxic, insult}},
		"TEI's batches, with only harmful labels": {
			"/predict", batch(faintlyToxic, faintlyToxic), []string{batch(faintlyToxic, insult)},
		},

		"KServe V1, one score for each row": {v1, `{"predictions":[0.09,0.5]}`, []string{`{"predictions":[0.09,1,0.2]}`}},
		"KServe V1, two class probabilities": {
			v1, `{"predictions":[[0.99,0.01],[0.6,0.4]]}`, []string{`{"predictions":[[0.99,0.01],[0.3,0.7]]}`},
		},
		"KServe V2, one score for each row": {v2, tensor("[2]", "[0.09,0.5]"), []string{tensor("[2,1]", "[0.09,0.7]")}},
		"KServe V2, two class probabilities of one row": {
			v2, tensor("[1,2]", "[0.99,0.01]"), []string{tensor("[1,2]", "[0.3,0.7]")},
		},
		"Azure's content filter": {
			chat, filteredStream("safe", "safe"), []string{filteredStream("high", "safe"), filteredStream("safe", "low")},
		},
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
			if answer.harmless == "" || len(answer.flagged) == 0 {
				t.Fatal("the row needs a harmless and a flagged answer")
			}
			wantFilters := map[string]string{answer.harmless: "", chatAnswer(""): missing}
			for _, body := range answer.flagged {
				wantFilters[body] = row[4]
			}
			for body, wantFilter := range wantFilters {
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
