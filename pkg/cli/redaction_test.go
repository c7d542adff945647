/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/parquet-go/parquet-go"
	"sigs.k8s.io/yaml"

	agentevent "github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

var redactionSeed = flag.Uint64("redaction-seed", 1, "seed of the values that TestRedactedValuesAreInNoFile plants")

var allRedaction = redact.Options{
	Names:    []string{"passcode", "pin"},
	Values:   []string{"email", "phone", "card", "iban", "ssn", "ip", "secret"},
	Patterns: []string{`TICKET=T-\d{10}`},
}

// toolTemplates define a tool. Their argument is the name that an API gives its schema.
const toolTemplates = `{{define "tool"}}{ {{template "toolFields" .}} }{{end}}{{define "toolFields"}}` +
	`"name":"log_in","{{.}}":{"type":"object","properties":{"passcode":{"type":"string"}}}{{end}}`

// redactionSample is a conversation, or several exchanges that are alike.
type redactionSample struct {
	// Name is PROTOCOL/VARIANT.
	Name, Path string
	// Type is the content type, unless a body is JSON or a stream of events. Features is the attribute featurenames.
	Type, Features string
	Status         int
	// Rows and Messages count what one instance exports: as rows, or as one chat. An earlier answer with reasoning has
	// a shorter line of its own.
	Rows, Messages int
	Turns          []struct {
		Request, Response string
		// Echoes reports that the response is an error that repeats a value without its name.
		Echoes bool
	}
}

func (s redactionSample) service() string {
	return strings.ReplaceAll(s.Name, "/", "-")
}

func (s redactionSample) isGRPC() bool {
	return strings.HasPrefix(s.Path, "/inference.")
}

func loadRedactionSamples(t *testing.T) []redactionSample {
	content, err := os.ReadFile("testdata/redaction.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var samples []redactionSample
	if err := yaml.UnmarshalStrict(content, &samples); err != nil {
		t.Fatal(err)
	}

	// A test of package payload holds that each protocol has such a file.
	files, err := filepath.Glob("../payload/testdata/*/bodies.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("got no protocols, and the error %v", err)
	}
	for _, file := range files {
		protocol := filepath.Base(filepath.Dir(file))
		if !slices.ContainsFunc(samples, func(s redactionSample) bool { return strings.HasPrefix(s.Name, protocol+"/") }) {
			t.Errorf("testdata/redaction.yaml has no sample of the protocol %s", protocol)
		}
	}
	return samples
}

// delivery is how an instance of a sample reaches the table.
type delivery string

const (
	byAgent        delivery = "agent" // It merges streams.
	byAgentAsSent  delivery = "unmerged"
	byKServeLogger delivery = "kserve" // It sends no path.
	// abortedByClient cuts each response at a random byte. What is left of an instance is not exported.
	abortedByClient delivery = "aborted"
)

// traffic is the events of all samples, and the values in them.
type traffic struct {
	random *rand.Rand
	start  time.Time
	events []*cloudevents.Event
	// whole has the values that the events have in full, and beginnings the named ones that an abort may have cut.
	whole, beginnings []plantedValue
	// instances counts for each sample those that are exported.
	instances map[string]int
}

func (tr *traffic) add(t *testing.T, sample redactionSample, how delivery) {
	p := &planter{Rand: tr.random, instance: len(tr.events), known: map[string]string{}}
	templates := template.Must(template.New("").Funcs(p.functions()).Parse(toolTemplates))
	render := func(source string) string {
		var body strings.Builder
		source = strings.NewReplacer("~\n", "", "<CR>", "\r").Replace(source)
		if err := template.Must(templates.New("body").Parse(source)).Execute(&body, nil); err != nil {
			t.Fatalf("%s: %v", sample.Name, err)
		}
		if strings.HasPrefix(body.String(), "data:") || strings.HasPrefix(body.String(), "event:") {
			body.WriteString("\n") // YAML drops the empty line after the last event.
		}
		return body.String()
	}

	var bodies []string
	for _, turn := range sample.Turns {
		request, response := render(turn.Request), render(turn.Response)
		if how == abortedByClient {
			response = response[:p.IntN(len(response))]
		}
		// The failure of a request that has lost a value is omitted, which would hide how its stream is redacted.
		if how == abortedByClient && !turn.Echoes {
			request = ""
		}
		bodies = append(bodies, request, response)
		tr.addExchange(sample, how, request, response)
	}

	for i := range p.values {
		p.values[i].sample = fmt.Sprintf("%s, %s", sample.Name, how)
		p.values[i].isAborted = how == abortedByClient
	}
	if how != abortedByClient {
		tr.whole = append(tr.whole, p.values...)
		tr.instances[sample.Name]++
		return
	}
	isWhole := newNeedles(p.values).search(bodies...)
	for _, value := range p.values {
		if isWhole[value] {
			tr.whole = append(tr.whole, value)
		} else if value.isNamed {
			tr.beginnings = append(tr.beginnings, value)
		}
	}
}

// addExchange adds two events, in either order.
func (tr *traffic) addExchange(sample redactionSample, how delivery, request, response string) {
	n := len(tr.events)
	newEvent := func(kind, body string) *cloudevents.Event {
		event := cloudevents.New()
		event.SetID(fmt.Sprint("exchange-", n))
		event.SetSource(sample.service())
		event.SetType("io.kubeflow.serving.inference." + kind)
		event.SetTime(tr.start.Add(time.Duration(n) * time.Second))
		event.SetDataContentType(cmp.Or(sample.Type, "application/json"))
		event.SetExtension("featurenames", sample.Features)
		event.DataEncoded = []byte(body)
		if how != byKServeLogger {
			event.SetSubject(sample.Path)
			event.SetExtension("httpmethod", http.MethodPost)
		}
		if how == abortedByClient {
			event.SetSource("aborted")
		}
		return &event
	}

	pair := []*cloudevents.Event{newEvent("request", request), newEvent("response", response)}
	answer, status := pair[1], cmp.Or(sample.Status, http.StatusOK)
	answer.SetExtension("statuscode", status)
	if how != byKServeLogger {
		describeAsAgent(answer, sample, request, how == byAgent)
	}
	if how == abortedByClient {
		answer.SetType("io.kubeflow.serving.inference.failure")
	}
	if tr.random.IntN(2) == 0 {
		slices.Reverse(pair)
	}
	tr.events = append(tr.events, pair...)
}

// describeAsAgent gives the event of a response the type, the content type and the data that an agent would.
func describeAsAgent(event *cloudevents.Event, sample redactionSample, request string, mayMerge bool) {
	switch response := string(event.Data()); {
	case strings.HasPrefix(response, "data:"), strings.HasPrefix(response, "event:"):
		event.SetDataContentType("text/event-stream")
	case json.Valid(event.Data()):
		event.SetDataContentType("application/json")
	}
	body := payload.Body{Data: event.Data(), ContentType: event.DataContentType()}
	decoder := payload.Detect(payload.Request{
		Method: http.MethodPost, Path: sample.Path, Body: payload.Body{Data: []byte(request)},
	})
	if sample.Status != 0 || decoder.ResponseMetadata(body).Failure() != "" {
		event.SetType("io.kubeflow.serving.inference.failure")
	}
	if merged, err := contents.Merge(decoder, body); err == nil && mayMerge {
		event.SetDataContentType("application/json")
		event.DataEncoded = merged
	}
}

// store returns the directory of a table that has received the traffic, and has flushed.
func (tr *traffic) store(t *testing.T, redaction redact.Options) string {
	options := embedded.Options{DB: db.Options{Dir: t.TempDir(), Syncer: fsync.None{}}}
	options.Redact = redaction
	server, err := embedded.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	for _, event := range tr.events {
		if err := server.Ingest.Ingest(t.Context(), new(event.Clone())); err != nil {
			t.Fatal(err)
		}
	}
	if err := server.DB.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return options.DB.Dir
}

// redactInSidecar returns the data of the sidecar's events after the same rules, as logger.redact.
func (tr *traffic) redactInSidecar(t *testing.T) (texts []string) {
	builder := agentevent.NewBuilder(agentconfig.Settings{
		Redact: agentconfig.RedactSources{
			{Fields: allRedaction.Names, Values: allRedaction.Values, Patterns: allRedaction.Patterns},
		},
		MaxPayloadBytes: 1 << 20,
	}, agentevent.Pod{})
	for _, event := range tr.events {
		if event.Subject() == "" { // KServe's logger has sent it.
			continue
		}
		redacted, ok := builder.Redact(event, agentevent.Origin{})
		if !ok || (len(event.Data()) > 0 && len(redacted.Data()) == 0 && strings.HasSuffix(event.Type(), "request")) {
			t.Fatalf("%s: the sidecar has lost the request %s", event.Source(), event.Data())
		}
		texts = append(texts, string(redacted.Data()))
	}
	return texts
}

// readEverything returns the bytes of each file in a directory, and each cell of those that are Parquet.
func readEverything(t *testing.T, dir string) []string {
	var texts []string
	for _, content := range clitest.ReadTree(t, dir) {
		texts = append(texts, content)
		if !strings.HasPrefix(content, "PAR1") {
			continue
		}
		for _, row := range readParquet(t, content) {
			texts = slices.AppendSeq(texts, maps.Values(row))
		}
	}
	return texts
}

// readParquet returns each row as the cells of its columns, in text.
func readParquet(t *testing.T, content string) []map[string]string {
	reader := parquet.NewReader(strings.NewReader(content))
	defer reader.Close()
	columns := reader.Schema().Columns()
	var rows []map[string]string
	for buffer := make([]parquet.Row, 1); ; {
		n, err := reader.ReadRows(buffer)
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		if n == 0 {
			return rows
		}
		row := map[string]string{}
		for _, cell := range buffer[0] {
			text := cell.String()
			if cell.Kind() == parquet.Double {
				text = strconv.FormatFloat(cell.Double(), 'f', -1, 64)
			}
			row[strings.Join(columns[cell.Column()], ".")] += text
		}
		rows = append(rows, row)
	}
}

// exportSample returns the rows or the chats of a sample as "sidenote export" writes them.
func exportSample(t *testing.T, dir string, sample redactionSample) []any {
	t.Helper()
	file, format := filepath.Join(t.TempDir(), "export"), "chats"
	if sample.Rows > 0 {
		format = "rows"
	}
	var output bytes.Buffer
	err := runCLI(t.Context(), &output, &output,
		"export", "--from", dir, "--where", "service="+sample.service(), "--format", format, "--output", file)
	if err != nil || strings.Contains(output.String(), "Skipped") {
		t.Fatalf("sidenote export: %v\n%s", err, &output)
	}
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	var records []any
	if sample.Rows > 0 {
		for _, row := range readParquet(t, string(content)) {
			record := map[string]any{}
			for column, cell := range row {
				record[column] = cell
			}
			records = append(records, record)
		}
		return records
	}
	for decoder := json.NewDecoder(bytes.NewReader(content)); decoder.More(); {
		var chat map[string]any
		decoder.UseNumber()
		if err := decoder.Decode(&chat); err != nil {
			t.Fatal(err)
		}
		messages, _ := chat["messages"].([]any)
		isWhole := len(messages) == sample.Messages
		isReasoningTurn := len(messages) > 0 && strings.Contains(fmt.Sprint(messages[len(messages)-1]), "reasoning_content")
		if (!isWhole && !isReasoningTurn) || !strings.Contains(fmt.Sprint(chat["tools"]), `"passcode"`) {
			t.Errorf("got %v, want %d messages and the tool", chat, sample.Messages)
		}
		delete(chat, "conversation_id") // It is a digest of the stored text.
		if isWhole {
			records = append(records, chat)
		}
	}
	return records
}

// checkSameExceptValues compares an export with the export of the table without redaction.
func checkSameExceptValues(t *testing.T, planted needles, path string, got, original any) {
	t.Helper()
	gotObject, _ := got.(map[string]any)
	gotList, _ := got.([]any)
	if object, isObject := original.(map[string]any); isObject && len(object) == len(gotObject) {
		for key := range object {
			checkSameExceptValues(t, planted, path+"."+key, gotObject[key], object[key])
		}
		return
	}
	if list, isList := original.([]any); isList && len(list) == len(gotList) {
		for i := range list {
			checkSameExceptValues(t, planted, fmt.Sprintf("%s[%d]", path, i), gotList[i], list[i])
		}
		return
	}
	if reflect.DeepEqual(got, original) {
		return
	}
	gotText, isText := got.(string)
	originalText := fmt.Sprint(original)
	hasValue := len(planted.search(originalText)) > 0
	keepsWords := !strings.HasPrefix(originalText, textStart) ||
		(strings.HasPrefix(gotText, textStart) && strings.HasSuffix(gotText, textEnd))
	if !isText || !hasValue || !keepsWords {
		t.Errorf("%s: got %q, and without redaction %q", path, got, original)
	}
}

func countConversations(t *testing.T, dir string) map[string]int {
	services := map[any]string{}
	for _, row := range findRows(t, dir) {
		services[row["conversation_id"]] = fmt.Sprint(row["service"])
	}
	counts := map[string]int{}
	for _, service := range services {
		counts[service]++
	}
	return counts
}

// TestRedactedValuesAreInNoFile plants random values in the bodies and streams of each protocol. One table redacts
// them. Another one does not, and shows that the search finds them, and what else an export must have.
func TestRedactedValuesAreInNoFile(t *testing.T) {
	t.Logf("-redaction-seed=%d", *redactionSeed)
	samples := loadRedactionSamples(t)
	tr := &traffic{
		random: rand.New(rand.NewPCG(*redactionSeed, 0)),
		// The digits of a fraction could be a part of a planted number.
		start:     time.Now().Add(-time.Hour).Truncate(time.Second),
		instances: map[string]int{},
	}
	for _, sample := range samples {
		for _, how := range []delivery{byAgent, byAgentAsSent, byKServeLogger, abortedByClient} {
			if how != byKServeLogger || !sample.isGRPC() {
				tr.add(t, sample, how)
			}
		}
	}
	planted := newNeedles(slices.Concat(tr.whole, tr.beginnings))
	redacted, control := tr.store(t, allRedaction), tr.store(t, redact.Options{})

	t.Logf("%d values in %d requests", len(tr.whole), len(tr.events)/2)
	for value, isWhole := range planted.search(append(readEverything(t, redacted), tr.redactInSidecar(t)...)...) {
		// The guide says that the beginning of a value has no form to find it by.
		if mayBeCut := value.isAborted && !value.isNamed; isWhole || !mayBeCut {
			t.Errorf("%s: the table or an event has %q (in full: %t)", value.sample, value.text, isWhole)
		}
	}
	isInControl := planted.search(readEverything(t, control)...)
	for _, value := range tr.whole {
		if !isInControl[value] {
			t.Errorf("%s: the search misses %q in a table without redaction", value.sample, value.text)
		}
	}

	conversations := countConversations(t, redacted)
	for _, sample := range samples {
		if sample.Rows+sample.Messages == 0 {
			continue
		}
		t.Run(sample.Name, func(t *testing.T) {
			instances := tr.instances[sample.Name]
			records := exportSample(t, redacted, sample)
			if want := instances * max(sample.Rows, 1); len(records) != want {
				t.Fatalf("got %d rows or chats, want %d", len(records), want)
			}
			checkSameExceptValues(t, planted, "export", records, exportSample(t, control, sample))
			if got := conversations[sample.service()]; sample.Messages > 0 && got != instances {
				t.Errorf("got %d conversations, want %d", got, instances)
			}
		})
	}
}

// tryItPattern matches the flags, the path, the body and the output of the guide's example.
var tryItPattern = regexp.MustCompile(
	`(?s)\nsidenote dev (.*?)\n.*?\ncurl http://localhost:\d+(\S+) .*? -d '(.*?)'\n.*?jq -r \.input\n.*?text\n(.*?)\n`)

func TestRedactionGuide(t *testing.T) {
	guide, err := os.ReadFile("../../docs/table/redaction.md")
	if err != nil {
		t.Fatal(err)
	}
	match := tryItPattern.FindStringSubmatch(string(guide))
	if match == nil {
		t.Fatal("the guide has no example")
	}
	flags, path, body, want := strings.Fields(strings.ReplaceAll(match[1], "'", "")), match[2], match[3], match[4]

	dir := record(t, recordedCase{Exchanges: []recordedExchange{{
		Request:  recordedMessage{Method: http.MethodPost, Path: path, Body: body},
		Response: recordedMessage{Status: http.StatusOK, Body: `{"predictions":[1]}`},
	}}}, flags...)
	if rows := findRows(t, dir); len(rows) != 1 || rows[0]["input"] != want {
		t.Errorf("got the rows %v, want one with the input %q", rows, want)
	}
}
