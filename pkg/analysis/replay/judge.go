/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	judgeInstructions = "You compare two answers to the same request. Judge what they say, and not how long they are " +
		"or in which order they come. Is one of them more correct and more helpful? " +
		"End with one word on a line of its own: A, B, or TIE."
	judgePromptFormat = "The request:\n\n%s\n\n%s\n\nAnswer A:\n\n%s\n\nAnswer B:\n\n%s"

	// maxJudgedBytes bounds each of the four texts in the prompt.
	maxJudgedBytes = 32 << 10
	// maxJudgeResponseBytes bounds a response of the judge.
	maxJudgeResponseBytes = 1 << 20

	chatPath = "/v1/chat/completions"
)

// verdict is the judge's preference between two responses.
type verdict string

const (
	verdictA   verdict = "A"
	verdictB   verdict = "B"
	verdictTie verdict = "TIE"
)

var verdictPattern = regexp.MustCompile(`\b(A|B|TIE)\b`)

// JudgeOptions configure a [Judge].
type JudgeOptions struct {
	// URL is the base URL of an OpenAI-compatible API, with or without /v1.
	URL *url.URL
	// Model is the name of the LLM. The default is the first model that the API lists.
	Model string
	// APIKey is sent as a bearer token, unless it is empty.
	APIKey string
}

// Judge is an LLM that decides which of two responses is better. Its [Replayer] closes its connections.
type Judge struct {
	options JudgeOptions
	pool    *connectionPool
}

// NewJudge returns a Judge. If no model is named, it asks the API for one, within the deadline of ctx.
func NewJudge(ctx context.Context, options JudgeOptions) (*Judge, error) {
	baseURL := *options.URL
	baseURL.Path = strings.TrimSuffix(strings.TrimSuffix(baseURL.Path, "/"), "/v1")
	options.URL = &baseURL

	judge := &Judge{options: options, pool: newConnectionPool(options.URL)}
	if options.Model != "" {
		return judge, nil
	}
	defer judge.pool.closeIdle()
	body, err := judge.call(ctx, http.MethodGet, "/v1/models", nil)
	if err != nil {
		return nil, err
	}
	var models struct {
		Data []struct{ ID string }
	}
	if json.Unmarshal(body, &models) != nil || len(models.Data) == 0 {
		return nil, errors.New("the judge lists no models: set --judge-model")
	}
	judge.options.Model = models.Data[0].ID
	return judge, nil
}

// rate returns OutcomeBetter, OutcomeWorse or OutcomeTie. LLMs tend to prefer the first response, so a preference
// counts only if it holds in both orders.
func (j *Judge) rate(ctx context.Context, recorded, replayed *table.Exchange) (string, error) {
	history := formatHistory(recorded.Decoder().DecodeRequest(recorded.RequestBody()).Messages, recorded.Input)

	forward, err := j.ask(ctx, history, recorded.Input, recorded.Output, replayed.Output)
	if err != nil {
		return "", err
	}
	if forward == verdictTie {
		return OutcomeTie, nil
	}
	swapped, err := j.ask(ctx, history, recorded.Input, replayed.Output, recorded.Output)
	switch {
	case err != nil:
		return "", err
	case forward == verdictB && swapped == verdictA:
		return OutcomeBetter, nil
	case forward == verdictA && swapped == verdictB:
		return OutcomeWorse, nil
	default:
		return OutcomeTie, nil
	}
}

// ask returns the last verdict in the judge's response. A response without one is a tie.
func (j *Judge) ask(ctx context.Context, history, input, outputA, outputB string) (verdict, error) {
	clip := func(text string) string { return strutil.Clip(text, maxJudgedBytes) }
	prompt := fmt.Sprintf(judgePromptFormat, clip(history), clip(input), clip(outputA), clip(outputB))
	request, err := json.Marshal(map[string]any{
		"model":       j.options.Model,
		"temperature": 0,
		"messages": []map[string]string{
			{"role": llm.RoleSystem, "content": judgeInstructions},
			{"role": llm.RoleUser, "content": prompt},
		},
	})
	if err != nil {
		return "", fmt.Errorf("encode the request to the judge: %w", err)
	}
	body, err := j.call(ctx, http.MethodPost, chatPath, request)
	if err != nil {
		return "", err
	}

	response := payload.ForPath(chatPath).DecodeResponse(payload.Body{Data: body})
	verdicts := verdictPattern.FindAllString(response.Output(), -1)
	if len(response.Messages) == 0 || len(verdicts) == 0 {
		return verdictTie, nil
	}
	return verdict(verdicts[len(verdicts)-1]), nil
}

// call returns the body of a response with status 200.
func (j *Judge) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	if j.options.APIKey != "" {
		header.Set("Authorization", "Bearer "+j.options.APIKey)
	}
	request := newRawRequest(ctx, method, requestURL(j.options.URL, path), header, body)

	response, err := j.pool.roundTrip(request, maxJudgeResponseBytes)
	if err != nil {
		return nil, fmt.Errorf("call the judge: %w", connectionFailure(err))
	}
	if response.status != http.StatusOK {
		return nil, fmt.Errorf("the judge responded with %d %s: %.200s",
			response.status, http.StatusText(response.status), payload.ErrorMessage(response.body))
	}
	return response.body, nil
}

// formatHistory returns all messages except the last one of the user, which is the exchange's input.
func formatHistory(messages []llm.Message, input string) string {
	var formatted []string
	hasSeenInput := false
	for _, message := range slices.Backward(messages) {
		if message.Role == llm.RoleUser && !hasSeenInput && message.Text() == input {
			hasSeenInput = true
			continue
		}
		formatted = append(formatted, message.Role+": "+message.Text())
	}
	slices.Reverse(formatted)
	return strings.Join(formatted, "\n\n")
}
