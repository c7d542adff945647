/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// chatQuerier has exchanges oldest first.
type chatQuerier struct {
	table.Querier
	exchanges []*table.Exchange
}

func (q chatQuerier) Select(_ context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		exchanges := slices.Clone(q.exchanges)
		if !query.OldestFirst {
			slices.Reverse(exchanges)
		}
		matcher, err := rowfilter.Compile(query.Filter)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, x := range exchanges {
			row := *x
			if !query.WithScores {
				row.Scores = nil
			}
			if matcher.Matches(x) && !yield(&row, nil) {
				return
			}
		}
	}
}

// parseChatScript reads exchanges. "> BODY" begins one, and "< BODY" adds a line to its response. An indented line
// continues the body before it. "! NAME VALUE" sets a column of the exchange.
func parseChatScript(t *testing.T, path, script string) []*table.Exchange {
	var exchanges []*table.Exchange
	var x *table.Exchange
	for line := range strings.SplitSeq(strings.ReplaceAll(script, "\n  ", ""), "\n") {
		kind, text, _ := strings.Cut(line, " ")
		name, value, _ := strings.Cut(text, " ")
		switch {
		case kind == ">":
			x = &table.Exchange{
				Time:           table.NewTimestamp(time.Unix(int64(len(exchanges)), 0)),
				CorrelationID:  fmt.Sprint(len(exchanges) + 1),
				ConversationID: "c",
				Path:           path,
				Request:        text,
			}
			exchanges = append(exchanges, x)
		case kind == "<":
			x.Response += text + "\n"
		case name == "path":
			x.Path = value
		case name == "conversation":
			x.ConversationID = value
		case name == "session":
			x.SessionID, x.ConversationID = value, value
		case name == "user":
			x.UserID = value
		case name == "failed":
			x.Failed = new(true)
		case name == "omitted":
			x.Response, x.ResponseOmitted = "", value
		case name == "shortened":
			x.RequestOmitted = table.OmittedHistory
		case name == "score":
			var score table.Score
			if err := json.Unmarshal([]byte(value), &score); err != nil {
				t.Fatal(err)
			}
			x.Scores = append(x.Scores, score)
		case name == "redacted":
			x.Redacted = true
		default:
			t.Fatalf("unknown line %q", line)
		}
	}
	for _, x := range exchanges {
		decode.Response(x)
	}
	return exchanges
}

func exportChats(t *testing.T, exchanges []*table.Exchange) (lines []string, summary *Summary) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "chats.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	summary, err = (&Exporter{Querier: chatQuerier{exchanges: exchanges}}).WriteChats(t.Context(), out)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(out)
	if err != nil {
		t.Fatal(err)
	}
	lines = slices.Collect(strings.Lines(string(text)))
	counted := summary.Exchanges
	for _, count := range summary.Skipped {
		counted += count
	}
	if counted != len(exchanges) || summary.Records != len(lines) {
		t.Errorf("got %+v for %d requests and %d lines", summary, len(exchanges), len(lines))
	}
	return lines, summary
}

func TestChatScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/chats", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			path := "/v1/chat/completions"
			d.MaybeScanArgs(t, "path", &path)
			lines, summary := exportChats(t, parseChatScript(t, path, d.Input))

			var out strings.Builder
			for _, text := range lines {
				if d.Cmd == "raw" {
					out.WriteString(text)
					continue
				}
				var line struct {
					ID       string            `json:"correlation_id"`
					Tools    string            `json:"tools"`
					Messages []json.RawMessage `json:"messages"`
					Format   string            `json:"response_format"`
					Choice   string            `json:"tool_choice"`
					Settings string            `json:"settings"`
				}
				if err := json.Unmarshal([]byte(text), &line); err != nil {
					t.Fatal(err)
				}
				fmt.Fprintf(&out, "exchange %s, tools %s\n", line.ID, cmp.Or(line.Tools, "null"))
				if line.Format != "" || line.Choice != "" || line.Settings != "{}" {
					fmt.Fprintf(&out, "  format=%s choice=%s settings=%s\n", line.Format, line.Choice, line.Settings)
				}
				for _, message := range line.Messages {
					fmt.Fprintf(&out, "  %s\n", message)
				}
			}
			if len(summary.Skipped) > 0 {
				fmt.Fprintln(&out, "skipped", summary.Skipped)
			}
			return out.String() + strings.Join(summary.Notes, "\n")
		})
	})
}

func TestToolsHaveOneTypeInAFile(t *testing.T) {
	const (
		exchange = `> {"messages":[{"role":"user","content":"%d"}],"tools":[%s]}
< {"choices":[{"message":{"tool_calls":[{"id":"1","function":{"name":"f","arguments":"{\"tools\":\"[]\"}"}}]}}]}`
		tool = `{"type":"function","function":{"name":"f"}}`
	)
	for _, test := range []struct {
		tools []string
		want  gjson.Type
	}{
		{[]string{"", "", ""}, gjson.Null},
		{[]string{tool, "", ""}, gjson.String},
		{[]string{"", tool, ""}, gjson.String},
		{[]string{"", "", tool}, gjson.String},
	} {
		var script []string
		for i, tools := range test.tools {
			script = append(script, fmt.Sprintf(exchange, i, tools))
		}
		lines, _ := exportChats(t, parseChatScript(t, "/v1/chat/completions", strings.Join(script, "\n")))
		if len(lines) != len(test.tools) {
			t.Fatalf("%q: got %d lines, want %d", test.tools, len(lines), len(test.tools))
		}
		for _, line := range lines {
			isIntact := gjson.Valid(line) && strings.Contains(line, `"arguments":{"tools":"[]"}`)
			if !isIntact || gjson.Get(line, "tools").Type != test.want {
				t.Errorf("%q: got %s, want tools of the type %s, and unchanged arguments", test.tools, line, test.want)
			}
			if tools := gjson.Get(line, "tools"); tools.Type == gjson.String && !gjson.Parse(tools.Str).IsArray() {
				t.Errorf("%q: got the tools %s, want a list", test.tools, tools.Raw)
			}
		}
	}
}

type fullDisk struct{}

var errFullDisk = errors.New("disk is full")

func (fullDisk) WriteAt([]byte, int64) (int, error) { return 0, errFullDisk }

func TestChatsReportWriteErrors(t *testing.T) {
	exchanges := parseChatScript(t, "/api/chat", `> {"messages":[{"role":"user","content":"a"}]}
< {"model":"m","message":{"content":"b"},"done":true}`)
	_, err := (&Exporter{Querier: chatQuerier{exchanges: exchanges}}).WriteChats(t.Context(), fullDisk{})
	if !errors.Is(err, errFullDisk) {
		t.Errorf("got error %v, want %v", err, errFullDisk)
	}
}
