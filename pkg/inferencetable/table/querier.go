/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// Querier reads an inference table. The database and its HTTP client both implement it.
//
// A file that cannot be read never fails a query. It is skipped and named in the result, which is then incomplete.
type Querier interface {
	// Select returns the matching exchanges, and reads them as the caller asks for more. The sequence continues after an
	// [UnreadableError], and ends with any other error.
	Select(ctx context.Context, query Query) iter.Seq2[*Exchange, error]
	// Search is like Select, but adds snippets that show where the words occur, and omits the turns of a conversation that
	// only resend them: see [Hit]. All other methods count those turns too.
	Search(ctx context.Context, query SearchQuery) iter.Seq2[Hit, error]
	// Aggregate groups the matching exchanges by values and by time, and returns counts, sums and histograms.
	Aggregate(ctx context.Context, query AggregateQuery) (Aggregation, error)
	// Conversations groups the matching exchanges by conversation, and returns one page of the groups.
	Conversations(ctx context.Context, query ConversationQuery) (ConversationPage, error)
	// MetadataKeys returns the sorted names of the metadata attributes of the matching exchanges.
	MetadataKeys(ctx context.Context, filter Filter) ([]string, error)
	// PreferredEngine returns the engine that [EngineAuto] selects for the filter. It reads no rows.
	PreferredEngine(ctx context.Context, filter Filter) (Engine, error)
}

// Query is the argument of [Querier.Select].
type Query struct {
	Filter Filter
	// Sort orders the exchanges by a value. Such a query looks at every match before it returns the first. A sort by time
	// is the order of the keys: see [Query.Canonical].
	Sort Sort
	// OldestFirst sorts by ascending time and correlation ID instead of descending. With Sort, it only breaks ties.
	OldestFirst bool
	// After omits the exchanges up to and including a position in this order. It is nil for the first page.
	After *Position
	// SkipPending omits the events that still wait for the other event of their exchange.
	SkipPending bool
	// Sample omits the exchanges outside a sample, without reading their bodies.
	Sample     Sample
	Projection Projection
	// WithScores fills in Exchange.Scores. A filter does not need it, and a sort by a score implies it.
	WithScores bool
	// Limit is the maximum number of exchanges. Zero means no limit.
	Limit int
}

// Canonical normalizes a query. It replaces a sort by time with the equivalent OldestFirst, and sets WithScores for a
// sort by a score.
func (q Query) Canonical() Query {
	q.WithScores = q.WithScores || IsScore(q.Sort.By)
	if q.Sort.By == TimeColumn.Name {
		q.OldestFirst = !q.Sort.IsDescending
		q.Sort = Sort{}
	}
	return q
}

// SearchQuery is the argument of [Querier.Search]. Its Limit counts hits.
type SearchQuery struct {
	Query
	// IncludeResent also returns the chat turns that match only because they repeat earlier messages.
	IncludeResent bool
}

// Hit is an exchange that [Querier.Search] found. A chat turn that matches only in its repeated history is no hit,
// unless it is the conversation's first match of the UTC day. For a filter without search words, every match is a hit,
// without snippets.
type Hit struct {
	Exchange *Exchange
	Snippets []Snippet
	// Resent counts the following turns that were omitted because they match only in their repeated history.
	Resent int
}

// Snippet shows a search match in its context.
type Snippet struct {
	// Place says where the match is: a column's name, "tool call", "tool result", "system", "tools" or "history".
	Place string `json:"place"`
	// Text is one line around the word, with JSON escapes decoded.
	Text string `json:"text"`
	// Marks are the byte ranges of the search words in Text, for highlighting.
	Marks []search.Range `json:"marks,omitempty"`
}

// Exchanges returns the exchanges of hits, in the form of [Querier.Select].
func Exchanges(hits iter.Seq2[Hit, error]) iter.Seq2[*Exchange, error] {
	return func(yield func(*Exchange, error) bool) {
		for hit, err := range hits {
			if !yield(hit.Exchange, err) {
				return
			}
		}
	}
}

// Hits wraps each exchange in a [Hit] without snippets.
func Hits(exchanges iter.Seq2[*Exchange, error]) iter.Seq2[Hit, error] {
	return func(yield func(Hit, error) bool) {
		for x, err := range exchanges {
			if !yield(Hit{Exchange: x}, err) {
				return
			}
		}
	}
}

// ConversationQuery is the argument of [Querier.Conversations].
type ConversationQuery struct {
	Filter Filter
	// Before is the pagination cursor: the previous page's [ConversationPage.Next], or nil for the first page.
	Before *Key
	// AsOf hides newer exchanges, so that new turns cannot move a conversation between pages. Pass the previous page's
	// [ConversationPage.AsOf], or nil for the first page.
	AsOf *Key
	// WithScores fills in the scores of Conversation.Latest.
	WithScores bool
	// Limit is the size of the page, from 1 to MaxConversationsPerPage. A page is longer if it would otherwise end
	// between two exchanges that have the same key.
	Limit int
}

// MaxConversationsPerPage bounds ConversationQuery.Limit.
const MaxConversationsPerPage = 1000

// ConversationPage lists conversations in descending order of their latest matching exchange. No conversation is on
// more than one page.
type ConversationPage struct {
	Conversations []Conversation `json:"conversations"`
	// Next and AsOf are the cursors to pass as Before and AsOf for the following page. They are nil on the last page.
	Next *Key `json:"next,omitempty"`
	AsOf *Key `json:"as_of,omitempty"`
	// Since is the start of the period that the conversations' totals cover, which keeps a page from reading the whole
	// table. It is 00:00 UTC on the day before the time in Next. It is zero if the totals cover the filter's whole
	// period, as they do on the last page.
	Since      time.Time          `json:"since,omitzero"`
	Unreadable []*UnreadableError `json:"unreadable,omitempty"`
}

// Conversation sums up the matching exchanges that have one conversation ID, from [ConversationPage.Since] on. An
// exchange without an ID is a conversation of its own.
type Conversation struct {
	// Latest is the last exchange, without its bodies. Its texts are cut as by [Exchange.Excerpts].
	Latest *Exchange `json:"latest"`
	// FirstInput is an [Excerpt] of the first input that is not empty, among the exchanges earlier than Latest.
	FirstInput string `json:"first_input,omitempty"`
	// Start is the time of the first exchange.
	Start        Timestamp `json:"start"`
	Turns        int       `json:"turns"`
	Failures     int       `json:"failures"`
	InputTokens  int64     `json:"input_tokens"`
	OutputTokens int64     `json:"output_tokens"`
	// TurnsWithTokens counts the turns that have input tokens. If it is below Turns, the sums are lower bounds.
	TurnsWithTokens int `json:"turns_with_tokens"`
	// Models lists the distinct models of the exchanges in ascending order, up to [MaxConversationModels].
	Models []string `json:"models,omitempty"`
}

// MaxConversationModels bounds [Conversation.Models].
const MaxConversationModels = 4

// First returns the first result of a query, or an error that matches [ErrNotFound]. If a file that may contain a result
// cannot be read, the error is that file's [UnreadableError] instead.
func First(ctx context.Context, querier Querier, query Query) (*Exchange, error) {
	missing := fmt.Errorf("request %w", ErrNotFound)
	query.Limit = 1
	for x, err := range querier.Select(ctx, query) {
		if _, isUnreadable := AsUnreadable(err); isUnreadable {
			missing = err
			continue
		}
		return x, err
	}
	return nil, missing
}

// Filter returns a filter that selects the exchange with this key.
func (k Key) Filter() Filter {
	return Filter{
		Where: map[string][]string{CorrelationIDColumn.Name: {k.CorrelationID}},
		Since: k.Time.Time(),
		Until: (k.Time + 1).Time(),
	}
}

// ServerInfo identifies a table server among those that share a catalog.
type ServerInfo struct {
	// ID identifies the server's volume. It is unique, and stays the same across restarts.
	ID string `json:"id"`
	// Shard is the index of this server, from 0 to Servers - 1.
	Shard   int `json:"shard"`
	Servers int `json:"servers"`
	// TeamBy is the metadata attribute that names an exchange's team. If it is empty, each namespace is a team.
	TeamBy string `json:"team_by,omitempty"`
}

// Model holds the URLs at which a model is served. Exchanges do not record them.
type Model struct {
	// Namespace and Source identify the model's exchanges.
	Namespace string `json:"namespace"`
	Source    string `json:"source"`
	// AgentURL is the URL of the agent in front of the model. It is empty if that agent is not running.
	AgentURL string `json:"agent_url,omitempty"`
	// ServerURLs lists all current and past URLs of the model server, to detect a replay against the same model.
	ServerURLs []string `json:"server_urls,omitempty"`
}
