/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package traffic

import (
	"fmt"
	"io/fs"
	"iter"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	chatTurns    = 3
	turnInterval = 30 * time.Second
	usersPerTeam = 2000
	// One in failureOdds exchanges fails.
	failureOdds = 2000

	questionBytes, answerBytes, bytesPerToken = 120, 180, 4
)

// Chats are chat completions of three turns, with 1 KB of bodies per exchange on average. Their texts are random
// English words, so no two are alike. The team of rank n has a share of 1/n.
type Chats struct {
	// Count exchanges begin at Start, one every Interval.
	Count    int
	Start    time.Time
	Interval time.Duration
	// Teams is between 1 and MaxTeams.
	Teams int
}

// End returns the time before which all exchanges begin.
func (c Chats) End() time.Time {
	return c.Start.Add(time.Duration(c.Count) * c.Interval)
}

// Needle returns a word that only one exchange has, and the correlation ID of that exchange. It is among the oldest,
// so a search finds it last.
func (c Chats) Needle() (word, id string) {
	start := c.Start.Add(time.Duration(c.needleIndex()) * c.Interval)
	return "Invoice_" + c.Start.Format("0102") + ".pdf", correlationID(start, c.random(c.needleIndex(), exchangeStream))
}

func (c Chats) needleIndex() int {
	return c.Count / 50
}

// An exchange has its own random numbers, and shares those of its chat with the other turns.
const (
	exchangeStream = iota
	chatStream
)

func (c Chats) random(index int, stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(c.Start.Unix())<<32+uint64(index), stream))
}

// chatTurn is an exchange without its texts.
type chatTurn struct {
	// index counts the earlier turns of the chat.
	index, team            int
	time                   time.Time
	conversationID, userID string
	// texts gives the same texts in each turn of the chat.
	texts *rand.Rand
}

func (c Chats) turns() iter.Seq2[int, chatTurn] {
	var shares []float64
	total := 0.0
	for rank := 1; rank <= c.Teams; rank++ {
		total += 1 / float64(rank)
		shares = append(shares, total)
	}
	openChats := max(int(turnInterval/c.Interval), 1)

	return func(yield func(int, chatTurn) bool) {
		for i := range c.Count {
			turn := chatTurn{index: i / openChats % chatTurns, time: c.Start.Add(time.Duration(i) * c.Interval)}
			turn.texts = c.random(i-turn.index*openChats, chatStream)
			turn.team, _ = slices.BinarySearch(shares, turn.texts.Float64()*total)
			turn.conversationID = randomID(turn.texts)
			turn.userID = fmt.Sprintf("u%d-%d", turn.team, turn.texts.IntN(usersPerTeam))
			if !yield(i, turn) {
				return
			}
		}
	}
}

// Users yields the user ID and the time of each exchange. It is much faster than [Chats.Exchanges].
func (c Chats) Users() iter.Seq2[string, time.Time] {
	return func(yield func(string, time.Time) bool) {
		for _, turn := range c.turns() {
			if !yield(turn.userID, turn.time) {
				return
			}
		}
	}
}

// Exchanges yields the exchanges in the order of their times.
func (c Chats) Exchanges(corpus *Corpus) iter.Seq[*table.Exchange] {
	return func(yield func(*table.Exchange) bool) {
		senders := agents{started: c.Start}
		for i, turn := range c.turns() {
			own := c.random(i, exchangeStream)
			x := senders.newExchange(turn.team, turn.time, own)
			x.Path = "/v1/chat/completions"
			x.ConversationID = turn.conversationID
			x.UserID = turn.userID
			x.ResponseID = "chatcmpl-" + randomID(own)
			x.FinishReason = "stop"
			if own.IntN(failureOdds) == 0 {
				x.Status, x.Failed = http.StatusServiceUnavailable, new(true)
			}

			var messages string
			for t := range turn.index + 1 {
				if t > 0 {
					messages += `,{"role":"assistant","content":"` + x.Output + `"},`
				}
				x.Input = corpus.sentence(turn.texts, questionBytes)
				x.Output = corpus.sentence(turn.texts, answerBytes)
				messages += `{"role":"user","content":"` + x.Input + `"}`
			}
			if i == c.needleIndex() {
				word, _ := c.Needle()
				x.Output = "see " + word
			}
			setChatBodies(x, messages)
			if !yield(x) {
				return
			}
		}
	}
}

func setChatBodies(x *table.Exchange, messages string) {
	input, output := int64(len(messages)/bytesPerToken), int64(len(x.Output)/bytesPerToken)
	x.InputTokens, x.OutputTokens = &input, &output
	x.Request = `{"model":"` + x.Model + `","user":"` + x.UserID + `","messages":[` + messages + `]}`
	x.Response = fmt.Sprintf(`{"id":"%s","object":"chat.completion","created":%d,"model":"%s","choices":[{"index":0,`+
		`"message":{"role":"assistant","content":"%s"},"finish_reason":"stop"}],`+
		`"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}}`,
		x.ResponseID, x.Time.Time().Unix(), x.Model, x.Output, input, output, input+output)
	x.RequestBytes, x.ResponseBytes = new(int64(len(x.Request))), new(int64(len(x.Response)))
}

// ChatStream returns a request, and an answer with one word in each of its frames, which are as large as OpenAI's.
// Each seed gives other texts.
func (c *Corpus) ChatStream(seed uint64, frames int) (request, response string) {
	random := rand.New(rand.NewPCG(seed, 0))
	request = `{"model":"` + models[0] + `","stream":true,"messages":[{"role":"user","content":"` +
		c.sentence(random, questionBytes) + `"}]}`

	start := `data: {"id":"chatcmpl-` + randomID(random) + `","object":"chat.completion.chunk","created":1790000000,` +
		`"model":"` + models[0] + `","choices":[{"index":0,"delta":`
	var stream strings.Builder
	for range frames {
		word := c.words[random.IntN(len(c.words))]
		fmt.Fprintf(&stream, `%s{"content":" %s"},"logprobs":null,"finish_reason":null}]}`+"\n\n", start, word)
	}
	fmt.Fprintf(&stream, `%s{},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n", start)
	return request, stream.String()
}

// sentence returns a text of meanBytes on average, which needs no escaping in JSON. One in four has a number that
// hardly occurs again.
func (c *Corpus) sentence(random *rand.Rand, meanBytes int) string {
	size := meanBytes/2 + random.IntN(meanBytes)
	text := make([]byte, 0, 2*meanBytes)
	if random.IntN(4) == 0 {
		text = fmt.Appendf(text, "order A%08d ", random.IntN(1e8))
	}
	for len(text) < size {
		text = append(text, c.words[random.IntN(len(c.words))]...)
		text = append(text, ' ')
	}
	text[len(text)-1] = '.'
	return string(text)
}

// readWords returns the words in the comments of some packages.
func readWords(root fs.FS) ([]string, error) {
	commentPattern, wordPattern := regexp.MustCompile(`// .*`), regexp.MustCompile(`\b[A-Za-z][a-z]+\b`)
	var words []string
	for _, pkg := range []string{"crypto/tls", "go/types", "net/http", "runtime", "database/sql", "os", "time"} {
		paths, _ := fs.Glob(root, pkg+"/*.go")
		if len(paths) == 0 {
			return nil, fmt.Errorf("GOROOT has no source of %s", pkg)
		}
		for _, path := range paths {
			source, err := fs.ReadFile(root, path)
			if err != nil {
				return nil, fmt.Errorf("read Go's source: %w", err)
			}
			for _, comment := range commentPattern.FindAllString(string(source), -1) {
				words = append(words, wordPattern.FindAllString(comment, -1)...)
			}
		}
	}
	return words, nil
}
