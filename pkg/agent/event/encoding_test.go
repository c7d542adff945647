/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/cloudevents/sdk-go/v2/binding"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	binaryMode     = binding.EncodingBinary
	structuredMode = binding.EncodingStructured

	jsonType   = "application/json"
	binaryType = "application/octet-stream"
)

// forceStructured holds an attribute that selects structured mode.
var forceStructured = map[string]string{"team": "東京"}

// newEvent returns a valid event with additional or overridden attributes.
func newEvent(overrides map[string]string, contentType, data string) *event.Event {
	values := map[string]string{
		"id":                 "1-request",
		"source":             "churn",
		"type":               "x.request",
		"time":               "2026-11-22T20:01:02.241108798Z",
		cloudevent.AgentHops: "2",
	}
	maps.Copy(values, overrides)

	var attributes []event.Attribute
	for name, value := range values {
		attributes = append(attributes, event.Attribute{Name: name, Value: value})
	}
	return event.New(attributes, contentType, []byte(data))
}

// encodeHTTP returns the bytes of the HTTP request for e.
func encodeHTTP(t *testing.T, e *event.Event) []byte {
	t.Helper()
	message, err := event.EncodeHTTP(t.Context(), []byte("POST / HTTP/1.1\r\n"), e)
	if err != nil {
		t.Fatal(err)
	}

	var first, second bytes.Buffer
	for _, buffer := range []*bytes.Buffer{&first, &second} {
		if err := message.Write(buffer); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Fatalf("got %.300q from the second Write, want %.300q", second.Bytes(), first.Bytes())
	}
	return first.Bytes()
}

// wireEvent is an event as an HTTP server receives it.
type wireEvent struct {
	header http.Header
	body   []byte
}

func transmit(t *testing.T, e *event.Event) wireEvent {
	t.Helper()
	reader := bufio.NewReader(bytes.NewReader(encodeHTTP(t, e)))
	request, err := http.ReadRequest(reader)
	if err != nil {
		t.Fatalf("failed to parse the request: %v", err)
	}
	body, err := io.ReadAll(request.Body)
	if err != nil {
		t.Fatalf("failed to read the body: %v", err)
	}
	if extra, _ := io.ReadAll(reader); len(extra) > 0 {
		t.Fatalf("got %q after Content-Length bytes, want nothing", extra)
	}
	return wireEvent{header: request.Header, body: body}
}

func (w wireEvent) message() *cehttp.Message {
	return cehttp.NewMessage(w.header, io.NopCloser(bytes.NewReader(w.body)))
}

func (w wireEvent) mode() binding.Encoding {
	return w.message().ReadEncoding()
}

// decode decodes and validates the event with the SDK's HTTP binding, as a Broker does.
func (w wireEvent) decode(t *testing.T) *event.Event {
	t.Helper()
	e, err := binding.ToEvent(t.Context(), w.message())
	if err == nil {
		err = e.Validate()
	}
	if err != nil {
		t.Fatalf("the SDK rejected header %q with body %.300q: %v", w.header, w.body, err)
	}
	return e
}

// attribute returns the value on the wire, without the normalization that the SDK applies when it decodes.
func (w wireEvent) attribute(t *testing.T, name string) any {
	t.Helper()
	if w.mode() == binaryMode {
		return w.header.Get("Ce-" + name)
	}
	return parseJSONObject(t, w.body)[name]
}

func parseJSONObject(t *testing.T, document []byte) map[string]any {
	t.Helper()
	if !utf8.Valid(document) {
		t.Fatalf("got %.300q, want valid UTF-8", document)
	}
	var fields map[string]any
	if err := json.Unmarshal(document, &fields); err != nil {
		t.Fatalf("failed to parse %.300q: %v", document, err)
	}
	return fields
}

func encodeJSONLine(t *testing.T, e *event.Event) []byte {
	t.Helper()
	line, err := event.EncodeJSONLine(t.Context(), e)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.IndexByte(line, '\n') != len(line)-1 {
		t.Fatalf("got %.300q, want exactly one line", line)
	}
	return line
}

func TestEncodeRoundTrip(t *testing.T) {
	longValue := strings.Repeat("x", 8000)
	largeJSON := `["` + strings.Repeat("<x> ", 30_000) + `"]`

	tests := []struct {
		name        string
		team        string
		contentType string
		data        string
		wantMode    binding.Encoding
	}{
		{name: "ASCII", team: "ai-platform", contentType: jsonType, data: `{"a": 1}`, wantMode: binaryMode},
		{name: "no data", team: "ai-platform", wantMode: binaryMode},
		{name: "text", team: "a=b,c", contentType: "text/plain; charset=utf-8", data: "héllo", wantMode: binaryMode},
		{name: "markup", team: "<a&b>", contentType: "text/plain", data: "<a&b>", wantMode: binaryMode},
		{name: "large data", team: "a", contentType: jsonType, data: largeJSON, wantMode: binaryMode},
		{name: "quotes", team: `"a"b\c`, contentType: jsonType, data: `{"a": 1}`, wantMode: binaryMode},
		{name: "inner spaces", team: "a  b", contentType: jsonType, data: "not JSON", wantMode: binaryMode},
		{name: "percent sign", team: "50%", wantMode: binaryMode},

		{name: "Unicode", team: "東京 50%", contentType: jsonType, data: `{"a": [1, 2]}`, wantMode: structuredMode},
		{name: "leading space", team: " a", contentType: jsonType, data: " [1.10]\n", wantMode: structuredMode},
		{name: "trailing space", team: "a ", contentType: jsonType, data: "not JSON", wantMode: structuredMode},
		{name: "structured without data", team: "é", wantMode: structuredMode},
		{name: "long value", team: longValue, contentType: jsonType, data: `{}`, wantMode: structuredMode},
		{name: "structured text", team: "é", contentType: "text/plain", data: "text", wantMode: structuredMode},
		{name: "structured bytes", team: "é", contentType: binaryType, data: "\x00\xff\x01", wantMode: structuredMode},
		{name: "invalid UTF-8 in JSON", team: "é", contentType: jsonType, data: "\"\xff\"", wantMode: structuredMode},
		{name: "large JSON", team: "é", contentType: jsonType, data: largeJSON, wantMode: structuredMode},
		{name: "large base64", team: "é", contentType: binaryType, data: largeJSON, wantMode: structuredMode},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			e := newEvent(map[string]string{"team": test.team}, test.contentType, test.data)
			event.SetSequence(e, 7)
			wantAttributes := maps.Collect(event.Attributes(e))

			wire := transmit(t, e)
			if got := wire.mode(); got != test.wantMode {
				t.Errorf("got %s mode, want %s", got, test.wantMode)
			}
			if got := wire.header.Get(event.HopsHeader); got != "2" {
				t.Errorf("got %s header %q, want 2", event.HopsHeader, got)
			}

			decoded := wire.decode(t)
			decoded.SetExtension("encodedattributes", nil)
			if got := maps.Collect(event.Attributes(decoded)); !maps.Equal(got, wantAttributes) {
				t.Errorf("got attributes %q, want %q", got, wantAttributes)
			}
			if got := decoded.Extensions()["team"]; got != test.team {
				t.Errorf("got team %q, want %q", got, test.team)
			}
			if got := decoded.DataContentType(); got != test.contentType {
				t.Errorf("got content type %q, want %q", got, test.contentType)
			}
			if got := string(decoded.Data()); got != test.data {
				t.Errorf("got data %.300q, want %.300q", got, test.data)
			}

			if err := json.Unmarshal(encodeJSONLine(t, e), new(event.Event)); err != nil {
				t.Errorf("the SDK rejected the JSON line: %v", err)
			}
		})
	}
}

func FuzzEncodeRoundTrip(f *testing.F) {
	f.Add("a b", []byte(`{"a":1}`))
	f.Add("é", []byte("\xff"))
	f.Fuzz(func(t *testing.T, team string, data []byte) {
		team = strings.Map(dropForbiddenRune, team)
		if strings.TrimSpace(team) == "" || len(data) == 0 {
			return
		}

		for _, contentType := range []string{jsonType, "text/plain", binaryType} {
			decoded := transmit(t, newEvent(map[string]string{"team": team}, contentType, string(data))).decode(t)
			if got := decoded.Extensions()["team"]; got != team {
				t.Errorf("%s: got team %q, want %q", contentType, got, team)
			}
			if got := decoded.Data(); !bytes.Equal(got, data) {
				t.Errorf("%s: got data %q, want %q", contentType, got, data)
			}
		}
	})
}

// dropForbiddenRune is a mapping for strings.Map that removes what metadata.ValidateValue rejects.
func dropForbiddenRune(r rune) rune {
	isControl := r < ' ' || (r >= 0x7f && r <= 0x9f)
	isNoncharacter := r&0xfffe == 0xfffe || (r >= 0xfdd0 && r <= 0xfdef)
	if isControl || isNoncharacter || r == utf8.RuneError {
		return -1
	}
	return r
}

func TestHeaderSizeLimit(t *testing.T) {
	const otherHeaders = "Ce-Id: 1-request\r\nCe-Source: churn\r\nCe-Type: x.request\r\n" +
		"Ce-Time: 2026-11-22T20:01:02.241108798Z\r\nCe-Agenthops: 2\r\nCe-Team: \r\n"
	const maxLength = 7<<10 - len(otherHeaders)

	for length, want := range map[int]binding.Encoding{maxLength: binaryMode, maxLength + 1: structuredMode} {
		e := newEvent(map[string]string{"team": strings.Repeat("x", length)}, jsonType, "{}")
		if got := transmit(t, e).mode(); got != want {
			t.Errorf("value of %d bytes: got %s mode, want %s", length, got, want)
		}
	}
}

// The SDK's setters would normalize or reject most of these values.
func TestAttributesAreSentVerbatim(t *testing.T) {
	tests := []struct {
		attribute string
		value     string
		wantMode  binding.Encoding
	}{
		{attribute: "source", value: "HTTP://Model/a|b#", wantMode: binaryMode},
		{attribute: "source", value: "1:model", wantMode: binaryMode},
		{attribute: "source", value: "my model", wantMode: binaryMode},
		{attribute: "source", value: "50%", wantMode: binaryMode},
		{attribute: "source", value: "東京", wantMode: structuredMode},
		{attribute: "subject", value: "/v2/models/org|model/infer", wantMode: binaryMode},
		{attribute: "subject", value: "/v1/models/modèle:predict", wantMode: structuredMode},
		{attribute: "subject", value: "/a%20b", wantMode: binaryMode},
		{attribute: "subject", value: "/a\u3000", wantMode: structuredMode},
		{attribute: "subject", value: `/é,"data":null,"data_base64":"`, wantMode: structuredMode},
		{attribute: "time", value: "2026-11-22T20:01:02.000000001Z", wantMode: binaryMode},
		{attribute: "time", value: "2026-11-22T20:01:02Z", wantMode: binaryMode},
		{attribute: "team", value: "007", wantMode: binaryMode},
		{attribute: "team", value: " <a&b>\u2028😀 ", wantMode: structuredMode},
		{attribute: "datacontentencoding", value: "base64", wantMode: binaryMode},
	}
	for _, test := range tests {
		for _, contentType := range []string{jsonType, binaryType} {
			e := newEvent(map[string]string{test.attribute: test.value}, contentType, "{}")

			wire := transmit(t, e)
			if got := wire.mode(); got != test.wantMode {
				t.Errorf("%s %q: got %s mode, want %s", test.attribute, test.value, got, test.wantMode)
			}
			if got := wire.attribute(t, test.attribute); got != test.value {
				t.Errorf("got %s %q in the request, want %q", test.attribute, got, test.value)
			}
			if got := parseJSONObject(t, encodeJSONLine(t, e))[test.attribute]; got != test.value {
				t.Errorf("got %s %q in the JSON line, want %q", test.attribute, got, test.value)
			}
		}
	}
}

func TestEncodedAttributes(t *testing.T) {
	tests := map[string]struct {
		attributes map[string]string
		want       string
	}{
		"safe values":    {attributes: map[string]string{"team": `a "b" 50%`, "subject": "/a%20b"}},
		"outside ASCII":  {attributes: map[string]string{"team": "東京", "tier": "a b"}, want: "team=%E6%9D%B1%E4%BA%AC"},
		"Latin-1":        {attributes: map[string]string{"team": "Zürich"}, want: "team=Z%C3%BCrich"},
		"outer spaces":   {attributes: map[string]string{"b": "x ", "a": " x"}, want: "a=%20x&b=x%20"},
		"query syntax":   {attributes: map[string]string{"team": "é+&=;%#"}, want: "team=%C3%A9%2B%26%3D%3B%25%23"},
		"subject":        {attributes: map[string]string{"subject": "/é"}, want: "subject=%2F%C3%A9"},
		"tab":            {attributes: map[string]string{"revision": "a\tb"}, want: "revision=a%09b"},
		"invalid UTF-8":  {attributes: map[string]string{"revision": "a\xff"}, want: "revision=a%EF%BF%BD"},
		"sorted by name": {attributes: map[string]string{"a1": "é", "a": "é"}, want: "a=%C3%A9&a1=%C3%A9"},
	}
	for name, test := range tests {
		for _, eventType := range []string{"x.request", "org.kubeflow.serving.inference.request"} {
			test.attributes["type"] = eventType
			e := newEvent(test.attributes, jsonType, "{}")

			if got := transmit(t, e).attribute(t, "encodedattributes"); got != test.want {
				t.Errorf("%s, %s: got encodedattributes %q, want %q", name, eventType, got, test.want)
			}
			if got, found := e.Extensions()["encodedattributes"]; found {
				t.Errorf("%s, %s: got encodedattributes %q in the original, want it unmodified", name, eventType, got)
			}
		}
	}
}

// Values from flags and environment variables, such as the revision, are not validated.
func TestInvalidAttributeValues(t *testing.T) {
	const value = "a\xff\xfe\r\nb"

	sidenoteEvent := newEvent(map[string]string{"revision": value}, "", "")
	if got, want := transmit(t, sidenoteEvent).attribute(t, "revision"), "a\ufffd\ufffd\r\nb"; got != want {
		t.Errorf("sidenote profile: got revision %q, want %q", got, want)
	}

	const kserveType = "org.kubeflow.serving.inference.request"
	kserveEvent := newEvent(map[string]string{"revision": value, "type": kserveType}, "", "")
	if got, want := transmit(t, kserveEvent).attribute(t, "revision"), "a%FF%FE%0D%0Ab"; got != want {
		t.Errorf("kserve profile: got revision %q, want %q", got, want)
	}
}

func TestStructuredDataField(t *testing.T) {
	const formattedJSON = " {\n  \"a\": \"<b> & \u2028\",\r\n  \"a\": [1.10, 1e400]\n}\n"
	const compactJSON = "{\"a\":\"<b> & \u2028\",\"a\":[1.10,1e400]}"

	tests := []struct {
		name        string
		contentType string
		data        string
		// wantLineData is the data field of the JSON line. It is empty if the line must have data_base64.
		wantLineData string
	}{
		{name: "formatted JSON", contentType: jsonType, data: formattedJSON, wantLineData: compactJSON},
		{name: "null", contentType: jsonType, data: "null", wantLineData: "null"},
		{name: "charset parameter", contentType: "application/json; charset=utf-8", data: "1", wantLineData: "1"},
		{name: "text/json", contentType: "text/json", data: `"a"`, wantLineData: `"a"`},
		{name: "+json suffix", contentType: "application/problem+json", data: "{}"},
		{name: "JSON lines", contentType: jsonType, data: "{}\n{}\n"},
		{name: "only white space", contentType: jsonType, data: " "},
		{name: "no content type", data: "{}"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			wantInBody := `,"data_base64":"` + base64.StdEncoding.EncodeToString([]byte(test.data)) + `","`
			wantInLine := `,"data":` + test.wantLineData + `,"`
			if test.wantLineData == "" {
				wantInLine = wantInBody
			}

			e := newEvent(forceStructured, test.contentType, test.data)
			if got := string(transmit(t, e).body); !strings.Contains(got, wantInBody) {
				t.Errorf("got body %q, want it to contain %q", got, wantInBody)
			}
			if got := string(encodeJSONLine(t, e)); !strings.Contains(got, wantInLine) {
				t.Errorf("got line %q, want it to contain %q", got, wantInLine)
			}
		})
	}
}

// buildRequestEvent builds the event for a complete request body.
func buildRequestEvent(userMetadata map[string]string, contentType string, data []byte) *event.Event {
	settings := agentconfig.Settings{Service: "m", Payload: agentconfig.PayloadAll, Metadata: userMetadata}
	builder := event.NewBuilder(settings, event.Pod{})
	exchange := builder.NewExchange(httptest.NewRequest(http.MethodPost, "/", nil), "x", time.Now())
	body := &event.Body{ContentType: contentType, Data: data, Size: int64(len(data)), Complete: true}
	e, _ := builder.Request(exchange, body)
	return e
}

func TestEmptyBodyHasNoData(t *testing.T) {
	for _, data := range [][]byte{nil, {}} {
		wire := transmit(t, buildRequestEvent(nil, jsonType, data))
		if got := wire.header.Values("Content-Type"); len(got) > 0 || len(wire.body) > 0 {
			t.Errorf("binary mode: got Content-Type %q and body %q, want neither", got, wire.body)
		}

		fields := parseJSONObject(t, transmit(t, buildRequestEvent(forceStructured, jsonType, data)).body)
		for _, name := range []string{"data", "data_base64", "datacontenttype"} {
			if got, found := fields[name]; found {
				t.Errorf("structured mode: got %s %q, want no such field", name, got)
			}
		}
	}
}

func TestDataContentType(t *testing.T) {
	tests := map[string]string{
		"Application/JSON;Charset=UTF-8":                 "application/json; charset=UTF-8",
		"application/json; charset=utf-8; charset=UTF-8": jsonType,
		`multipart/form-data; boundary="a \"b\" <c>"`:    `multipart/form-data; boundary="a \"b\" <c>"`,
		`text/plain; name="é"`:                           "text/plain; name*=utf-8''%C3%A9",
		"text/plain; a=" + strings.Repeat("x", 300):      binaryType,
		"application/cloudevents+json":                   jsonType,
		"application/cloudevents+avro":                   binaryType,
		"json":                                           binaryType,
		"":                                               jsonType,
	}
	userMetadataByMode := map[binding.Encoding]map[string]string{binaryMode: nil, structuredMode: forceStructured}

	for contentType, want := range tests {
		for wantMode, userMetadata := range userMetadataByMode {
			wire := transmit(t, buildRequestEvent(userMetadata, contentType, []byte("{}")))
			if got := wire.mode(); got != wantMode {
				t.Errorf("%q: got %s mode, want %s", contentType, got, wantMode)
			}
			if got := wire.decode(t).DataContentType(); got != want {
				t.Errorf("%q in %s mode: got content type %q, want %q", contentType, wantMode, got, want)
			}
		}
	}
}

// The memory limiter accounts for an event's data only once.
func TestEncodeHTTPDoesNotCopyLargeData(t *testing.T) {
	data := `"` + strings.Repeat("x", 4<<20) + `"`
	events := map[string]*event.Event{
		"binary":     newEvent(nil, jsonType, data),
		"structured": newEvent(forceStructured, jsonType, data),
		"base64":     newEvent(forceStructured, binaryType, data),
	}
	for name, e := range events {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		message, err := event.EncodeHTTP(t.Context(), nil, e)
		if err != nil {
			t.Fatal(err)
		}
		var written byteCounter
		if err := message.Write(&written); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)

		if int(written) < len(data) {
			t.Errorf("%s: got a message of %d bytes for %d bytes of data", name, written, len(data))
		}
		const maxBytes = 128 << 10
		if got := after.TotalAlloc - before.TotalAlloc; got > maxBytes {
			t.Errorf("%s: got %d bytes allocated, want at most %d", name, got, maxBytes)
		}
	}
}

// byteCounter counts the bytes that are written to it, and discards them.
type byteCounter int

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}
