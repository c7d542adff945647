/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
)

func testClient(index, turn int) podClient {
	return podClient{index: index, clients: 256, turn: turn, random: rand.New(rand.NewPCG(1, uint64(index)))}
}

func TestShareOfOversizedCodingPrompts(t *testing.T) {
	const shareInTrace = 0.145

	var prompts, oversized float64
	for index := range 256 {
		for turn := 1; turn <= 4; turn++ {
			x := codingTrace.stream(testClient(index, turn))
			prompts++
			if x.requestBytes() > 700<<10 {
				oversized++
			}
		}
	}
	if share := oversized / prompts; math.Abs(share-shareInTrace) > 0.01 {
		t.Errorf("the share of prompts above 700 KiB is %.3f, want about %.3f", share, shareInTrace)
	}
}

func TestWhatCountsAsLogged(t *testing.T) {
	x := &playedExchange{exchange: testClient(0, 1).chat(5000, 10, true), id: "0"}
	cancelled := x.exchange
	cancelled.cancelAfter = 5
	last := len(x.request) - 1
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

	tests := []struct {
		name     string
		isLogged func([]byte) bool
		data     []byte
		want     bool
	}{
		{"whole prompt", x.hasPrompt, join(x.request...), true},
		{"prompt without its history", x.hasPrompt, join(x.request[0], x.newestMessage, x.request[last]), true},
		{"prompt without its newest message", x.hasPrompt, join(x.request[0], []byte("{}"), x.request[last]), false},
		{"truncated prompt", x.hasPrompt, join(x.request[:last]...), false},
		{"whole answer", x.hasAnswer, x.appendFrames(nil, 0, 10), true},
		{"answer without its end", x.hasAnswer, x.appendFrames(nil, 0, 9), false},
		{"cancelled answer", cancelled.hasAnswer, x.appendFrames(nil, 0, 5), true},
		{"cancelled answer without its beginning", cancelled.hasAnswer, x.appendFrames(nil, 1, 5), false},
		{"cancelled answer without text", cancelled.hasAnswer, nil, false},
	}
	for _, test := range tests {
		if got := test.isLogged(test.data); got != test.want {
			t.Errorf("%s: logged is %t, want %t", test.name, got, test.want)
		}
	}
}
