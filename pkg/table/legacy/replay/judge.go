/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// Judge is a language model that says which of two answers is better.
type Judge struct {
	// Address is where its API, OpenAI's, is.
	Address *url.URL
	// Model is its name, and Key its key. Both may be empty.
	Model, Key string
}

const (
	// instructions tell the judge what to do. It says one word at the end, whatever it says before.
	instructions = `You compare two answers to the same request. Judge what they say, and not how long they are or in which order they come. Is one of them more correct and more helpful? End with one word on a line of its own: A, B, or TIE.`
	// maxJudged bounds each text that a judge reads, in bytes.
	maxJudged = 32 << 10
	// maxVerdict bounds what it says.
	maxVerdict = 1 << 20
)

var verdict = regexp.MustCompile(`\b(A|B|TIE)\b`)

// judge returns Better, Worse or Tie. The judge is asked twice, with the places exchanged: many prefer the first answer. If it
// says something else the second time, that is a tie.
func (j *Judge) judge(ctx context.Context, a Answer) (outcome string, err error) {
	first, err := j.prefers(ctx, a.Before, a.Before.Output, a.Now.Output)
	if err != nil || first == "TIE" {
		return Tie, err
	}
	second, err := j.prefers(ctx, a.Before, a.Now.Output, a.Before.Output)
	switch {
	case err != nil || first == second || second == "TIE":
		return Tie, err
	case first == "B":
		return Better, nil
	}
	return Worse, nil
}

// prefers returns A, B or TIE.
func (j *Judge) prefers(ctx context.Context, x *table.Exchange, a, b string) (string, error) {
	cut := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxJudged)], "") }
	request, _ := json.Marshal(map[string]any{ // It has texts alone.
		"model": j.Model, "temperature": 0,
		"messages": []map[string]string{
			{"role": "system", "content": instructions},
			{"role": "user", "content": fmt.Sprintf("The request:\n\n%s\n\n%s\n\nAnswer A:\n\n%s\n\nAnswer B:\n\n%s", cut(x.Context), cut(x.Input), cut(a), cut(b))},
		},
	})
	answer, err := j.call(ctx, http.MethodPost, "/v1/chat/completions", request)
	if err != nil {
		return "", err
	}
	response := payload.ForPath("/v1/chat/completions").DecodeResponse(payload.Body{Data: answer})
	if len(response.Messages) == 0 {
		return "TIE", nil
	}
	said := verdict.FindAllString(response.Output(), -1)
	if len(said) == 0 {
		return "TIE", nil
	}
	return said[len(said)-1], nil
}

// Choose takes the judge's first model if none is named.
func (j *Judge) Choose(ctx context.Context) error {
	if j.Model != "" {
		return nil
	}
	answer, err := j.call(ctx, http.MethodGet, "/v1/models", nil)
	if err != nil {
		return err
	}
	var models struct{ Data []struct{ ID string } }
	if json.Unmarshal(answer, &models) != nil || len(models.Data) == 0 {
		return errors.New("the judge lists no models: set --judge-model")
	}
	j.Model = models.Data[0].ID
	return nil
}

var judges = http.Client{
	Transport:     &http.Transport{DialContext: egress.Dial, MaxIdleConnsPerHost: 100},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func (j *Judge) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	to := *j.Address
	to.Path = strings.TrimSuffix(strings.TrimSuffix(to.Path, "/"), "/v1")
	request, err := http.NewRequestWithContext(ctx, method, egress.JoinPath(&to, path), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if j.Key != "" {
		request.Header.Set("Authorization", "Bearer "+j.Key)
	}
	response, err := judges.Do(request)
	if err != nil {
		return nil, fmt.Errorf("call the judge: %w", err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxVerdict))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("the judge responded with %s: %.200s", response.Status, payload.ErrorMessage(answer))
	}
	return answer, err
}
