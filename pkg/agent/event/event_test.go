/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	sdk "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// receive reads an event by the CloudEvents SDK, as a Broker does.
func receive(t *testing.T, header, body []byte) (*sdk.Event, binding.Encoding) {
	t.Helper()
	fields, err := textproto.NewReader(bufio.NewReader(strings.NewReader(string(header) + "\r\n"))).ReadMIMEHeader()
	if err != nil {
		t.Fatalf("%q is no header: %v", header, err)
	}
	message := cehttp.NewMessage(http.Header(fields), io.NopCloser(bytes.NewReader(body)))
	read, err := binding.ToEvent(t.Context(), message)
	if err == nil {
		err = read.Validate()
	}
	if err != nil {
		t.Fatalf("the SDK rejects %q %.300s: %v", header, body, err)
	}
	return read, message.ReadEncoding()
}

func sample(value, contentType string, data []byte) *event.Event {
	return &event.Event{
		Attributes: []event.Attribute{
			{Name: "id", Value: "1-request"}, {Name: "source", Value: "churn"}, {Name: "type", Value: "x.request"},
			{Name: "time", Value: "2026-11-22T20:01:02.241108798Z"}, {Name: "team", Value: value}, {Name: event.HopsAttribute, Value: "2"},
		},
		DataContentType: contentType, DataEncoded: data,
	}
}

// TestAReceiverReadsWhatWasMeant, whatever an owner, a client or a model writes.
func TestAReceiverReadsWhatWasMeant(t *testing.T) {
	for _, test := range []struct {
		name, value, contentType, data string
		structured                     bool
	}{
		{"plain", "ai-platform", "application/json", `{"a": 1}`, false},
		{"no data", "ai-platform", "", "", false},
		{"text", "a=b,c", "text/plain; charset=utf-8", "héllo", false},
		{"unicode", "東京 50%", "application/json", `{"a": [1, 2]}`, true},
		{"quotes", `a"b\c`, "application/json", `{"a": 1}`, true},
		{"markup", "<a&b>", "text/plain", "<a&b>", false},
		{"a space", "a b", "application/json", "no JSON", true},
		{"text in structured mode", "é", "text/plain", "text", true},
		{"bytes in structured mode", "é", "application/octet-stream", "\x00\xff\x01", true},
		{"broken text as JSON", "é", "application/json", "\"\xff\"", true},
		{"a long value", strings.Repeat("x", 8000), "application/json", `{}`, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var data []byte
			if test.data != "" {
				data = []byte(test.data)
			}
			made := sample(test.value, test.contentType, data)
			header, body := made.Encode(nil, event.Attribute{Name: "agentsequence", Value: "000000000007"})
			read, encoding := receive(t, header, body)
			if structured := encoding == binding.EncodingStructured; structured != test.structured {
				t.Errorf("structured: %t", structured)
			}
			extensions := read.Extensions()
			if read.ID() != "1-request" || extensions["team"] != test.value || extensions["agentsequence"] != "000000000007" ||
				string(read.Data()) != test.data || read.DataContentType() != test.contentType {
				t.Errorf("read %v", read)
			}
			if !bytes.Contains(header, []byte(event.HopsHeader+": 2\r\n")) {
				t.Errorf("an agent doesn't see the hops in %q", header)
			}
			line := made.Line()
			if bytes.IndexByte(line, '\n') != len(line)-1 || json.Unmarshal(line, new(sdk.Event)) != nil {
				t.Errorf("not one line of JSON: %q", line)
			}
		})
	}
}

func FuzzAReceiverReadsWhatWasMeant(f *testing.F) {
	f.Add("a b", "application/json", []byte(`{"a":1}`))
	f.Add("é", "text/plain", []byte("\xff"))
	f.Fuzz(func(t *testing.T, value, contentType string, data []byte) {
		value = strings.Map(func(r rune) rune { // What pkg/metadata takes.
			if r < ' ' || r >= 0x7f && r <= 0x9f || r == '\ufffd' || r&0xfffe == 0xfffe || r >= 0xfdd0 && r <= 0xfdef {
				return -1
			}
			return r
		}, value)
		if strings.TrimSpace(value) == "" || len(data) == 0 {
			return
		}
		for _, known := range []string{"application/json", "text/plain", "application/octet-stream"} {
			header, body := sample(value, known, data).Encode(nil)
			if read, _ := receive(t, header, body); read.Extensions()["team"] != value || !bytes.Equal(bytes.TrimSpace(read.Data()), bytes.TrimSpace(data)) {
				t.Errorf("%q %q became %v", value, data, read)
			}
		}
	})
}

func TestWhichIDOfAClientIsAnAttribute(t *testing.T) {
	m := event.NewBuilder(agentconfig.Settings{}, "", "")
	for id, want := range map[string]bool{"a/b:1": true, strings.Repeat("a", 128): true, strings.Repeat("a", 129): false, "a b": false, "": false} {
		request := &http.Request{URL: new(url.URL), Header: http.Header{"X-Request-Id": {id}}}
		made, _ := m.Request(m.NewExchange(request, "x", time.Now()), &event.Body{Complete: true})
		if got := slices.Contains(made.Attributes, event.Attribute{Name: "clientrequestid", Value: id}); got != want {
			t.Errorf("%q is an attribute: %v", id, got)
		}
	}
}
