/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const splitChatTurns = 6

// splitTable is a table that spreads the turns of a chat over processes which know nothing of each other's turns.
type splitTable struct {
	t      *testing.T
	bucket string
	// servers holds the running servers, and route returns the one that receives a turn.
	servers []*clitest.Table
	route   func(turn int) *clitest.Table
	began   time.Time
}

// forEachSplit runs a test with a restart in the middle of a chat, and with two servers that take turns.
func forEachSplit(t *testing.T, test func(*testing.T, *splitTable)) {
	start := func(s *splitTable, dir string, shard, servers int) *clitest.Table {
		return clitest.NewTableWith(s.t, func(options *db.Options) {
			options.Dir, options.TeamBy, options.Shard, options.Servers = dir, "team", shard, servers
			options.Bucket = clitest.SharedBucket{Storage: objstore.NewDirectory(s.bucket, fsync.None{})}
		})
	}
	t.Run("restart", func(t *testing.T) {
		s, dir := &splitTable{t: t, bucket: t.TempDir(), began: time.Now().Add(-time.Minute)}, t.TempDir()
		s.servers = []*clitest.Table{start(s, dir, 0, 1)}
		s.route = func(turn int) *clitest.Table {
			if turn == splitChatTurns/2 {
				if err := s.servers[0].Close(); err != nil {
					t.Fatal(err)
				}
				s.servers[0] = start(s, dir, 0, 1)
			}
			return s.servers[0]
		}
		test(t, s)
	})
	t.Run("two servers", func(t *testing.T) {
		s := &splitTable{t: t, bucket: t.TempDir(), began: time.Now().Add(-time.Minute)}
		s.servers = []*clitest.Table{start(s, t.TempDir(), 0, 2), start(s, t.TempDir(), 1, 2)}
		s.route = func(turn int) *clitest.Table { return s.servers[turn%2] }
		test(t, s)
	})
}

// chatStyle returns the request of a turn, counted from 0, to the Responses API.
type chatStyle func(turn int) string

func ferryQuestion(turn int) string {
	return fmt.Sprintf(`{"role":"user","content":"Question %d"}`, turn)
}

func ferryAnswer(turn int) string {
	const format = `{"type":"message","id":"msg_%d","role":"assistant",` +
		`"content":[{"type":"output_text","text":"Answer %[1]d"}]}`
	return fmt.Sprintf(format, turn)
}

func ferryResponse(turn int) string {
	return fmt.Sprintf(`{"id":"resp_%d","object":"response","status":"completed","output":[%s]}`, turn, ferryAnswer(turn))
}

func resendingAnswers(answer func(turn int) string) chatStyle {
	return func(turn int) string {
		var items []string
		for earlier := range turn {
			items = append(items, ferryQuestion(earlier), answer(earlier))
		}
		return `{"model":"m","input":[` + strings.Join(append(items, ferryQuestion(turn)), ",") + `]}`
	}
}

var chatStyles = map[string]chatStyle{
	"resent history": resendingAnswers(ferryAnswer),
	"item references": resendingAnswers(func(turn int) string {
		return fmt.Sprintf(`{"type":"item_reference","id":"msg_%d"}`, turn)
	}),
	"previous response": func(turn int) string {
		if turn == 0 {
			return `{"model":"m","input":[` + ferryQuestion(0) + `]}`
		}
		return fmt.Sprintf(`{"model":"m","previous_response_id":"resp_%d","input":[%s]}`, turn-1, ferryQuestion(turn))
	},
}

// send logs a chat once for each of the hops, whose attributes may depend on the turn, and flushes all servers.
func (s *splitTable) send(style chatStyle, hops func(turn int) []map[string]string) {
	for turn := range splitChatTurns {
		server := s.route(turn)
		for hop, attributes := range hops(turn) {
			for kind, body := range map[string]string{"request": style(turn), "response": ferryResponse(turn)} {
				event := cloudevents.New()
				event.SetID(fmt.Sprint(kind, turn, "-", hop))
				event.SetSource("ferry")
				event.SetSubject("/v1/responses")
				event.SetType("io.kubeflow.serving.inference." + kind)
				event.SetTime(s.began.Add(time.Duration(turn) * time.Second))
				event.SetExtension("correlationid", fmt.Sprint("turn-", turn, "-", hop))
				event.SetExtension("httpmethod", http.MethodPost)
				event.SetExtension("team", "risk")
				// No two turns have the same attributes, as with a header that a client copies.
				event.SetExtension("step", fmt.Sprint(turn))
				if kind == "response" {
					event.SetExtension("statuscode", "200")
				}
				for name, value := range attributes {
					event.SetExtension(name, value)
				}
				if err := event.SetData("application/json", []byte(body)); err != nil {
					s.t.Fatal(err)
				}
				if err := server.Handler.Ingest(s.t.Context(), &event); err != nil {
					s.t.Fatal(err)
				}
			}
		}
	}
	for _, server := range s.servers {
		server.MustFlush()
	}
}

func inEachTurn(hops ...map[string]string) func(int) []map[string]string {
	return func(int) []map[string]string { return hops }
}

func (s *splitTable) run(args ...string) string {
	s.t.Helper()
	var output bytes.Buffer
	if err := runCLI(s.t.Context(), &output, &output, args...); err != nil {
		s.t.Fatalf("sidenote %s: %v\n%s", args[0], err, &output)
	}
	return output.String()
}

// distinct returns the different values of a column among the rows that match a filter.
func (s *splitTable) distinct(column string, filter ...string) []string {
	var values []string
	for _, row := range findRows(s.t, s.bucket, filter...) {
		values = append(values, fmt.Sprint(row[column]))
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// exportChats returns the number of exported lines, and the sum of the training weights of each answer.
func (s *splitTable) exportChats() (lines int, weights map[string]int) {
	path := filepath.Join(s.t.TempDir(), "chats.jsonl")
	s.run("export", "--from", s.bucket, "--format", "chats", "--output", path)
	exported, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	weights = make(map[string]int)
	for line := range bytes.Lines(exported) {
		var chat struct {
			Messages []struct {
				Role, Content string
				Weight        int
			}
		}
		if err := json.Unmarshal(line, &chat); err != nil {
			s.t.Fatal(err)
		}
		for _, message := range chat.Messages {
			if message.Role == "assistant" {
				weights[message.Content] += message.Weight
			}
		}
		lines++
	}
	return lines, weights
}

func TestSplitChatIsExportedAsOneLine(t *testing.T) {
	gateway := map[string]string{"inferenceservicename": "gateway"}
	model := map[string]string{"inferenceservicename": "model"}
	for name, style := range chatStyles {
		t.Run(name, func(t *testing.T) {
			forEachSplit(t, func(t *testing.T, s *splitTable) {
				s.send(style, inEachTurn(gateway, model))
				if ids := s.distinct("conversation_id", "service=model"); len(ids) < 2 {
					t.Fatalf("got the conversations %v, want a chat that is split", ids)
				}

				lines, weights := s.exportChats()
				if lines != 1 || len(weights) != splitChatTurns {
					t.Fatalf("got %d lines with the answers %v, want one line with %d", lines, weights, splitChatTurns)
				}
				for answer, weight := range weights {
					if weight != 1 {
						t.Errorf("%q has the weight %d, want 1", answer, weight)
					}
				}
			})
		})
	}
}

func TestSplitChatIsReplayedWithItsHistory(t *testing.T) {
	texts := regexp.MustCompile(`(Question|Answer) \d`)
	for name, style := range chatStyles {
		t.Run(name, func(t *testing.T) {
			forEachSplit(t, func(t *testing.T, s *splitTable) {
				s.send(style, inEachTurn(nil))

				var wholeRequests atomic.Int32
				modelURL := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
					body, _ := io.ReadAll(r.Body)
					got := texts.FindAllString(string(body), -1)
					turn := len(got) / 2
					if slices.Equal(got, texts.FindAllString(chatStyles["resent history"](turn), -1)) {
						wholeRequests.Add(1)
					}
					w.Header().Set("Content-Type", "application/json")
					_, _ = io.WriteString(w, ferryResponse(turn))
				})
				output := s.run("replay", "--from", s.servers[0].URL, "--to", modelURL, "--to-same-model")
				if got := wholeRequests.Load(); got != splitChatTurns {
					t.Errorf("got %d requests with their whole history, want %d:\n%s", got, splitChatTurns, output)
				}
			})
		})
	}
}

func TestStoredHistoryStaysWithItsTeam(t *testing.T) {
	forEachSplit(t, func(t *testing.T, s *splitTable) {
		s.send(chatStyles["previous response"], func(turn int) []map[string]string {
			if turn >= 2 {
				return []map[string]string{{"team": "ads"}}
			}
			return []map[string]string{nil}
		})
		if _, weights := s.exportChats(); len(weights) != 2 {
			t.Errorf("got the answers %v, want only the two that need no other team's turn", weights)
		}
	})
}

func TestSessionsAreNotSplit(t *testing.T) {
	forEachSplit(t, func(t *testing.T, s *splitTable) {
		caller, subAgent := map[string]string{"sessionid": "s"}, map[string]string{"sessionid": "s", "threadid": "t"}
		s.send(chatStyles["resent history"], inEachTurn(caller, subAgent))

		ids, parents := s.distinct("conversation_id"), s.distinct("parent_conversation_id", "threadid=t")
		if len(ids) != 2 || len(parents) != 1 || !slices.Contains(ids, parents[0]) {
			t.Fatalf("got the conversations %v and the parents %v, want a caller and its sub-agent", ids, parents)
		}
		if turns := s.distinct("correlation_id", "conversation_id="+parents[0]); len(turns) != splitChatTurns {
			t.Errorf("got the caller's turns %v, want %d", turns, splitChatTurns)
		}
	})
}

func TestErasureByUserCoversASplitChat(t *testing.T) {
	forEachSplit(t, func(t *testing.T, s *splitTable) {
		s.send(chatStyles["resent history"], func(turn int) []map[string]string {
			return []map[string]string{
				{"userid": "42"},
				{"derivedfrom": fmt.Sprint("turn-", turn, "-0"), "inferenceservicename": "judge"},
				{"userid": "43"},
			}
		})

		args := []string{"erase", "user_id=42", "--yes"}
		for _, server := range s.servers {
			args = append(args, "--from", server.URL)
		}
		s.run(args...)
		users, turns := s.distinct("user_id"), s.distinct("correlation_id")
		if len(turns) != splitChatTurns || !slices.Equal(users, []string{"43"}) {
			t.Errorf("got the rows %v of the users %v, want only the chat of the user 43", turns, users)
		}
	})
}

func TestConversationsGuideCopiesTheHeadersOfMastra(t *testing.T) {
	guide, err := os.ReadFile("../../docs/table/conversations.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```yaml\n(.*?)\n```").FindSubmatch(guide)
	if example == nil {
		t.Fatal("the guide lacks an example")
	}
	const header = "apiVersion: serving.kubeflow.org/v1beta1\nkind: InferenceService\nmetadata: {name: m}\n" +
		"spec:\n  predictor:\n    containers: [{image: m}]\n    "
	manifest := filepath.Join(t.TempDir(), "model.yaml")
	logger := strings.ReplaceAll(string(example[1]), "\n", "\n    ")
	if err := os.WriteFile(manifest, []byte(header+logger), 0o600); err != nil {
		t.Fatal(err)
	}
	exchange := recordedExchange{
		Request: recordedMessage{
			Method: http.MethodPost, Path: "/v1/responses", Body: chatStyles["resent history"](0),
			Headers: map[string]string{"X-Thread-Id": "chat-7", "X-Resource-Id": "42"},
		},
		Response: recordedMessage{Status: http.StatusOK, Body: ferryResponse(0)},
	}
	dir := record(t, recordedCase{Exchanges: []recordedExchange{exchange}}, "-f", manifest)

	if rows := findRows(t, dir, "session_id=chat-7", "user_id=42"); len(rows) != 1 {
		t.Errorf("got %d rows with the session and the user, want 1", len(rows))
	}
}
