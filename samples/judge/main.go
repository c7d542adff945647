/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Judge asks an OpenAI-compatible model whether an answer was helpful, and replies with a score. See
// docs/table/scores.md.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"
)

const prompt = "Is the answer correct and helpful? Begin with YES or NO, and then give your reason in one sentence."

// mark begins each prompt, and so tells the judge's own requests from others. Clients that know it can escape the
// judge.
var mark = cmp.Or(os.Getenv("JUDGE_MARK"), "sidenote-judge")

var (
	firstWord = regexp.MustCompile(`\pL+`)
	// thoughts needs no opening tag, because some chat templates put that into the prompt.
	thoughts = regexp.MustCompile(`(?s)^.*</think(ing)?>\s*`)
	// trailingCall is a tool call as the column output has it. Ollama and Gemini have no finish reason for one.
	trailingCall = regexp.MustCompile(`(?s)(^|\n)[\w.-]+\(\{.*\}\)$`)
)

// exchange has the columns that the judge reads.
type exchange struct {
	ID               string `json:"correlation_id"`
	FinishReason     string `json:"finish_reason"`
	Input, Output    string
	Failed, Redacted bool
	Metadata         map[string]string
}

// mayBeOwn reports whether the judge may have sent the request. If its model is logged, judging its own requests would
// never end. Only the prompt passes every gateway, and redaction by name can replace all of it.
func (x exchange) mayBeOwn() bool {
	isWhollyRedacted := x.Redacted && x.Input == "***"
	return strings.HasPrefix(x.Input, mark) || isWhollyRedacted
}

func (x exchange) isToolCall() bool {
	endsInCall := slices.Contains([]string{"tool_calls", "tool_use", "function_call"}, x.FinishReason)
	return endsInCall || trailingCall.MatchString(x.Output) || x.Metadata["mcpmethod"] != ""
}

func judge(ctx context.Context, event cloudevents.Event) (*cloudevents.Event, error) {
	var x exchange
	if event.Type() != "io.kubeflow.serving.inference.exchange" || event.DataAs(&x) != nil {
		return nil, nil
	}
	if x.mayBeOwn() || x.isToolCall() || x.Failed || x.Input == "" || x.Output == "" {
		return nil, nil
	}

	verdict, err := ask(ctx, x.ID, fmt.Sprintf("%s\n%s\n\nQuestion: %q\n\nAnswer: %q", mark, prompt, x.Input, x.Output))
	if err != nil {
		log.Printf("cannot judge %s: %v", x.ID, err)
		return nil, cloudevents.NewHTTPResult(http.StatusBadGateway, "the model gave no verdict")
	}
	value, isVerdict := map[string]int{"YES": 1, "NO": 0}[strings.ToUpper(firstWord.FindString(verdict))]
	if !isVerdict {
		log.Printf("cannot judge %s: the model said neither YES nor NO", x.ID)
		return nil, nil
	}

	// The reply keeps the attributes, which name the tenant and route it to the table server that has the exchange.
	reply := event.Clone()
	reply.SetType("io.kubeflow.serving.inference.score")
	reply.SetSource("judge")
	reply.SetTime(time.Now())
	return &reply, reply.SetData(cloudevents.ApplicationJSON, map[string]any{
		"exchange": x.ID, "name": "judge", "value": value, "source": "llm", "explanation": fmt.Sprintf("%.2000s", verdict),
	})
}

// ask returns the reply of the model without its thoughts. origin is the ID of the exchange that the question quotes.
func ask(ctx context.Context, origin, question string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
	defer cancel()
	body, _ := json.Marshal(map[string]any{
		"model": os.Getenv("JUDGE_MODEL"), "temperature": 0,
		"messages": []map[string]string{{"role": "user", "content": question}},
	})
	url := strings.TrimSuffix(os.Getenv("OPENAI_BASE_URL"), "/") + "/chat/completions"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Authorization", "Bearer "+cmp.Or(os.Getenv("OPENAI_API_KEY"), "none"))
	// If the model is logged, an erasure of the exchange follows this header to the copy in the question.
	request.Header.Set("X-Sidenote-Derived-From", origin)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	var completion struct {
		Choices []struct{ Message struct{ Content string } }
	}
	if json.NewDecoder(response.Body).Decode(&completion) != nil || len(completion.Choices) == 0 {
		return "", fmt.Errorf("no completion in the response with status %d", response.StatusCode)
	}
	return thoughts.ReplaceAllString(completion.Choices[0].Message.Content, ""), nil
}

func main() {
	listener, err := net.Listen("tcp", cmp.Or(os.Getenv("JUDGE_ADDRESS"), "localhost:8090"))
	if err != nil {
		log.Fatal(err)
	}
	client, err := cloudevents.NewClientHTTP(cloudevents.WithListener(listener))
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("listening on %s", listener.Addr())
	log.Fatal(client.StartReceiver(context.Background(), judge))
}
