/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const verdictSources = "usageEvents: true, sources: {verdict: {responseField: label}, " +
	"permille: {responseField: scores.0, scale: 1000}, serverid: {responseHeader: x-server}, tenant: {baggage: tenant}}"

func guardrail(status int, contentType, encoding, body string) agenttest.Option {
	return agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Server", "srv-7")
		respondEncoded(status, contentType, encoding, body)(w, r)
	}))
}

func postWithBaggage(h *agenttest.Harness, path, body string) {
	header := http.Header{
		"Baggage": {"user.id=ada%40example.com", "tenant=acme%20labs;ttl=5"}, "X-No-Log": {"1"}, "X-Api-Key": {"key-4711"},
	}
	h.Do(http.MethodPost, path, header, strings.NewReader(body))
}

// checkSources compares the attributes of every event but the request's, which has only the tenant.
func checkSources(t *testing.T, sink *agenttest.Sink, count int, want map[string]string) {
	t.Helper()
	sink.WaitForEvents(count)
	for _, e := range eventsWithoutReports(sink) {
		checkAttributes(t, e, map[string]string{"tenant": "acme labs"})
		if strings.HasSuffix(e.Type(), ".request") {
			checkAttributes(t, e, map[string]string{"verdict": "", "serverid": "", "omittedattributes": ""})
		} else {
			checkAttributes(t, e, want)
		}
	}
}

func TestAttributesFromTheResponse(t *testing.T) {
	const verdict = `"label":"unsafe","scores":[0.9904]}`
	const both, found = "permille,verdict", "unsafe 990"
	large := `{"text":"` + strings.Repeat("a ", 1<<19) + `",` + verdict

	for name, test := range map[string]struct {
		settings, request, response, encoding string
		args                                  []string
		status, events                        int
		// want has the verdict and the permille.
		want, omitted string
	}{
		"plain":              {want: found},
		"absent":             {response: "{}"},
		"not JSON":           {response: "unsafe", omitted: both},
		"no number":          {response: `{"label":"a","scores":["high"]}`, want: "a", omitted: "permille"},
		"above 32 bits":      {response: `{"label":"a","scores":[3e6]}`, want: "a", omitted: "permille"},
		"denied":             {response: `{"label":"sk-` + strings.Repeat("a", 32) + `"}`},
		"failure":            {status: 422, want: found},
		"compressed":         {response: compress(t, "gzip", "{"+verdict), encoding: "gzip", want: found},
		"oversized":          {response: large, want: found},
		"no memory":          {response: large, args: []string{"--buffer-bytes=200000"}, want: found},
		"bodies off":         {settings: "payload: None"},
		"opt-out":            {settings: optOutSettings},
		"mode response":      {settings: "mode: response", events: 2, want: found},
		"mode request":       {settings: "mode: request", events: 2, want: found},
		"unsampled":          {settings: noExchanges, events: 1, want: found},
		"unsampled failure":  {settings: noExchanges, status: 500, want: found},
		"unsampled body":     {settings: "sampling: {percent: 0.000001, of: Bodies}", response: large, want: found},
		"masked by name":     {settings: "redact: {fields: [label, scores]}", want: "*** ***"},
		"another field rule": {settings: "redact: {fields: [salary]}", want: found},
		"pattern before the scale": {
			settings: `redact: {patterns: ['PAY=\b\d{5}\b']}`, response: `{"label":"a","scores":[52000]}`, want: "a <PAY>",
		},
		"echo of a redacted value": {settings: "redact: {fields: [salary]}", request: `{"salary":1}`, status: 422},
		"echo without an event": {
			settings: "mode: request, redact: {fields: [salary]}", request: `{"salary":1}`, status: 422, events: 2,
		},
		"quoted credential": {response: `{"label":"wrong key key-4711"}`, status: 401},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			model := guardrail(cmp.Or(test.status, 200), contentTypeJSON, test.encoding, cmp.Or(test.response, "{"+verdict))
			server := newFakeSettingsServer(t)
			server.setSettings("{maxPayloadBytes: 100000, " + verdictSources + ", " + test.settings + "}")
			h := newHarness(t, model, agenttest.WithArgs(append(test.args, server.urlFlag(testService), rootFlag)...))
			waitForStatus(t, h, "the settings apply", func(s admin.Status) bool { return !s.Settings.Waiting })

			postWithBaggage(h, predictPath, cmp.Or(test.request, `{"instances":[1]}`))

			verdict, permille, _ := strings.Cut(test.want, " ")
			checkSources(t, h.Sink, cmp.Or(test.events, 3), map[string]string{
				"verdict": verdict, "permille": permille, "serverid": "srv-7", "omittedattributes": test.omitted,
			})
		})
	}
}

func TestResponseFieldOfAStream(t *testing.T) {
	const sources = "sources: {verdict: {responseField: choices.0.finish_reason}, tenant: {baggage: tenant}, " +
		"tokens: {responseField: usage.completion_tokens, scale: 10}}"
	short, long := agenttest.ChatStream(2).Body(), agenttest.ChatStream(2000).Body()
	for name, test := range map[string]struct {
		settings, body, tokens string
		events                 int
	}{
		"merged":           {body: short, tokens: "20", events: 2},
		"frames":           {settings: "streams: frames", body: short, tokens: "20", events: 2},
		"KServe's format":  {settings: "profile: kserve", body: long, tokens: "20000", events: 2},
		"frames too large": {settings: "maxPayloadBytes: 50000", body: long, tokens: "20000", events: 2},
		"unsampled body":   {settings: "sampling: {percent: 0.000001, of: Bodies}", body: long, tokens: "20000", events: 2},
		"only usage":       {settings: usageEvents + "\n" + noExchanges, body: short, tokens: "20", events: 1},
		"answer too large": {settings: "maxPayloadBytes: 1000", body: long, events: 2},
		"without its end":  {body: agenttest.ChatStream(2).Frames[0], events: 2},
		"another format":   {body: "data: {\"usage\":{\"completion_tokens\":1}}\n\n", events: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, guardrail(200, contentTypeSSE, "", test.body), agenttest.WithSettings(sources, test.settings))
			postWithBaggage(h, chatPath, `{"model":"m","messages":[]}`)

			want := map[string]string{"verdict": "", "tokens": test.tokens, "omittedattributes": "tokens,verdict"}
			if test.tokens != "" {
				want["verdict"], want["omittedattributes"] = "stop", ""
				want["bodyattributes"] = "tokens=~response.usage.completion_tokens&verdict=~response.choices.0.finish_reason"
			}
			checkSources(t, h.Sink, test.events, want)
		})
	}
}

func TestLaterRestrictionsReachAttributesFromTheResponse(t *testing.T) {
	for _, test := range []struct{ settings, verdict, serverID string }{
		{verdictSources, "ada@example.com", "srv-7"},
		{verdictSources + ", payload: None", "", "srv-7"},
		{verdictSources + ", deniedValues: ['@', '^srv']", "", ""},
		{verdictSources + ", redact: {values: [email]}", "<EMAIL_ADDRESS>", "srv-7"},
		{verdictSources + ", redact: {fields: [salary]}", "", "srv-7"}, // The failure may echo a salary.
		{"templateID: t, sources: {tenant: {baggage: tenant}}", "", ""},
	} {
		for _, when := range []string{"waiting", "spooled"} {
			t.Run(when+"/"+strings.TrimPrefix(test.settings, verdictSources), func(t *testing.T) {
				t.Parallel()
				server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
				server.setSettings("{" + verdictSources + "}")
				h := newHarness(t, guardrail(422, contentTypeJSON, "", `{"label":"ada@example.com"}`), agenttest.WithSink(sink),
					agenttest.WithArgs(server.urlFlag(testService), rootFlag, "--spool-dir="+t.TempDir()))
				postWithBaggage(h, predictPath, "{}")
				before := waitForStatus(t, h, "the events wait", func(s admin.Status) bool { return s.Events.UsageNumbered == 1 })

				if when == "waiting" {
					server.setSettings("{streams: frames, " + test.settings + "}")
					waitForNewSettings(t, h, before)
				} else {
					h.Kill()
					sink = agenttest.NewSink(t) // An attempt of the former sidecar may still reach the former sink.
					server.setSettings("{sink: {url: '" + sink.URL + "'}, " + test.settings + "}")
					h.Restart()
				}
				sink.Recover()
				sink.WaitForKind("usage")
				sink.WaitForKind("failure")
				checkSources(t, sink, 3, map[string]string{"verdict": test.verdict, "serverid": test.serverID})
			})
		}
	}
}

// When a Revision scales from zero, its arguments may know none of the sources.
func TestNewPodReadsTheSourcesOfItsFirstSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	h := newHarness(t, guardrail(200, contentTypeJSON, "", `{"label":"unsafe"}`),
		agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postWithBaggage(h, predictPath, "{}")
	waitForHeldEvents(t, h)
	server.setSettings("{" + verdictSources + "}")
	checkSources(t, h.Sink, 3, map[string]string{"verdict": "unsafe", "serverid": "srv-7"})
}

func TestGRPCTrailerIsAResponseHeader(t *testing.T) {
	h := newGRPCHarness(t, insecure.NewCredentials(), insecure.NewCredentials(),
		"--settings={service: m, sources: {note: {responseHeader: "+trailerName+"}, label: {responseField: label}}}")
	if err := unaryCall(&testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("x")}})(t.Context(), h.client); err != nil {
		t.Fatal(err)
	}
	checkAttributes(t, h.Sink.WaitForKind("response"), map[string]string{"note": trailerValue, "omittedattributes": "label"})
}

func TestExchangesOfAGRPCStreamShareItsResponseHeaders(t *testing.T) {
	s := newInferStream(t, "", agenttest.WithSettings("sources: {format: {responseHeader: content-type}}"))
	s.infer(inferRequest("ordinary", ""))
	checkAttributes(t, s.Sink.WaitForKind("response"), map[string]string{"format": "application/grpc"})
}

func TestResponseHeaderIsNeverTruncated(t *testing.T) {
	for size, omitted := range map[int]string{1024: "", 1025: "long"} {
		value := strings.Repeat("x", size)
		model := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Long", value) })
		h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings("sources: {long: {responseHeader: X-Long}}"))
		h.Post(predictPath, "{}")
		want := map[string]string{"long": value, "omittedattributes": omitted}
		if omitted != "" {
			want["long"] = ""
		}
		checkAttributes(t, h.Sink.WaitForKind("response"), want)
	}
}
