/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Judge asks an OpenAI-compatible model whether an answer was helpful, and replies with a score. See
// docs/guides/judge.md.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"
)

const prompt = "Is the answer correct and helpful? Begin with YES or NO, and then give your reason in one sentence."

// mark tells the judge's own requests from others. Clients that know it can escape the judge.
var mark = cmp.Or(os.Getenv("JUDGE_MARK"), "sidenote-judge")

var firstWord = regexp.MustCompile(`\pL+`)

func judge(ctx context.Context, event cloudevents.Event) (*cloudevents.Event, error) {
	var x struct {
		ID            string `json:"correlation_id"`
		RequestID     string `json:"request_id"`
		UserID        string `json:"user_id"`
		Input, Output string
		Failed        bool
	}
	if event.Type() != "io.kubeflow.serving.inference.exchange" || event.DataAs(&x) != nil {
		return nil, nil
	}
	// If the judge's model is logged, judging its own requests would never end. A gateway can replace the request ID, and
	// redaction the user, so both have the mark.
	isOwn := x.UserID == mark || strings.HasPrefix(x.RequestID, mark)
	if isOwn || x.Failed || x.Input == "" || x.Output == "" {
		return nil, nil
	}

	verdict, err := ask(ctx, fmt.Sprintf("%s\n\nQuestion: %q\n\nAnswer: %q", prompt, x.Input, x.Output))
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

func ask(ctx context.Context, question string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
	defer cancel()
	body, _ := json.Marshal(map[string]any{
		"model": os.Getenv("JUDGE_MODEL"), "user": mark, "temperature": 0,
		"messages": []map[string]string{{"role": "user", "content": question}},
	})
	url := strings.TrimSuffix(os.Getenv("OPENAI_BASE_URL"), "/") + "/chat/completions"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Authorization", "Bearer "+cmp.Or(os.Getenv("OPENAI_API_KEY"), "none"))
	request.Header.Set("X-Request-Id", mark+rand.Text())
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
	return completion.Choices[0].Message.Content, nil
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
