/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
)

// quantiles has the token counts of a trace at quantileRanks.
type quantiles [len(quantileRanks)]float64

var quantileRanks = [...]float64{
	0, .05, .1, .15, .2, .25, .3, .35, .4, .45, .5, .55, .6, .65, .7, .75, .8, .85, .9, .95, .97, .99, 1,
}

// at interpolates the token count for a rank from 0 to 1.
func (q *quantiles) at(rank float64) int {
	upper, _ := slices.BinarySearch(quantileRanks[:], rank)
	upper = max(upper, 1)
	fraction := (rank - quantileRanks[upper-1]) / (quantileRanks[upper] - quantileRanks[upper-1])
	return int(q[upper-1] + fraction*(q[upper]-q[upper-1]))
}

// trace summarizes a public trace of production traffic, without the outliers beyond its 99.9th percentile.
type trace struct {
	input, output quantiles
	// sessionGrowth is the number of tokens by which a client's prompt grows in each turn, or 0 without sessions.
	sessionGrowth int
}

var (
	// chatTrace is the conversations of Azure's LLM inference trace.
	chatTrace = &trace{
		input: quantiles{8, 181, 209, 372, 387, 396, 403, 415, 730, 985, 1020, 1050, 1070, 1100, 1130, 1190, 1320,
			1900, 2760, 4080, 4090, 4150, 6000},
		output: quantiles{12, 42, 54, 67, 78, 85, 91, 96, 103, 113, 130, 151, 178, 217, 384, 395, 400,
			411, 425, 453, 514, 609, 939},
	}
	// reasoningTrace is DeepSeek-R1 in Alibaba's ServeGen.
	reasoningTrace = &trace{
		input: quantiles{5, 13, 18, 26, 29, 41, 58, 77, 114, 174, 208, 225, 266, 351, 407, 486, 757,
			1180, 2140, 7040, 12800, 24800, 33300},
		output: quantiles{89, 227, 289, 342, 388, 428, 471, 520, 584, 671, 795, 948, 1110, 1250, 1370, 1500, 1690,
			2220, 3470, 5790, 7790, 13200, 20300},
	}
	// codingTrace is WEKA's trace of Claude Code: 710 of its 739 sessions, without the largest.
	codingTrace = &trace{
		input: quantiles{10300, 30900, 42600, 51200, 59100, 66700, 74300, 82000, 89400, 96500, 104000, 111000,
			118000, 125000, 131000, 139000, 148000, 175000, 236000, 304000, 372000, 511000, 780000},
		output: quantiles{14, 90, 105, 117, 127, 138, 149, 162, 177, 195, 217, 242, 274, 312, 363, 428, 516,
			643, 911, 1580, 2250, 3980, 7380},
		sessionGrowth: 1100,
	}
)

const (
	// bytesPerToken is an assumption, because the traces have no text.
	bytesPerToken = 4
	// toolResultBytes is the size of the text in one turn of a prompt's history.
	toolResultBytes = 4000
	// maxResumedTokens bounds the start-up burst of a stream. Its frames then already exceed what an event can hold.
	maxResumedTokens = 3200
	// A client does not cancel an answer with fewer tokens to go, since the model could finish first.
	minTokensToCancel = 100
)

// exchange is the script of one request and its response.
type exchange struct {
	path string
	// request has the parts of the body, which exchanges share. newestMessage is one of the parts.
	request       [][]byte
	newestMessage []byte
	inputTokens   int

	// answer is the text that the model generates. If the response is no stream, the model takes steps to send body.
	answer   string
	isStream bool
	steps    int
	body     []byte

	// resumedTokens is how many tokens the model sends at once, as if the stream had begun before the benchmark.
	resumedTokens int
	// cancelAfter is the number of tokens after which the client disconnects, or 0.
	cancelAfter int
}

// podClient is a client that sends one request after the other.
type podClient struct {
	// index is below clients, the number of clients of the pod. turn counts this client's requests from 0.
	index, clients, turn int
	random               *rand.Rand
}

// script returns a client's next exchange.
type script func(podClient) exchange

// corpus is text with the line breaks, tabs and quotes of source code, which JSON must escape.
var corpus = sync.OnceValue(func() string {
	const alphabet = "eeeetttaaaooiinnssrrhdlcumfpgwyb       .,(){}=\"\t\n"
	random := rand.New(rand.NewPCG(0, 0))
	text := make([]byte, 4<<20)
	for i := range text {
		text[i] = alphabet[random.IntN(len(alphabet))]
	}
	return string(text)
})

func (c podClient) text(size int) string {
	start := c.random.IntN(len(corpus()) - size)
	return corpus()[start : start+size]
}

// toolTurns has the corpus as turns of a chat's history. Each turn is a tool call and its result, and ends in a comma.
var toolTurns = sync.OnceValue(func() [][]byte {
	const format = `{"role":"assistant","content":"I will read on.","tool_calls":[{"id":"call_%d","type":"function",` +
		`"function":{"name":"read","arguments":"{}"}}]},{"role":"tool","tool_call_id":"call_%[1]d","content":%q},`
	var turns [][]byte
	for text := range slices.Chunk([]byte(corpus()), toolResultBytes) {
		turns = append(turns, fmt.Appendf(nil, format, len(turns), text))
	}
	return turns
})

// chat returns a request to OpenAI's Chat Completions API. A client's history always begins with the same turns.
func (c podClient) chat(inputTokens, outputTokens int, isStream bool) exchange {
	request := [][]byte{fmt.Appendf(nil, `{"messages":[{"role":"user","content":"Fix issue %d."},`, c.index)}
	remainingBytes := inputTokens * bytesPerToken
	for i := 4 * c.index; ; i++ {
		turn := toolTurns()[i%len(toolTurns())]
		if len(turn) >= remainingBytes {
			break
		}
		request = append(request, turn)
		remainingBytes -= len(turn)
	}
	newestMessage := fmt.Appendf(nil, `{"role":"user","content":%q}`, c.text(remainingBytes))
	ending := fmt.Appendf(nil, `],"model":%q,"stream":%t,"user":"user-%d"}`, podModelName, isStream, c.index)
	return exchange{
		path:          "/v1/chat/completions",
		request:       append(request, newestMessage, ending),
		newestMessage: newestMessage,
		inputTokens:   inputTokens,
		answer:        c.text(outputTokens * bytesPerToken),
		isStream:      isStream,
	}
}

// stream is the script of streamed chats with the sizes of the trace.
func (t *trace) stream(c podClient) exchange {
	if c.turn == 0 {
		return t.resumeStream(c)
	}
	inputTokens := t.input.at(c.random.Float64())
	if t.sessionGrowth > 0 {
		rank := (float64(c.index) + 0.5) / float64(c.clients)
		inputTokens = t.input.at(rank) + c.turn*t.sessionGrowth
	}
	return c.chat(inputTokens, t.output.at(c.random.Float64()), true)
}

// resumeStream returns a stream that is under way, because a pod would take many minutes to reach its steady state.
// The prompt is short, since the real one would have been logged long ago.
func (t *trace) resumeStream(c podClient) exchange {
	for {
		// At any moment, an answer is open in proportion to its length.
		tokens, position := t.output.at(c.random.Float64()), c.random.IntN(t.output.at(1))
		if position < tokens {
			resumedTokens := min(position, maxResumedTokens)
			x := c.chat(100, resumedTokens+tokens-position, true)
			x.resumedTokens = resumedTokens
			return x
		}
	}
}

// streamWithCancellations is like stream, but every fifth client disconnects halfway through what remains.
func (t *trace) streamWithCancellations(c podClient) exchange {
	x := t.stream(c)
	remainingTokens := x.outputTokens() - x.resumedTokens
	if c.index%5 == 0 && remainingTokens >= minTokensToCancel {
		x.cancelAfter = x.resumedTokens + remainingTokens/2
	}
	return x
}

// batch is the script of chats that are not streamed.
func (t *trace) batch(c podClient) exchange {
	x := c.chat(t.input.at(c.random.Float64()), t.output.at(c.random.Float64()), false)
	x.steps = x.outputTokens()
	x.body = fmt.Appendf(nil, `{"id":"chatcmpl-%d-%d","object":"chat.completion","model":%q,"choices":[{"index":0,`+
		`"message":{"role":"assistant","content":%q},"finish_reason":"stop"}],%s}`,
		c.index, c.turn, podModelName, x.answer, x.usage())
	return x
}

const (
	embeddingInputs     = 128
	embeddingDimensions = 1024
	embeddingTokens     = 250
)

var embeddingsBody = sync.OnceValue(func() []byte { return newEmbeddingsBody(rand.New(rand.NewPCG(0, 0))) })

// newEmbeddingsBody returns 2.8 MB. As in vLLM's responses, each number is a float32 with the digits of a float64.
func newEmbeddingsBody(random *rand.Rand) []byte {
	var vectors [][]byte
	for i := range embeddingInputs {
		var numbers [][]byte
		for range embeddingDimensions {
			numbers = append(numbers, strconv.AppendFloat(nil, float64(float32(random.NormFloat64()/32)), 'g', -1, 64))
		}
		vectors = append(vectors,
			fmt.Appendf(nil, `{"index":%d,"object":"embedding","embedding":[%s]}`, i, joinJSON(numbers)))
	}
	return fmt.Appendf(nil, `{"object":"list","model":%q,"data":[%s],"usage":{"prompt_tokens":%d,"total_tokens":%[3]d}}`,
		podModelName, joinJSON(vectors), embeddingInputs*embeddingTokens)
}

// embeddings is the script of requests to OpenAI's Embeddings API that take half a second.
func embeddings(c podClient) exchange {
	var inputs [][]byte
	for range embeddingInputs {
		inputs = append(inputs, strconv.AppendQuote(nil, c.text(embeddingTokens*bytesPerToken)))
	}
	request := fmt.Appendf(nil, `{"model":%q,"input":[%s]}`, podModelName, joinJSON(inputs))
	return exchange{
		path:          "/v1/embeddings",
		request:       [][]byte{request},
		newestMessage: request,
		steps:         stepsPerSecond / 2,
		body:          embeddingsBody(),
	}
}

// distinctEmbeddings is like embeddings with new vectors in each response, because a table compresses repetitions.
func distinctEmbeddings(c podClient) exchange {
	x := embeddings(c)
	x.body = newEmbeddingsBody(c.random)
	return x
}

// smallPrediction is the script of requests and responses of 1 KiB that end with the model's next step.
func smallPrediction(c podClient) exchange {
	body := fmt.Appendf(nil, `{"instances":[%q]}`, c.text(950))
	return exchange{path: predictPath, request: [][]byte{body}, newestMessage: body, steps: 1, body: body}
}

func joinJSON(values [][]byte) []byte {
	return bytes.Join(values, []byte(","))
}

func (x *exchange) outputTokens() int {
	return len(x.answer) / bytesPerToken
}

func (x *exchange) usage() string {
	return fmt.Sprintf(`"usage":{"prompt_tokens":%d,"total_tokens":%d,"completion_tokens":%d}`,
		x.inputTokens, x.inputTokens+x.outputTokens(), x.outputTokens())
}

func (x *exchange) requestBytes() int64 {
	var size int64
	for _, part := range x.request {
		size += int64(len(part))
	}
	return size
}
