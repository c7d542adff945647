/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// model is the naive implementation: a slice that is filtered and sorted. It follows the doc comments of package table,
// and must not use that package's code for columns, filters, words or orders, or a fault there would go unnoticed. It
// knows only the cases that a Dataset and the random queries have.
type model []*row

type row struct {
	*table.Exchange
	isPending bool
	// columns is the exchange as a JSON object. A NULL is absent, and a number is a float64.
	columns map[string]any
	// texts are the strings that a search reads, and newTexts the ones outside a resent history. Both are in lower case.
	texts, newTexts []string
	// scores holds the newest version of each score. Their mean values are in columns, and their labels in labels.
	scores []table.Score
	labels map[string]string
}

func newModel(data Dataset) model {
	var m model
	for _, record := range data {
		x := *record.Exchange
		if x.SampledRate == nil {
			x.SampledRate = new(int64(1))
		}
		r := &row{Exchange: &x, isPending: record.IsPending, columns: map[string]any{"query_partial": false}}
		if err := json.Unmarshal([]byte(toJSON(&x)), &r.columns); err != nil {
			panic(err)
		}
		r.columns["time"] = float64(r.Time)
		r.collectTexts(record.newMessages)
		r.setScores(record.scores)
		m = append(m, r)
	}
	return m
}

func (r *row) collectTexts(newMessages string) {
	unescape := strings.NewReplacer(`\n`, "\n", `\u00fc`, "ü").Replace
	for name, value := range r.columns {
		text, isString := value.(string)
		// Skip the request's columns, which are added below, and the IDs that a search for short words ignores.
		isSkipped := slices.Contains([]string{"trace_id", "input", "request", "request_binary"}, name)
		if isString && !isSkipped && table.MustColumn(name).IsSearched {
			r.newTexts = append(r.newTexts, fold(unescape(text)))
		}
	}
	for name, value := range r.Metadata {
		r.newTexts = append(r.newTexts, name, fold(value))
	}
	r.texts = slices.Clone(r.newTexts)
	for _, text := range []string{r.Input, unescape(r.Request), string(r.RequestBinary)} {
		r.texts = append(r.texts, fold(text))
	}
	if newMessages == "" {
		r.newTexts = r.texts
	} else {
		r.newTexts = append(r.newTexts, fold(unescape(newMessages)))
	}
}

// value returns a column or an attribute as a string, a float64 or a bool, or nil for NULL.
func (r *row) value(field string) any {
	if field == "total_tokens" && (r.InputTokens != nil || r.OutputTokens != nil) {
		return float64(orZero(r.InputTokens) + orZero(r.OutputTokens))
	}
	isExtra := strings.HasSuffix(field, numberAttribute) || strings.HasSuffix(field, addressAttribute)
	if !slices.Contains(attributeFields, field) && !isExtra {
		return r.columns[field]
	}
	if value, exists := r.Metadata[strings.TrimPrefix(field, "metadata.")]; exists {
		return value
	}
	return nil
}

func orZero(count *int64) int64 {
	if count == nil {
		return 0
	}
	return *count
}

func (m model) keep(isKept func(*row) bool) model {
	return slices.DeleteFunc(slices.Clone(m), func(r *row) bool { return !isKept(r) })
}

func (m model) matching(filter table.Filter) model {
	for field, values := range filter.Where {
		m = m.keep(func(r *row) bool {
			return slices.ContainsFunc(values, func(value string) bool { return r.satisfies(field, table.Equal, value) })
		})
	}
	for _, c := range filter.Comparisons {
		m = m.keep(func(r *row) bool { return r.satisfies(c.Field, c.Operator, c.Value) })
	}
	for _, exclusion := range filter.Exclusions {
		m = m.keep(func(r *row) bool {
			return slices.ContainsFunc(exclusion, func(c table.Comparison) bool {
				return !r.satisfies(c.Field, c.Operator, c.Value)
			})
		})
	}
	patterns := wordPatterns(filter)
	return m.keep(func(r *row) bool {
		isInPeriod := !r.Time.Time().Before(filter.Since) && (filter.Until.IsZero() || r.Time.Time().Before(filter.Until))
		return isInPeriod && r.isInScope(filter.Scope) && haveAll(r.texts, patterns)
	})
}

func (r *row) isInScope(scope *table.Scope) bool {
	switch {
	case scope == nil:
		return true
	case scope.TeamBy == "":
		return slices.Contains(scope.Teams, r.Namespace)
	default:
		return slices.Contains(scope.Teams, r.Metadata[scope.TeamBy])
	}
}

func (r *row) satisfies(field string, operator table.Operator, operand string) bool {
	value := r.value(field)
	switch {
	case operator == table.NotEqual:
		return !r.satisfies(field, table.Equal, operand)
	case operator == table.NotContains:
		return !r.satisfies(field, table.Contains, operand)
	case operator == table.Contains && field == "output" && r.Status >= 400:
		return false
	case operator == table.Contains:
		text, _ := value.(string)
		return haveAll([]string{fold(text)}, wordPatterns(table.Filter{Text: operand}))
	case field == "tool":
		matchesAnyTool := r.CalledTools != "" && operand == table.AnyValue
		return matchesAnyTool || strings.Contains(","+r.CalledTools+",", ","+operand+",")
	case field == "id":
		ids := []string{r.CorrelationID, r.RequestID, r.ClientRequestID, r.ResponseID, r.TraceID}
		return operand == table.AnyValue || slices.Contains(ids, operand)
	case operand == table.AnyValue:
		return value != nil || r.labels[field] != ""
	case operand == "polite" || operand == "rude":
		return r.labels[field] == operand
	case value == nil:
		return false
	case field == "user_id" && operator == table.Equal && strings.Contains(operand, "@"):
		return strings.EqualFold(r.UserID, operand)
	case operator == table.Equal && slices.Contains(addresses, format(value)):
		return strings.EqualFold(format(value), operand)
	case operator.HasOrder() && table.ParseField(field).IsMetadata() && field != "time":
		number, isNumber := numbers[format(value)]
		if !isNumber {
			return false
		}
		value = number
	}
	order := compareOperand(field, value, operand)
	// The condition holds if the operator contains the sign of the result: "<=" contains both "<" and "=".
	return strings.Contains(string(operator), []string{"<", "=", ">"}[order+1])
}

// compareOperand returns -1, 0 or 1 for a value that is below, within or above what an operand stands for.
func compareOperand(field string, value any, operand string) int {
	number, isNumber := value.(float64)
	switch {
	case !isNumber:
		return strings.Compare(format(value), operand)
	case field == "time":
		instant, _ := time.Parse(time.RFC3339Nano, operand)
		return cmp.Compare(int64(number), instant.UnixMicro())
	case field == "status" && strings.HasSuffix(operand, "xx"):
		return cmp.Compare(format(value)[0], operand[0])
	case table.IsScore(field) && operand == "true":
		return cmp.Compare(number, 1)
	default:
		wanted, _ := strconv.ParseFloat(operand, 64)
		return cmp.Compare(number, wanted)
	}
}

// format returns a value as it is written in a filter.
func format(value any) string {
	if text, isString := value.(string); isString {
		return text
	}
	return toJSON(value)
}

// wordPatterns returns a pattern for each word and phrase of a filter, for folded texts.
func wordPatterns(filter table.Filter) []*regexp.Regexp {
	terms := []string{filter.Text}
	for i, part := range strings.Split(filter.Search, `"`) {
		if isQuoted := i%2 == 1; isQuoted {
			terms = append(terms, part)
		} else {
			terms = append(terms, strings.Fields(part)...)
		}
	}
	var patterns []*regexp.Regexp
	for _, term := range terms {
		if term != "" {
			patterns = append(patterns, regexp.MustCompile(strings.ReplaceAll(fold(term), " ", `\PL+`)))
		}
	}
	return patterns
}

// fold converts a text to lower case, and ß to ss.
func fold(text string) string {
	return strings.ReplaceAll(strings.ToLower(text), "ß", "ss")
}

func haveAll(texts []string, patterns []*regexp.Regexp) bool {
	for _, pattern := range patterns {
		if !slices.ContainsFunc(texts, pattern.MatchString) {
			return false
		}
	}
	return true
}

func compareKeys(a, b table.Key) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.CorrelationID, b.CorrelationID))
}

// position returns the pagination cursor that continues after this row.
func (r *row) position(sort table.Sort) table.Position {
	position := table.Position{HasValue: r.value(sort.By) != nil, Key: r.Key()}
	switch value := r.value(sort.By).(type) {
	case string:
		position.Text = value
	case float64:
		position.Int = int64(value)
		if slices.Contains(scoreFields, sort.By) {
			position.Int = millionths(value)
		}
	case bool:
		if value {
			position.Int = 1
		}
	}
	return position
}

// comparePositions is negative if a query returns a before b.
func comparePositions(query table.Query, a, b table.Position) int {
	byValue := cmp.Or(cmp.Compare(a.Int, b.Int), strings.Compare(a.Text, b.Text))
	byKey := compareKeys(a.Key, b.Key)
	if query.Sort.By == "time" {
		byValue = byKey
	}
	if query.Sort.IsDescending {
		byValue = -byValue
	}
	if !query.OldestFirst {
		byKey = -byKey
	}
	switch {
	case a.HasValue == b.HasValue:
		return cmp.Or(byValue, byKey)
	case a.HasValue:
		return -1
	default:
		return 1
	}
}

// selected returns the rows of all pages of a query, in ascending order of keys.
func (m model) selected(query table.Query) model {
	return m.matching(query.Filter).keep(func(r *row) bool {
		// Use the product's Key.Hash here, because that hash defines which rows are in a sample.
		hash := r.Key().Hash(0)
		isInRange := query.Sample.From <= hash && hash < query.Sample.To
		isSampled := query.Sample == table.Sample{} || isInRange
		return isSampled && !(query.SkipPending && r.isPending)
	})
}

// ordered returns the rows after the cursor of a query, in its order.
func (m model) ordered(query table.Query) model {
	m = m.keep(func(r *row) bool {
		return query.After == nil || comparePositions(query, r.position(query.Sort), *query.After) > 0
	})
	slices.SortFunc(m, func(a, b *row) int {
		return comparePositions(query, a.position(query.Sort), b.position(query.Sort))
	})
	return m
}

// fold drops the chat turns that match only in their repeated history. resent counts them under the conversation's
// previous hit of the same day.
func (m model) fold(filter table.Filter) (hits model, resent map[*row]int) {
	patterns := wordPatterns(filter)
	resent = make(map[*row]int)
	lastHits := make(map[string]*row)
	for _, r := range m {
		last := lastHits[r.ConversationID]
		if last != nil && midnight(last.Time).Equal(midnight(r.Time)) && !haveAll(r.newTexts, patterns) {
			resent[last]++
			continue
		}
		hits = append(hits, r)
		lastHits[r.ConversationID] = r
	}
	return hits, resent
}

func midnight(t table.Timestamp) time.Time {
	return t.Time().Truncate(24 * time.Hour)
}

func (r *row) project(projection table.Projection, withScores bool) *table.Exchange {
	x := *r.Exchange
	if withScores {
		x.Scores = r.scores
	}
	if projection == table.WithoutBodies || projection == table.ShortColumns {
		x.SearchText, x.Request, x.RequestBinary, x.Response = "", "", nil, ""
	}
	if projection == table.WithoutTexts || projection == table.ShortColumns {
		x.Input, x.Output, x.Reasoning = "", "", ""
	}
	return &x
}

func (m model) metadataKeys() []string {
	all := make(map[string]string)
	for _, r := range m {
		maps.Copy(all, r.Metadata)
	}
	return slices.Sorted(maps.Keys(all))
}

// conversations returns the turns of each conversation, the latest conversation first.
func (m model) conversations() []model {
	byID := make(map[string]model)
	for _, r := range m {
		id := cmp.Or(r.ConversationID, r.RequestID)
		byID[id] = append(byID[id], r)
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b model) int {
		return cmp.Or(compareKeys(b.last().Key(), a.last().Key()), strings.Compare(a.last().RequestID, b.last().RequestID))
	})
}

func (m model) last() *row {
	return m[len(m)-1]
}

// firstWithInput returns the first turn that has an input and is earlier than the last one, or nil.
func (m model) firstWithInput() *row {
	for _, r := range m {
		if excerpt(r.Input) != "" && r.Time < m.last().Time {
			return r
		}
	}
	return nil
}

func (m model) summarize(withScores bool) table.Conversation {
	c := table.Conversation{Latest: m.last().project(table.WithoutBodies, withScores), Start: m[0].Time, Turns: len(m)}
	c.Latest.Input, c.Latest.Output = excerpt(c.Latest.Input), excerpt(c.Latest.Output)
	if c.Latest.Output == `{"predictions":[1]}` {
		c.Latest.Output = "1"
	}
	if first := m.firstWithInput(); first != nil {
		c.FirstInput = excerpt(first.Input)
	}
	for _, r := range m {
		c.InputTokens += orZero(r.InputTokens)
		c.OutputTokens += orZero(r.OutputTokens)
		if r.InputTokens != nil {
			c.TurnsWithTokens++
		}
		if r.value("failed") == true && r.Cancelled == "" {
			c.Failures++
		}
		if r.Model != "" && !slices.Contains(c.Models, r.Model) {
			c.Models = append(c.Models, r.Model)
		}
	}
	slices.Sort(c.Models)
	c.Models = c.Models[:min(len(c.Models), table.MaxConversationModels)]
	return c
}

func excerpt(text string) string {
	line := []rune(strings.Join(strings.Fields(text), " "))
	if len(line) > 300 {
		return string(line[:120]) + " … " + string(line[len(line)-177:])
	}
	return string(line)
}

// wantCompleteness returns the expected summaries for a dataset, whose sidecars each ran within one past day.
func wantCompleteness(data Dataset, since time.Time) []completeness.Summary {
	type serviceDay struct {
		day                time.Time
		namespace, service string
	}
	events := make(map[serviceDay]map[string][]table.Event)
	for _, record := range data {
		for _, event := range record.events {
			key := serviceDay{event.Time.Truncate(24 * time.Hour), event.Exchange.Namespace, event.Exchange.Service}
			if events[key] == nil {
				events[key] = make(map[string][]table.Event)
			}
			events[key][event.Exchange.AgentInstance] = append(events[key][event.Exchange.AgentInstance], event)
		}
	}

	var summaries []completeness.Summary
	for key, byAgent := range events {
		if key.day.Add(24 * time.Hour).After(since) {
			summary := evaluateAgents(byAgent)
			summary.Day, summary.Namespace, summary.Service = key.day, key.namespace, key.service
			summary.CountedUntil = key.day.Add(24 * time.Hour)
			for _, event := range slices.Concat(slices.Collect(maps.Values(byAgent))...) {
				if event.Kind != table.KindReport && event.Time.After(summary.LastEvent) {
					summary.LastEvent = event.Time
				}
			}
			summaries = append(summaries, summary)
		}
	}
	slices.SortFunc(summaries, func(a, b completeness.Summary) int {
		return cmp.Or(b.Day.Compare(a.Day), strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Service, b.Service))
	})
	return summaries
}

// evaluateAgents returns the expected completeness summary for the events of one service and day.
func evaluateAgents(byAgent map[string][]table.Event) completeness.Summary {
	if byAgent[""] != nil {
		return completeness.Summary{Unnumbered: true}
	}
	var summary completeness.Summary
	var stopped, silent []time.Time
	for _, events := range byAgent {
		var arrived []uint64
		for _, event := range events {
			arrived = append(arrived, event.Sequence)
		}
		slices.Sort(arrived)
		arrived = slices.Compact(arrived)
		summary.MissingAtStart += arrived[0] - 1
		summary.Missing += slices.Max(arrived) - arrived[0] + 1 - uint64(len(arrived))

		if last := events[len(events)-1]; last.IsFinal {
			stopped = append(stopped, last.Time)
		} else {
			silent = append(silent, last.Time)
		}
	}
	summary.SilentAgents = uint64(len(silent))
	if len(silent) > 0 {
		summary.Limit, summary.ProvenUntil = completeness.LimitSilent, slices.MinFunc(silent, time.Time.Compare)
	} else {
		summary.Limit, summary.ProvenUntil = completeness.LimitStopped, slices.MaxFunc(stopped, time.Time.Compare)
	}
	return summary
}
