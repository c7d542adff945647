/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// These are the turns of every chat in this file, and of those in testdata/responses-clients.json.
var (
	zeppelinQuestions = []string{"My zeppelin is late.", "It left on Monday.", "Thank you."}
	zeppelinAnswers   = []string{"It waits for a kumquat delivery.", "Then it arrives on Friday.", "You are welcome."}
)

type loggedChat struct {
	What, Session string
	Exchanges     []loggedTurn
}

type loggedTurn struct {
	Request, Response struct{ Path, Body string }
}

// chatAPI has the formats of an API's bodies. The client resends the last turns of its history, or all if turns is 0.
type chatAPI struct {
	path, request, question, earlierAnswer, response string
	turns                                            int
}

func (api chatAPI) log(what, session string) loggedChat {
	chat := loggedChat{What: what, Session: session}
	var messages []string
	for i, question := range zeppelinQuestions {
		if api.turns > 0 {
			messages = messages[max(len(messages)-2*api.turns, 0):]
		}
		messages = append(messages, fmt.Sprintf(api.question, question, i))
		var turn loggedTurn
		turn.Request.Path, turn.Request.Body = api.path, fmt.Sprintf(api.request, strings.Join(messages, ","))
		turn.Response.Body = fmt.Sprintf(api.response, zeppelinAnswers[i], i)
		chat.Exchanges = append(chat.Exchanges, turn)
		messages = append(messages, fmt.Sprintf(api.earlierAnswer, zeppelinAnswers[i], i))
	}
	return chat
}

func chatsOfEachAPI(t *testing.T) (chats []loggedChat) {
	recordings, err := os.ReadFile("testdata/responses-clients.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(recordings, &chats); err != nil || len(chats) != 2 {
		t.Fatalf("got %d recordings and the error %v, want 2", len(chats), err)
	}

	const question, answer = `{"role":"user","content":%[1]q}`, `{"role":"assistant","content":%[1]q}`
	openAI := chatAPI{
		path: "/v1/chat/completions", request: `{"model":"m","messages":[%s]}`, question: question, earlierAnswer: answer,
		response: `{"choices":[{"message":` + answer + `,"finish_reason":"stop"}]}`,
	}
	window, anthropic, ollama := openAI, openAI, openAI
	window.turns = 1
	anthropic.path = "/v1/messages"
	anthropic.response = `{"type":"message","role":"assistant","content":[{"type":"text","text":%[1]q}],` +
		`"stop_reason":"end_turn"}`
	ollama.path, ollama.response = "/api/chat", `{"model":"m","message":`+answer+`,"done":true,"done_reason":"stop"}`
	const geminiAnswer = `{"role":"model","parts":[{"text":%[1]q}]}`
	gemini := chatAPI{
		path: "/v1beta/models/m:generateContent", request: `{"contents":[%s]}`,
		question: `{"role":"user","parts":[{"text":%[1]q}]}`, earlierAnswer: geminiAnswer,
		response: `{"candidates":[{"content":` + geminiAnswer + `,"finishReason":"STOP"}]}`,
	}
	references := chatAPI{
		path: "/v1/responses", request: `{"model":"m","input":[%s]}`, question: question,
		earlierAnswer: `{"type":"item_reference","id":"msg_68af4030592c8193%[2]d"}`,
		response: `{"id":"resp_68af4030592c8193%[2]d","object":"response","status":"completed","output":[{"type":"message",` +
			`"id":"msg_68af4030592c8193%[2]d","role":"assistant","content":[{"type":"output_text","text":%[1]q}]}]}`,
	}
	return append(chats, openAI.log("chat completions", ""), window.log("session with a short history", "s"),
		anthropic.log("Anthropic", ""), ollama.log("Ollama", ""), gemini.log("Gemini", ""),
		references.log("Responses API with item references", ""))
}

func (chat loggedChat) store(t *testing.T, server *clitest.Table) {
	began := time.Now().Add(-time.Minute)
	for i, turn := range chat.Exchanges {
		for kind, body := range map[string]string{"request": turn.Request.Body, "response": turn.Response.Body} {
			event := cloudevents.New()
			event.SetID(fmt.Sprint(kind, i))
			event.SetSource("shop")
			event.SetSubject(turn.Request.Path)
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetTime(began.Add(time.Duration(i) * time.Second))
			event.SetExtension("correlationid", fmt.Sprint("turn-", i))
			event.SetExtension("httpmethod", http.MethodPost)
			if chat.Session != "" {
				event.SetExtension("sessionid", chat.Session)
			}
			if kind == "response" {
				event.SetExtension("statuscode", "200")
			}
			event.SetDataContentType("application/json")
			event.DataEncoded = []byte(body)
			if err := server.Handler.Ingest(t.Context(), &event); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// downloadChats follows the list's link, and returns the number of lines and the sorted answers with the weight 1.
func downloadChats(t *testing.T, server *clitest.Table, query url.Values) (lines int, answers []string) {
	get := func(path string) string {
		response, err := http.Get(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: got status %d and the error %v: %s", path, response.StatusCode, err, body)
		}
		return string(body)
	}
	link := regexp.MustCompile(`/download/chats[^"]*`).FindString(get("/?" + query.Encode()))
	for line := range strings.Lines(get(html.UnescapeString(link))) {
		var chat struct {
			Messages []struct {
				Content string
				Weight  int
			}
		}
		if err := json.Unmarshal([]byte(line), &chat); err != nil {
			t.Fatal(err)
		}
		for _, message := range chat.Messages {
			if message.Weight == 1 {
				answers = append(answers, message.Content)
			}
		}
		lines++
	}
	slices.Sort(answers)
	return lines, answers
}

func TestSearchDownloadsTheWholeChatOfEachAPI(t *testing.T) {
	searches := []url.Values{{"text": {"zeppelin is"}}, {"search": {"zeppelin"}, "_sort": {"time"}}}
	for _, search := range []string{
		"zeppelin", "Monday", "welcome", "late zeppelin", `"left on Monday"`, "input:zeppelin", `input:"thank you"`,
		"output:kumquat", "output:Friday", "input:zeppelin output:kumquat", "zeppelin input!:refund status=200",
	} {
		searches = append(searches, url.Values{"search": {search}})
	}
	for _, chat := range chatsOfEachAPI(t) {
		t.Run(chat.What, func(t *testing.T) {
			server := clitest.NewTable(t)
			chat.store(t, server)
			server.AddChat(1, "Are you open?", "Until six.")
			wantLines := 1
			if chat.Session != "" {
				wantLines = 2 // The last turn has another history.
			}
			for _, place := range []string{"head", "files"} {
				for _, search := range searches {
					lines, answers := downloadChats(t, server, search)
					if lines != wantLines || !slices.Equal(answers, zeppelinAnswers) {
						t.Errorf("%v in the %s: got %d lines with the answers %q, want %d with %q",
							search, place, lines, answers, wantLines, zeppelinAnswers)
					}
				}
				server.MustFlush()
			}
		})
	}
}
