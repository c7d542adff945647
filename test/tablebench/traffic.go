/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	jsonType = "application/json"
	model    = "qwen3-8b"

	sessionCount = 5
	sessionTurns = 200

	serviceCount = 5
	chatTurns    = 3
	// openChats is the number of conversations that are interleaved. It is a multiple of serviceCount.
	openChats = 500
)

// teams are also the namespaces.
var teams = []string{"risk", "search", "support"}

// readCorpus returns some megabytes of Go's own source.
func readCorpus(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("find GOROOT: %w", err)
	}
	var text strings.Builder
	for _, pkg := range []string{"crypto/tls", "go/types", "net/http"} {
		paths, _ := filepath.Glob(filepath.Join(strings.TrimSpace(string(root)), "src", pkg, "*.go"))
		if len(paths) == 0 {
			return "", fmt.Errorf("GOROOT has no source of %s", pkg)
		}
		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				return "", err
			}
			text.Write(source)
		}
	}
	return text.String(), nil
}

// newExchange returns the exchange with the given index, without bodies. The services take turns. Each has one agent.
func newExchange(index int, start time.Time, random *rand.Rand) *table.Exchange {
	service := fmt.Sprintf("assistant-%d", index%serviceCount)
	team := teams[index%serviceCount%len(teams)]
	sequence := int64(index / serviceCount * 2)
	return &table.Exchange{
		Time:             table.NewTimestamp(start),
		DurationMS:       new(int64(100 + 900*random.ExpFloat64())),
		Status:           http.StatusOK,
		Failed:           new(false),
		Method:           http.MethodPost,
		Namespace:        team,
		Service:          service,
		Source:           service,
		Model:            model,
		RequestModel:     model,
		CorrelationID:    randomID(random),
		Agent:            service + "-agent",
		RequestSequence:  sequence + 1,
		ResponseSequence: sequence + 2,
		Metadata:         map[string]string{"team": team},
	}
}

func randomID(random *rand.Rand) string {
	return fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64())
}

// agentSessions yields interleaved sessions of coding agents, which read text and resend their history in each turn.
// That makes about 310 MB of requests with 2.7 MB of new content. All go to one service, and have no session ID.
func agentSessions(text string) iter.Seq[*table.Exchange] {
	const systemBytes, minReadBytes, maxReadBytes = 20_000, 600, 4200

	return func(yield func(*table.Exchange) bool) {
		random := rand.New(rand.NewPCG(1, 1))
		system := quote(text[len(text)-systemBytes:])
		unread := text
		var histories [sessionCount]string
		for i := range sessionCount * sessionTurns {
			session, turn := i%sessionCount, i/sessionCount
			if turn == 0 {
				histories[session] = fmt.Sprintf(`{"role":"user","content":"Task %d: find out why the build fails."}`,
					session)
			}
			suffix := fmt.Sprintf("%d_%d", session, turn)
			content := fmt.Sprintf(`[{"type":"text","text":"Step %d of task %d: I read the next file."},`+
				`{"type":"tool_use","id":"call_%s","name":"read","input":{"path":"pkg/file_%[3]s.go"}}]`,
				turn, session, suffix)

			x := newExchange(i*serviceCount, time.Now(), random)
			x.Path = "/v1/messages"
			x.InputTokens = new(int64(5000 + 700*turn))
			x.OutputTokens = new(int64(30))
			x.FinishReason = "tool_use"
			x.Request = fmt.Sprintf(`{"model":%q,"max_tokens":1000,"system":%s,"messages":[%s]}`,
				model, system, histories[session])
			x.Response = fmt.Sprintf(`{"id":"msg_%s","type":"message","role":"assistant","model":%q,"content":%s,`+
				`"stop_reason":"tool_use","usage":{"input_tokens":%d,"output_tokens":%d}}`,
				suffix, model, content, *x.InputTokens, *x.OutputTokens)
			if !yield(x) {
				return
			}

			size := minReadBytes + random.IntN(maxReadBytes-minReadBytes+1)
			histories[session] += fmt.Sprintf(`,{"role":"assistant","content":%s},{"role":"user","content":`+
				`[{"type":"tool_result","tool_use_id":"call_%s","content":%s}]}`, content, suffix, quote(unread[:size]))
			unread = unread[size:]
		}
	}
}

// quote returns text as a JSON string.
func quote(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // A string always encodes.
	return strings.TrimSuffix(quoted.String(), "\n")
}

// chats generates chat completions of three turns, with 1 KB of bodies per exchange on average. Their texts are random
// English words, so no two are alike.
type chats struct {
	// words repeats each word as often as the corpus does.
	words []string
}

func newChats(text string) chats {
	comments := regexp.MustCompile(`// .*`).FindAllString(text, -1)
	return chats{words: regexp.MustCompile(`\b[a-z]+\b`).FindAllString(strings.Join(comments, " "), -1)}
}

// exchange returns the exchange with the given index. It depends on nothing but its arguments.
func (c chats) exchange(index int, start time.Time) *table.Exchange {
	const questionBytes, answerBytes, bytesPerToken = 120, 180, 4

	turn := index / openChats % chatTurns
	chatRandom := rand.New(rand.NewPCG(uint64(index-turn*openChats), 1))
	random := rand.New(rand.NewPCG(uint64(index), 2))

	x := newExchange(index, start, random)
	x.Path = "/v1/chat/completions"
	x.ConversationID = randomID(chatRandom)
	x.ResponseID = "chatcmpl-" + randomID(random)
	x.FinishReason = "stop"

	var messages string
	for i := range turn + 1 {
		if i > 0 {
			messages += `,{"role":"assistant","content":"` + x.Output + `"},`
		}
		x.Input = c.sentence(chatRandom, questionBytes)
		x.Output = c.sentence(chatRandom, answerBytes)
		messages += `{"role":"user","content":"` + x.Input + `"}`
	}
	input, output := int64(len(messages)/bytesPerToken), int64(len(x.Output)/bytesPerToken)
	x.InputTokens, x.OutputTokens = &input, &output

	x.Request = `{"model":"` + model + `","messages":[` + messages + `]}`
	x.Response = fmt.Sprintf(`{"id":"%s","object":"chat.completion","created":%d,"model":"%s","choices":[{"index":0,`+
		`"message":{"role":"assistant","content":"%s"},"finish_reason":"stop"}],`+
		`"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}}`,
		x.ResponseID, start.Unix(), model, x.Output, input, output, input+output)
	x.RequestType, x.ResponseType = jsonType, jsonType
	x.RequestBytes, x.ResponseBytes = new(int64(len(x.Request))), new(int64(len(x.Response)))
	return x
}

// sentence returns a text of meanBytes on average, which needs no escaping in JSON.
func (c chats) sentence(random *rand.Rand, meanBytes int) string {
	size := meanBytes/2 + random.IntN(meanBytes)
	text := make([]byte, 0, 2*meanBytes)
	for len(text) < size {
		text = append(text, c.words[random.IntN(len(c.words))]...)
		text = append(text, ' ')
	}
	text[len(text)-1] = '.'
	return string(text)
}
