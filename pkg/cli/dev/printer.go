/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// maxIncompleteExchanges limits the exchanges that wait for their second event. When the limit is exceeded, the oldest
// exchange is printed without its second event.
const maxIncompleteExchanges = 1000

// eventPrinter prints the events that arrive at the Brokers: either each event as a line of JSON, or a summary of each
// exchange once both of its events have arrived, in either order. It is safe for concurrent use.
type eventPrinter struct {
	topology *topology
	options  Options

	// mu guards incomplete, and keeps the output of different exchanges from interleaving.
	mu sync.Mutex
	// incomplete holds the exchanges that wait for their second event, by correlation ID.
	incomplete map[string]exchange
}

// exchange is the pair of events for a request and its response or failure. One of them may be nil.
type exchange struct {
	model    *model
	request  *cloudevents.Event
	response *cloudevents.Event
}

// lastEvent returns the response event, or the request event if there is none.
func (x exchange) lastEvent() *cloudevents.Event {
	return cmp.Or(x.response, x.request)
}

// isComplete reports whether the exchange has all the events that the logger's mode selects.
func (x exchange) isComplete() bool {
	mode := x.model.Settings.Mode
	awaitsRequest := x.request == nil && mode != agentconfig.ModeResponse
	awaitsResponse := x.response == nil && mode != agentconfig.ModeRequest
	return !awaitsRequest && !awaitsResponse
}

func compareByTime(a, b exchange) int {
	return a.lastEvent().Time().Compare(b.lastEvent().Time())
}

func newEventPrinter(topology *topology, options Options) *eventPrinter {
	return &eventPrinter{topology: topology, options: options, incomplete: make(map[string]exchange)}
}

// add handles an event from a Broker. It returns an error if the event cannot be written as JSON.
func (p *eventPrinter) add(event *cloudevents.Event) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.options.JSON {
		line, err := marshalReadable(event)
		if err != nil {
			return fmt.Errorf("encode event: %w", err)
		}
		_, err = fmt.Fprintf(p.options.Stdout, "%s\n", line)
		return err
	}
	switch {
	case eventKind(event) == cloudevent.KindDrift:
		p.printDrift(event)
	case eventKind(event) == cloudevent.KindScore:
		p.printScore(event)
	case eventKind(event) == cloudevent.KindUsage:
		p.printUsage(event)
	default:
		p.joinLocked(event)
	}
	return nil
}

// marshalReadable encodes an event as JSON for people and jq. Whichever content mode the event arrived in, text and
// JSON are in the data field. Only binary data and malformed JSON are in data_base64.
// Python's NaN and Infinity are malformed JSON, and so is JSON that is nested too deeply for the encoder.
func marshalReadable(event *cloudevents.Event) ([]byte, error) {
	mediaType := bodyparse.MediaType(event.DataContentType())
	isLabeledJSON := mediaType == "" || strings.HasSuffix(mediaType, "/json") || strings.HasSuffix(mediaType, "+json")
	isReadable := utf8.Valid(event.Data()) && (!isLabeledJSON || json.Valid(event.Data()))

	readable := *event
	if isReadable {
		readable.DataBase64 = false
		if encoded, err := json.Marshal(readable); err == nil {
			return encoded, nil
		}
	}
	readable.DataBase64 = true
	return json.Marshal(readable)
}

// joinLocked adds an event to its exchange, and prints the exchange if it is now complete.
func (p *eventPrinter) joinLocked(event *cloudevents.Event) {
	correlationID := extension(event, cloudevent.CorrelationID)
	x := p.incomplete[correlationID]
	x.model = p.topology.findModel(extension(event, cloudevent.Namespace), event.Source())
	if correlationID == "" || x.model == nil {
		return
	}
	switch eventKind(event) {
	case cloudevent.KindRequest:
		x.request = event
	case cloudevent.KindResponse, cloudevent.KindFailure:
		x.response = event
	default:
		return // A report, an exchange event, or a subscriber's reply.
	}
	p.incomplete[correlationID] = x

	switch {
	case x.isComplete() || extension(event, cloudevent.Unpaired) == "true":
		p.printAndRemoveLocked(correlationID)
	case len(p.incomplete) > maxIncompleteExchanges:
		oldest := slices.MinFunc(slices.Collect(maps.Values(p.incomplete)), compareByTime)
		p.printAndRemoveLocked(extension(oldest.lastEvent(), cloudevent.CorrelationID))
	}
}

func (p *eventPrinter) printAndRemoveLocked(correlationID string) {
	p.printExchange(p.incomplete[correlationID])
	delete(p.incomplete, correlationID)
}

// flush prints the exchanges that are still waiting for their second event.
func (p *eventPrinter) flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range slices.SortedFunc(maps.Values(p.incomplete), compareByTime) {
		p.printExchange(x)
	}
	clear(p.incomplete)
}

// printExchange prints a summary such as:
//
//	14:03:07  /v1/chat/completions  200 in 412 ms
//	  input     Capital of France?
//	  output    Paris.
//	  model     tiny-1, 5 tokens in, 2 out
//	  metadata  team=risk
//	  triggers  audit
func (p *eventPrinter) printExchange(x exchange) {
	var summary strings.Builder
	addRow := func(label, value string) { writeRow(&summary, label, value) }

	decoder := payload.ForPath(x.lastEvent().Subject())
	if x.request != nil {
		decoder = payload.Detect(payload.Request{Path: x.request.Subject(), Body: eventBody(x.request)})
		if x.response != nil {
			decoder = decoder.ForResponse(eventBody(x.response))
		}
		addRow("input", p.formatBody(x.request, decoder, contents.Request, llmtext.Input))
	}
	if x.response != nil {
		addRow("output", p.formatBody(x.response, decoder, contents.Response, llmtext.Output))
		addRow("model", formatTokenUsage(x.response))
	}
	// Warn if a connection's messages were not logged one by one. Both events carry the reason, so the last one will do.
	unsplitReason := extension(x.lastEvent(), cloudevent.Unsplit)
	addRow("warning", table.ExplainUnsplit(unsplitReason))
	addRow("metadata", formatMetadata(x.lastEvent()))
	addRow("missing", formatMissingFields(x.model, x.lastEvent()))
	addRow("triggers", strings.Join(p.topology.matchingTriggers(x.model, x.lastEvent()), ", "))

	style := terminal.Bold
	switch {
	case eventKind(x.lastEvent()) == cloudevent.KindFailure:
		style = terminal.Red
	case unsplitReason != "":
		style = terminal.Yellow
	}
	p.printSummary(style, p.formatHeading(x), summary.String())
}

// printUsage prints a usage event by itself, because the other events of its exchange may never come:
//
//	14:03:07  usage of /v1/chat/completions
//	  data      {"model":"tiny-1","outcome":"success","inputTokens":5,...}
//	  triggers  billing
func (p *eventPrinter) printUsage(event *cloudevents.Event) {
	m := p.topology.findModel(extension(event, cloudevent.Namespace), event.Source())
	if m == nil {
		return
	}
	var summary strings.Builder
	writeRow(&summary, "data", compactJSON(event.Data()))
	writeRow(&summary, "triggers", strings.Join(p.topology.matchingTriggers(m, event), ", "))
	heading := event.Time().Local().Format(time.TimeOnly) + "  usage of " + event.Subject()
	if len(p.topology.models) > 1 {
		heading += "  (" + m.Name + ")"
	}
	p.printSummary(terminal.Bold, heading, summary.String())
}

// printScore prints a summary such as:
//
//	14:03:09  score of 705a7249-8ef1-45f3-a18d-04a924ad62a6
//	  score     correct=0
//	  because   The capital is Paris.
func (p *eventPrinter) printScore(event *cloudevents.Event) {
	score, err := scoring.Parse(event.Data())
	if err != nil {
		return // The table reports a malformed score.
	}

	var summary strings.Builder
	writeRow(&summary, "score", strutil.Preview(score.Name+"="+score.FormatResult()))
	writeRow(&summary, "because", strutil.Preview(score.Explanation))
	heading := time.Now().Format(time.TimeOnly) + "  score of " + strutil.Preview(score.Exchange)
	p.printSummary(terminal.Bold, heading, summary.String())
}

func (p *eventPrinter) printSummary(style terminal.Style, heading, rows string) {
	_ = terminal.WriteSection(p.options.Stdout, style, "\n"+heading, rows)
}

// writeRow writes one line of a summary, unless its value is empty.
func writeRow(summary *strings.Builder, label, value string) {
	if value != "" {
		fmt.Fprintf(summary, "  %-9s %s\n", label, value)
	}
}

// formatHeading returns the time, path, status and duration of an exchange, and its model if there are several.
func (p *eventPrinter) formatHeading(x exchange) string {
	event := x.lastEvent()
	heading := event.Time().Local().Format(time.TimeOnly) + "  " + event.Subject()
	status := extension(event, cloudevent.StatusCode)
	if extension(event, cloudevent.Cancelled) != "" {
		status = "cancelled"
	}
	if status != "" {
		// A stream can be interrupted, or can contain an error, after a successful status.
		if strings.HasPrefix(status, "2") && eventKind(event) == cloudevent.KindFailure {
			status += " (failed)"
		}
		heading += "  " + status
		if milliseconds, err := strconv.Atoi(extension(event, cloudevent.DurationMS)); err == nil {
			heading += " in " + format.Milliseconds(milliseconds)
		}
	}
	if len(p.topology.models) > 1 {
		heading += "  (" + x.model.Name + ")"
	}
	return heading
}

// formatBody returns a preview of an event's body, or the whole body if Options.Full is set. For a binary body that
// cannot be decoded, it returns the size and content type.
func (p *eventPrinter) formatBody(
	event *cloudevents.Event, decoder payload.Decoder,
	decode func(payload.Decoder, payload.Body) payload.Payload, readableText func(payload.Payload) string,
) string {
	var note string
	if reason := extension(event, cloudevent.Omitted); reason != "" {
		note = "(omitted: " + reason + ")"
	}
	body := event.Data()
	if len(body) == 0 {
		return note
	}

	formatted := string(body)
	if !p.options.Full {
		decoded := decode(decoder, eventBody(event))
		text := readableText(decoded)
		if len(decoded.Messages) == 0 {
			text = compactJSON([]byte(text))
		}
		formatted = strutil.PreviewEnds(cmp.Or(text, compactJSON(body)))
	}
	if formatted == "" || !utf8.ValidString(formatted) {
		return fmt.Sprintf("(%s, %s)", format.Bytes(len(body)), event.DataContentType())
	}
	if note != "" {
		return note + " " + formatted
	}
	return formatted
}

// eventBody returns the body in an event without copying it.
func eventBody(event *cloudevents.Event) payload.Body {
	jsonBytes, _ := strconv.ParseInt(extension(event, cloudevent.InferenceHeaderLen), 10, 64) // It is 0 if absent.
	return payload.Body{ContentType: event.DataContentType(), JSONBytes: jsonBytes, Data: event.Data()}
}

// formatTokenUsage returns the model name and token counts of an LLM response, and "" for any other response.
func formatTokenUsage(response *cloudevents.Event) string {
	modelName := extension(response, cloudevent.GenAIResponseModel)
	if modelName == "" {
		return ""
	}
	inputTokens := cmp.Or(extension(response, cloudevent.GenAIInputTokens), "?")
	outputTokens := cmp.Or(extension(response, cloudevent.GenAIOutputTokens), "?")
	return fmt.Sprintf("%s, %s tokens in, %s out", modelName, inputTokens, outputTokens)
}

// formatMetadata returns the user-defined attributes of an event as NAME=VALUE pairs, sorted by name.
func formatMetadata(event *cloudevents.Event) string {
	// Prefer the decoded values, because with the profile kserve the event's own attributes are percent-encoded.
	decoded := metadata.DecodeAttributes(extension(event, cloudevent.EncodedAttributes))

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(event.Extensions())) {
		if metadata.IsReserved(name) {
			continue
		}
		value := cmp.Or(decoded[name], extension(event, name))
		if name == table.FeatureNamesAttribute {
			// Print only the number of feature names, because the list is long and the same for every request.
			value = "(" + strutil.Count(strings.Count(value, ",")+1, "name") + ")"
		}
		pairs = append(pairs, name+"="+value)
	}
	return strings.Join(pairs, ", ")
}

// formatMissingFields names each responseField of a model that gave no attribute to a response event.
func formatMissingFields(m *model, event *cloudevents.Event) string {
	if m == nil || eventKind(event) != cloudevent.KindResponse {
		return ""
	}
	var missing []string
	for _, attribute := range m.Settings.Attributes {
		if attribute.ResponseField != "" && extension(event, attribute.Name) == "" {
			missing = append(missing, attribute.Name+" (responseField: "+attribute.ResponseField+")")
		}
	}
	return strings.Join(missing, ", ")
}

// warnOfMissingFields takes the place of the row "missing" if no summaries are printed.
func (p *eventPrinter) warnOfMissingFields(event *cloudevents.Event) {
	m := p.topology.findModel(extension(event, cloudevent.Namespace), event.Source())
	if missing := formatMissingFields(m, event); missing != "" {
		fmt.Fprintf(p.options.Stderr, "Warning: an answer of %s does not include %s\n", m.Name, missing)
	}
}

// compactJSON removes insignificant whitespace from a JSON body. It returns any other body unchanged.
func compactJSON(body []byte) string {
	var compacted bytes.Buffer
	if err := json.Compact(&compacted, body); err != nil {
		return string(body)
	}
	return compacted.String()
}

func eventKind(event *cloudevents.Event) string {
	return cloudevent.Kind(event.Type())
}

// extension returns an extension attribute as a string, or "" if the event does not have it.
func extension(event *cloudevents.Event, name string) string {
	value, _ := types.Format(event.Extensions()[name])
	return value
}
