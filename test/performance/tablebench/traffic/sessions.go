/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package traffic

import (
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Sessions are interleaved sessions of one team's coding agents, which read source code and resend their history in
// each turn. They have no session ID.
type Sessions struct {
	Count, Turns int
	// TaskBytes is how much source the first message has. Together, the sessions can read 35 MB.
	TaskBytes int
	Start     time.Time
}

// Exchanges yields the first turn of each session, then the second, and so on.
func (s Sessions) Exchanges(corpus *Corpus) iter.Seq[*table.Exchange] {
	const systemBytes, minReadBytes, maxReadBytes = 20_000, 600, 4200

	return func(yield func(*table.Exchange) bool) {
		random := rand.New(rand.NewPCG(1, 1))
		senders := agents{started: s.Start}
		unread := corpus.source
		read := func(size int) string {
			text := unread[:size]
			unread = unread[size:]
			return text
		}

		system := quote(read(systemBytes))
		histories := make([]string, s.Count)
		for i := range s.Count * s.Turns {
			session, turn := i%s.Count, i/s.Count
			if turn == 0 {
				task := fmt.Sprintf("Task %d: find out why the build fails.\n%s", session, read(s.TaskBytes))
				histories[session] = fmt.Sprintf(`{"role":"user","content":%s}`, quote(task))
			}
			suffix := fmt.Sprintf("%d_%d", session, turn)
			content := fmt.Sprintf(`[{"type":"text","text":"Step %d of task %d: I read the next file."},`+
				`{"type":"tool_use","id":"call_%s","name":"read","input":{"path":"pkg/file_%[3]s.go"}}]`,
				turn, session, suffix)

			x := senders.newExchange(0, s.Start.Add(time.Duration(i)*time.Second), random)
			x.Path = "/v1/messages"
			x.InputTokens = new(int64(5000 + 700*turn))
			x.OutputTokens = new(int64(30))
			x.FinishReason = "tool_use"
			x.Request = fmt.Sprintf(`{"model":%q,"max_tokens":1000,"system":%s,"messages":[%s]}`,
				x.Model, system, histories[session])
			x.Response = fmt.Sprintf(`{"id":"msg_%s","type":"message","role":"assistant","model":%q,"content":%s,`+
				`"stop_reason":"tool_use","usage":{"input_tokens":%d,"output_tokens":%d}}`,
				suffix, x.Model, content, *x.InputTokens, *x.OutputTokens)
			if !yield(x) {
				return
			}

			result := quote(read(minReadBytes + random.IntN(maxReadBytes-minReadBytes+1)))
			histories[session] += fmt.Sprintf(`,{"role":"assistant","content":%s},{"role":"user","content":`+
				`[{"type":"tool_result","tool_use_id":"call_%s","content":%s}]}`, content, suffix, result)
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
