/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// listPages returns the conversations of all pages. It calls betweenPages before each page but the first.
func listPages(
	t *testing.T, executor *query.Executor, q table.ConversationQuery, betweenPages func(),
) [][]table.Conversation {
	t.Helper()
	var pages [][]table.Conversation
	for range 1000 {
		page := must(executor.Conversations(t.Context(), q))
		pages = append(pages, page.Conversations)
		if page.Next == nil {
			return pages
		}
		q.Before, q.AsOf = page.Next, page.AsOf
		if betweenPages != nil {
			betweenPages()
		}
	}
	t.Fatal("the pages do not end")
	return nil
}

// formatPages writes each conversation as the correlation ID of its latest turn and the number of turns.
func formatPages(pages [][]table.Conversation) string {
	var words []string
	for _, page := range pages {
		for _, conversation := range page {
			words = append(words, fmt.Sprintf("%s:%d", conversation.Latest.CorrelationID, conversation.Turns))
		}
		words = append(words, "|")
	}
	return strings.Join(words, " ")
}

func TestConversationPages(t *testing.T) {
	tests := []struct {
		name string
		rows rowset.Rows
		want string
	}{
		{"empty table", nil, "|"},
		{"exactly one page", rowset.Rows{turn("x", "a", 1), turn("y", "b", 2), turn("x", "c", 3)}, "c:2 b:1 |"},
		{"rows without an ID", rowset.Rows{row("a", 1), row("b", 2), row("c", 3)}, "c:1 b:1 | a:1 |"},
		{
			"earlier turns of the first page",
			rowset.Rows{turn("x", "a", 1), turn("z", "b", 2), turn("y", "c", 3), turn("y", "d", 4), turn("x", "e", 5)},
			"e:2 d:2 | b:1 |",
		},
		{
			"equal times",
			rowset.Rows{turn("x", "a", 1), turn("z", "b", 1), turn("y", "c", 1), turn("y", "d", 1), turn("x", "e", 1)},
			"e:2 d:2 | b:1 |",
		},
		{"equal keys", rowset.Rows{row("a", 1), turn("x", "b", 2), turn("y", "b", 2), row("c", 3)}, "c:1 b:1 b:1 | a:1 |"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, executor := newStorage(t, test.rows)
			expectEqual(t, "pages", formatPages(listPages(t, executor, table.ConversationQuery{Limit: 2}, nil)), test.want)
		})
	}
}

func TestNewTurnsDoNotReorderPages(t *testing.T) {
	s, executor := newStorage(t, rowset.Rows{turn("x", "a", 1), turn("z", "b", 2), turn("y", "c", 3), turn("x", "d", 4)})
	pages := listPages(t, executor, table.ConversationQuery{Limit: 1}, func() {
		s.add(turn("x", "new", 5), turn("y", "new", 6), turn("z", "new", 7), turn("w", "new", 8))
	})
	expectEqual(t, "pages", formatPages(pages), "d:2 | c:1 | b:1 |")
}

func TestLongConversationIsOneLine(t *testing.T) {
	sets := make([]rowset.Rows, 20)
	for i := range 200 {
		x := turn("long", fmt.Sprint(i), i*daySeconds)
		x.InputTokens, x.OutputTokens, x.Failed = new(int64(100)), new(int64(i)), new(i%50 == 0)
		x.Input, x.Request = strings.Repeat("word\n", 100), "{}"
		sets[i/10] = append(sets[i/10], x)
	}
	// A warm-up has no input.
	sets[0][0].Input, sets[0][1].Input = "", "First"
	_, executor := newStorage(t, sets...)

	latest := *sets[19][9]
	latest.SampledRate = new(int64(1))
	latest.Input, latest.Request = strings.Repeat("word ", 24)+" … rd"+strings.Repeat(" word", 35), ""
	expectEqual(t, "pages", listPages(t, executor, table.ConversationQuery{Limit: 1}, nil), [][]table.Conversation{{{
		Latest: &latest, FirstInput: "First", Start: table.NewTimestamp(noon),
		Turns: 200, Failures: 4, InputTokens: 20000, OutputTokens: 19900, TurnsWithTokens: 200,
	}}})
}

func TestConversationsSaturateForgedTokens(t *testing.T) {
	forged := turn("x", "a", 1)
	forged.InputTokens, forged.OutputTokens = new(int64(math.MaxInt64)), new(int64(-5))
	_, executor := newStorage(t, rowset.Rows{forged, forged}, rowset.Rows{forged})
	got := must(executor.Conversations(t.Context(), table.ConversationQuery{Limit: 1})).Conversations[0]
	expectEqual(t, "tokens", []int64{got.InputTokens, got.OutputTokens}, []int64{math.MaxInt64, 0})
}

func TestConversationsReadLittle(t *testing.T) {
	q := table.ConversationQuery{Limit: 3}

	t.Run("rows without an ID need no lookup", func(t *testing.T) {
		s, executor := newStorage(t, consecutiveFiles(20, 5)...)
		must(executor.Conversations(t.Context(), q))
		expectEqual(t, "prechecks and opened files", []int{s.count("precheck"), s.count("open")}, []int{0, 2})
	})

	t.Run("other conversations are not searched", func(t *testing.T) {
		sets := consecutiveFiles(20, 5)
		for _, rows := range sets {
			for _, x := range rows {
				x.ConversationID, x.Request = x.CorrelationID, "invoice"
			}
		}
		s, executor := newStorage(t, sets...)
		q := q
		q.Filter.Text = "invoice"
		must(executor.Conversations(t.Context(), q))
		expectEqual(t, "opened files", s.count("open"), 3)

		// Now the precheck rules out nothing.
		s.fail = func(_ *file, operation string) error {
			return map[string]error{"precheck": table.ErrConflict}[operation]
		}
		clear(s.operations)
		must(executor.Conversations(t.Context(), q))
		expectEqual(t, "opened files and searches", []int{s.count("open"), s.count("request")}, []int{22, 3})
	})

	t.Run("a huge session is walked once and summed once", func(t *testing.T) {
		sets := consecutiveFiles(100, 50)
		for _, rows := range sets {
			for _, x := range rows {
				x.ConversationID = "huge"
			}
		}
		s, executor := newStorage(t, sets...)
		expectEqual(t, "pages", formatPages(listPages(t, executor, q, nil)), "4999:5000 |")
		expectEqual(t, "opened files and read rows", []int{s.count("open"), s.readRows}, []int{200, 1})
		if s.maxHeld > 20 {
			t.Errorf("%d files were open at once", s.maxHeld)
		}
	})
}

func TestModelsOfAConversationAreBounded(t *testing.T) {
	var rows rowset.Rows
	for n, model := range []string{"f", "b", "e", "b", "d", "a", "g", "c"} {
		rows = append(rows, &table.Exchange{Time: table.Timestamp(n + 1), ConversationID: "c", Model: model})
	}

	page, err := query.NewExecutor(querytest.RowsSource(rows)).Conversations(t.Context(), table.ConversationQuery{Limit: 1})
	if err != nil || len(page.Conversations) != 1 {
		t.Fatalf("got %d conversations and error %v, want one conversation", len(page.Conversations), err)
	}
	expectEqual(t, "models", page.Conversations[0].Models, []string{"a", "b", "c", "d"})
}
