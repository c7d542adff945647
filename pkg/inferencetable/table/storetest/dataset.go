/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// TeamAttribute is the metadata attribute that most exchanges of a dataset have. Its values are Teams.
const TeamAttribute = "team"

var (
	// Now is two days after the last event of a dataset.
	Now = firstNoon.AddDate(0, 0, days+1)
	// Namespaces are the namespaces of a dataset. Some exchanges have none.
	Namespaces = []string{"shop", "shop-eu", "bank"}
	// Teams are the values of TeamAttribute. One needs escaping in a URL and in a file name.
	Teams = []string{"risk", "R&D/ü=1"}

	// firstNoon is when a dataset starts. The next day begins a new month, and ends daylight saving time in New York.
	firstNoon = time.Date(2026, 10, 31, 12, 0, 0, 0, time.UTC)
	// words is the vocabulary of the generated texts. It covers hard cases for a search: a substring (voice), a user's
	// name (ada), a JSON escape (Zürich) and a letter that expands in upper case (Straße).
	words = []string{
		"parcel", "refund", "Invoice", "voice", "Zürich", "ada", "weather", "delay", "customs", "lost", "coupon", "Straße",
	}
	// systemPrompt begins every chat request. It is long enough to test that a search skips repeated prefixes.
	systemPrompt = strings.Repeat("Be brief. ", 120)
)

// Dataset is the content of a table, in ascending order of keys. It has chats that resend their history and predictions
// from KServe's logger, on eight days. Many exchanges have the same time, and some in different namespaces the same key.
// Some events were lost.
type Dataset []Record

// Record is one exchange of a [Dataset]. It is pending if the table should still wait for its request or response.
type Record struct {
	Exchange  *table.Exchange
	IsPending bool

	// scores has every version of the exchange's scores, in the order of their arrival.
	scores []table.Score
	// events are the events of the exchange that have arrived. The last record of an agent can have its final report too.
	events []table.Event
	// newMessages is the part of a chat request after the model's last message. It is empty without a history.
	newMessages string
}

// AppendTo sends the events of the records to a table, and then their scores.
func (d Dataset) AppendTo(t *testing.T, appender interface {
	table.Appender
	table.Scorer
},
) {
	t.Helper()
	for _, record := range d {
		for _, event := range record.events {
			event.Exchange.Metadata = maps.Clone(event.Exchange.Metadata)
			if err := appender.Append(t.Context(), &event); err != nil {
				t.Fatalf("append %s of %s: %v", event.Kind, record.Exchange.CorrelationID, err)
			}
		}
	}
	request := table.ScoreRequest{Await: true}
	for _, record := range d {
		request.Scores = append(request.Scores, record.scores...)
	}
	if len(request.Scores) > 0 {
		if _, err := appender.AddScores(t.Context(), request); err != nil {
			t.Fatalf("add scores: %v", err)
		}
	}
}

// Rows returns the exchanges of the records, for a backend that is loaded with rows instead of events.
func (d Dataset) Rows() (complete, pending rowset.Rows) {
	for _, record := range d {
		if record.IsPending {
			pending = append(pending, record.Exchange)
		} else {
			complete = append(complete, record.Exchange)
		}
	}
	return complete, pending
}

// Split divides the records into parts that follow each other in time but overlap, as if some events came late.
func (d Dataset) Split(count int) []Dataset {
	parts := make([]Dataset, count)
	for i, record := range d {
		part := i * count / len(d)
		if i%5 == 0 {
			part = min(part+1, count-1)
		}
		parts[part] = append(parts[part], record)
	}
	return parts
}

type generator struct {
	random *rand.Rand
	data   Dataset
	// exchanges counts the exchanges, and sequences the events of each agent. Both include the lost ones.
	exchanges int
	sequences map[string]int64
}

func newDataset(seed uint64) Dataset {
	g := &generator{random: rand.New(rand.NewPCG(seed, 0)), sequences: make(map[string]int64)}
	for i := range 36 {
		g.addChat(i)
	}
	for range 50 {
		g.addPrediction()
	}
	slices.SortStableFunc(g.data, func(a, b Record) int { return compareKeys(a.Exchange.Key(), b.Exchange.Key()) })
	g.addFinalReports()
	g.addScores()
	return g.data
}

const (
	days = 8
	// slotsPerDay is the number of distinct timestamps per day. It is small, so that many exchanges share a timestamp and
	// conversations span several days.
	slotsPerDay = 10
)

// slotTime returns the time of a slot. Slots come in pairs that are one microsecond apart.
func slotTime(slot int) table.Timestamp {
	day, minute := slot/slotsPerDay, slot%slotsPerDay/2
	start := firstNoon.AddDate(0, 0, day).Add(time.Duration(minute) * time.Minute)
	return table.NewTimestamp(start) + table.Timestamp(slot%2)
}

func (g *generator) text() string {
	return pick(g.random, words...) + pick(g.random, " ", "\n", ", **") + pick(g.random, words...)
}

// quote writes a JSON string as Python's json module does, with ASCII only.
func quote(text string) string {
	return strings.ReplaceAll(toJSON(text), "ü", `\u00fc`)
}

func message(role, content string) string {
	return fmt.Sprintf(`{"role":%q,"content":%s}`, role, quote(content))
}

// newTenant returns the columns that all exchanges of a conversation share.
func (g *generator) newTenant(namespace, service string) table.Exchange {
	x := table.Exchange{Namespace: namespace, Service: service, Source: service + "-predictor"}
	x.UserID = pick(g.random, "", "", "ada", "Ada", "grace@x.example", "Grace@X.example", "GRACE@X.EXAMPLE", "linus")
	if oneIn(g.random, 6) {
		return x
	}
	x.Metadata = map[string]string{TeamAttribute: pick(g.random, Teams...)}
	// Add one tricky attribute: its value is a team's name, its name is a column's, or it occurs in one namespace only.
	extras := map[string]string{"tier": pick(g.random, "gold", Teams[0]), "model": "m1", "of" + namespace: "yes"}
	name := pick(g.random, slices.Sorted(maps.Keys(extras))...)
	x.Metadata[name] = extras[name]
	return x
}

func (g *generator) addChat(number int) {
	turn := g.newTenant(Namespaces[number%len(Namespaces)], pick(g.random, "chat", "support"))
	turn.ConversationID = fmt.Sprint("conversation-", number)
	turn.Method = "POST"
	turn.Path = "/v1/chat/completions"

	history := message("system", systemPrompt+pick(g.random, words...))
	slot := g.random.IntN(days * slotsPerDay)
	for i := range pick(g.random, 1, 3, 6, 12) {
		var added string
		if i > 0 && oneIn(g.random, 3) {
			// The input stays the same in a loop of tool calls.
			added = message("tool", g.text())
			slot += g.random.IntN(2)
		} else {
			turn.Input = g.text() + pick(g.random, "", "", strings.Repeat("\n Why?", 70))
			added = message("user", turn.Input)
			slot += 1 + g.random.IntN(4)
		}
		if slot >= days*slotsPerDay {
			return
		}
		history += "," + added

		x := turn
		x.Time = slotTime(slot)
		x.Request = `{"messages":[` + history + `]}`
		x.AgentInstance = fmt.Sprintf("%s.%s.%d.%d", x.Namespace, x.Service, slot/slotsPerDay, g.random.IntN(2))
		g.answerChat(&x)
		history += "," + message("assistant", x.Output)
		if i == 0 {
			added = ""
		}
		g.identify(&x)
		g.deliver(x, added)
	}
}

// speechPath is a [table.AudioPath].
const speechPath = "/v1/audio/speech"

func (g *generator) answerChat(x *table.Exchange) {
	x.Status = pick[int64](g.random, 200, 200, 200, 200, 400, 429, 499, 500, 503)
	x.Failed = new(x.Status != 200)
	x.DurationMS = new(pick[int64](g.random, 0, 9, 10, 250, 250, 4000))
	if x.Status == 499 {
		x.Cancelled = cloudevent.BeforeOutput
	}
	if *x.Failed {
		return
	}
	x.Model = fmt.Sprint("m", g.random.IntN(7))
	x.ResponseModel = []string{"", "", "m"}[g.exchanges%3]
	x.FinishReason = []string{"", "stop"}[g.exchanges%2]
	x.CalledTools = []string{"", "look", "look_up", "book,look", "", "book,look_up,pay", ""}[g.exchanges%7]
	x.InferenceStatus = []string{
		"", table.InferenceAuxiliary, table.InferenceFinished, table.InferenceCutOff, table.InferenceInterrupted,
	}[g.exchanges%5]
	x.QueryPartial = g.exchanges%3 == 0
	if g.exchanges%3 == 0 {
		x.Path = speechPath
	}
	x.ResponseID = fmt.Sprint("response-", g.exchanges)
	x.InputTokens = pick(g.random, nil, new(g.random.Int64N(20)), new(g.random.Int64N(20)))
	x.OutputTokens = pick(g.random, nil, new(g.random.Int64N(5)))
	x.Output = pick(g.random, "Done.", g.text())
	x.Reasoning = pick(g.random, "", "", pick(g.random, words...))
	x.Response = fmt.Sprintf(`{"choices":[{"message":{"content":%s,"reasoning_content":%s}}]}`,
		quote(x.Output), quote(x.Reasoning))
}

// addPrediction adds an exchange of KServe's logger, which numbers no events, and lets the client choose the ID.
func (g *generator) addPrediction() {
	namespaces := slices.Concat(Namespaces, []string{""})
	first := g.random.IntN(len(namespaces))
	var key table.Key
	for i := range pick(g.random, 1, 1, 2) {
		x := g.newTenant(namespaces[(first+i)%len(namespaces)], "fraud")
		x.Time = slotTime(g.random.IntN(days * slotsPerDay))
		x.Input = g.text()
		if oneIn(g.random, 3) {
			x.RequestBinary = []byte("\x00\x01\xff" + g.text())
		} else if g.exchanges%3 == 0 {
			x.Request = `{"instances":[{"b64":"` + base64.StdEncoding.EncodeToString([]byte(x.Input)) + `"}]}`
			x.Input, x.SearchText = "", x.Input
		} else {
			x.Request = `{"instances":[` + quote(x.Input) + `]}`
		}
		x.Response = `{"predictions":[1]}`
		x.Output = x.Response
		x.Failed = new(false)
		x.GRPCStatus = pick(g.random, nil, new(int64(0)), new(int64(14)))
		g.identify(&x)
		if i > 0 {
			x.Time, x.CorrelationID = key.Time, key.CorrelationID
		}
		key = x.Key()
		g.deliver(x, "")
	}
}

// identify sets the IDs and the sequence numbers. RequestID is unique, so the suite tells exchanges apart by it.
func (g *generator) identify(x *table.Exchange) {
	g.exchanges++
	g.addNumber(x)
	g.addAddress(x)
	x.RequestID = fmt.Sprint("request-", g.exchanges)
	if g.exchanges%3 == 0 {
		x.ClientRequestID = fmt.Sprint("client-", g.exchanges)
	}
	x.SampledRate = []*int64{nil, nil, new(int64(0)), new(int64(1)), new(int64(100))}[g.exchanges%5]
	if g.exchanges%7 == 0 {
		x.KeptByCondition = new(true)
	}
	x.CorrelationID = fmt.Sprintf("%d-%d", g.random.IntN(100), g.exchanges)
	x.TraceID = pick(g.random, "", fmt.Sprintf("ada%029d", g.random.IntN(20)))
	if x.AgentInstance != "" {
		g.sequences[x.AgentInstance] += 2
		x.RequestSequence = g.sequences[x.AgentInstance] - 1
		x.ResponseSequence = g.sequences[x.AgentInstance]
	}
}

// deliver adds an exchange to the dataset, and randomly loses, reorders or repeats its events.
func (g *generator) deliver(x table.Exchange, newMessages string) {
	request, response := requestEvent(x), responseEvent(x)
	record := Record{Exchange: &x, events: []table.Event{request, response}, newMessages: newMessages}
	switch g.random.IntN(24) {
	case 0: // Both events are lost.
		return
	case 1, 2: // The response is lost, or still on its way.
		record.Exchange, record.IsPending = &request.Exchange, true
		record.events = []table.Event{request}
	case 3: // The request is lost.
		record = Record{Exchange: &response.Exchange, IsPending: true, events: []table.Event{response}}
	case 4: // The logger sends only requests.
		request.IsUnpaired = true
		record.Exchange = &request.Exchange
		record.events = []table.Event{request}
	case 5, 6: // The Broker reorders and repeats.
		record.events = []table.Event{response, request, response}
	}
	g.data = append(g.data, record)
}

func requestEvent(x table.Exchange) table.Event {
	x.Status, x.GRPCStatus, x.Failed, x.Cancelled, x.DurationMS = 0, nil, nil, "", nil
	x.Model, x.FinishReason, x.InputTokens, x.OutputTokens = "", "", nil, nil
	x.Output, x.Reasoning, x.Response, x.CalledTools = "", "", "", ""
	x.InferenceStatus, x.ResponseModel, x.ResponseID, x.ResponseSequence = "", "", "", 0
	return newEvent(table.KindRequest, x, x.RequestSequence)
}

func responseEvent(x table.Exchange) table.Event {
	x.Method, x.RequestSequence = "", 0
	x.Input, x.SearchText, x.Request, x.RequestBinary = "", "", "", nil
	kind := table.KindResponse
	if *x.Failed {
		kind = table.KindFailure
	}
	return newEvent(kind, x, x.ResponseSequence)
}

func newEvent(kind table.EventKind, x table.Exchange, sequence int64) table.Event {
	return table.Event{
		Kind:       kind,
		ID:         table.NewDigest(x.AgentInstance, x.RequestID, string(kind)),
		Sequence:   uint64(sequence),
		Time:       x.Time.Time(),
		ReceivedAt: x.Time.Time(),
		Exchange:   x,
	}
}

// addFinalReports lets most agents shut down in order, a minute after their last exchange. The others go silent.
func (g *generator) addFinalReports() {
	hasEnded := make(map[string]bool)
	for i, record := range slices.Backward(g.data) {
		x := record.Exchange
		if x.AgentInstance == "" || hasEnded[x.AgentInstance] {
			continue
		}
		hasEnded[x.AgentInstance] = true
		if oneIn(g.random, 4) {
			continue
		}
		sender := table.Exchange{Namespace: x.Namespace, Service: x.Service, Source: x.Source, AgentInstance: x.AgentInstance}
		sender.Time = table.NewTimestamp(x.Time.Time().Add(time.Minute))
		report := newEvent(table.KindReport, sender, g.sequences[x.AgentInstance]+1)
		report.IsFinal = true
		g.data[i].events = append(record.events, report)
	}
}
