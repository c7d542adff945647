/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// bodyText is in every prompt, answer and error.
const bodyText = "zebra"

// charge is a tenant's line of a bill.
type charge struct {
	Requests     int64 `json:"requests"`
	Failures     int64 `json:"failures"`
	InputTokens  int64 `json:"input_tokens"`
	OutputTokens int64 `json:"output_tokens"`
}

// bill maps each tenant to its charge.
type bill map[string]charge

func (b bill) add(tenant string, hasFailed bool, inputTokens, outputTokens int64) {
	c := b[tenant]
	c.Requests++
	c.InputTokens += inputTokens
	c.OutputTokens += outputTokens
	if hasFailed {
		c.Failures++
	}
	b[tenant] = c
}

// order is a chat request that tells the model how to answer.
type order struct {
	Model    string              `json:"model"`
	Messages []map[string]string `json:"messages"`
	Stream   bool                `json:"stream"`
	ID       int                 `json:"seed"`
	Input    int64               `json:"input_size"`
	Output   int64               `json:"max_tokens"`
	Fails    bool                `json:"fails"`
}

// answerOrders returns a model. If forward is set, it is a gateway that hosts gpt and forwards llama.
func answerOrders(forward http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var o order
		_ = json.Unmarshal(body, &o)
		head := fmt.Sprintf(`{"id":"chatcmpl-%d","model":%q,"choices":[{"index":0,`, o.ID, o.Model)
		tail := fmt.Sprintf(`"finish_reason":"stop"}],"usage":{"prompt_tokens":%d,"completion_tokens":%d}}`, o.Input, o.Output)
		switch {
		case forward != nil && o.Model == "llama":
			r.Body = io.NopCloser(bytes.NewReader(body))
			forward.ServeHTTP(w, r)
		case o.Fails:
			http.Error(w, bodyText, http.StatusInternalServerError)
		case o.Stream:
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(w, "data: %s\"delta\":{\"content\":%q}}]}\n\n", head, bodyText)
			fmt.Fprintf(w, "data: %s%s\n\ndata: [DONE]\n\n", head, tail)
		default:
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `%s"message":{"role":"assistant","content":%q},%s`, head, bodyText, tail)
		}
	}
}

// platform is a gateway and a model, whose sidecars send to one sink. The sink passes each event on to a table.
type platform struct {
	t              *testing.T
	gateway, model *agenttest.Harness
	sink           *agenttest.Sink
	table          *clitest.Table
	random         *rand.Rand
	ledger         bill
}

func newPlatform(t *testing.T, seed uint64, bufferBytes int, sinkOptions ...agenttest.SinkOption) *platform {
	p := &platform{t: t, table: clitest.NewTable(t), random: rand.New(rand.NewPCG(seed, 0)), ledger: bill{}}
	store := func(_ agenttest.Attempt, w http.ResponseWriter, r *http.Request) { p.table.Handler.ServeHTTP(w, r) }
	p.sink = agenttest.NewSink(t, append(sinkOptions, agenttest.WithResponder(store))...)
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
		config, errs := loggerspec.ParseArguments(args)
		return agent.New(config, errs, agent.Environment{Logger: zap.NewNop(), Listener: proxy, AdminListener: admin})
	})
	start := func(service string, model http.Handler) *agenttest.Harness {
		settings := "--settings={service: " + service + ", namespace: llm, headers: {tenant: X-Tenant}, usageEvents: true, " +
			"sampling: {percent: 5, of: Bodies, by: requestid}}"
		return agenttest.NewHarness(t, launch, agenttest.WithSink(p.sink), agenttest.WithModel(model),
			agenttest.WithArgs(settings, fmt.Sprint("--buffer-bytes=", bufferBytes)))
	}
	p.model = start("llama", answerOrders(nil))
	target, _ := url.Parse(p.model.URL)
	p.gateway = start("gateway", answerOrders(httputil.NewSingleHostReverseProxy(target)))
	return p
}

// send sends a random chat of a tenant to the gateway or straight to the model, and enters it in the ledger.
func (p *platform) send(tenant string) {
	o := order{
		Model: "llama", Messages: []map[string]string{{"role": "user", "content": bodyText}}, ID: p.random.Int(),
		Stream: p.random.IntN(2) == 0, Fails: p.random.IntN(10) == 0,
	}
	if !o.Fails {
		o.Input, o.Output = 1+p.random.Int64N(5000), 1+p.random.Int64N(500)
	}
	entry := p.gateway
	switch p.random.IntN(3) {
	case 0:
		entry = p.model
	case 1:
		o.Model = "gpt"
	}
	body, _ := json.Marshal(o)
	request := httptest.NewRequest(http.MethodPost, entry.URL+"/v1/chat/completions", bytes.NewReader(body))
	request.RequestURI, request.Header = "", http.Header{"X-Tenant": {tenant}, "X-Request-Id": {fmt.Sprint(o.ID)}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	agenttest.ReadAll(p.t, response)
	p.ledger.add(tenant, o.Fails, o.Input, o.Output)
}

// bills waits for all events. It returns what a consumer of usage events bills, and what "sidenote usage" does. Both
// leave out the requests that the gateway has forwarded.
func (p *platform) bills() (consumed, reported bill) {
	p.gateway.WaitIdle()
	p.model.WaitIdle()
	consumed, reported = bill{}, bill{}
	for _, e := range p.sink.Events() {
		if e.Type() != cloudevent.TypeUsage {
			continue
		}
		var usage cloudevent.Usage
		if err := json.Unmarshal(e.Data(), &usage); err != nil || strings.Contains(fmt.Sprint(e.Header, e), bodyText) {
			p.t.Fatalf("got the usage event %v (%v)", e, err)
		}
		if usage.Outcome == cloudevent.OutcomeSuccess && usage.InputTokens == 0 {
			p.t.Errorf("got a success without tokens: %v", e)
		}
		if e.Source() != "gateway" || e.Attribute(cloudevent.GenAIRequestModel) != "llama" {
			consumed.add(usage.Metadata["tenant"], usage.Outcome == cloudevent.OutcomeFailure, usage.InputTokens, usage.OutputTokens)
		}
	}

	var report struct {
		Rows []struct {
			Group struct{ Tenant string }
			charge
		}
	}
	result := cli.Run(p.t, "usage --since 1h --by tenant --without service=gateway,model=llama -o json --from "+p.table.URL)
	if err := json.Unmarshal([]byte(result.Stdout), &report); err != nil {
		p.t.Fatalf("%v: %s", err, result)
	}
	for _, row := range report.Rows {
		reported[row.Group.Tenant] = row.charge
	}
	return consumed, reported
}

func TestBillsMatchTheLedgerWithFewBodies(t *testing.T) {
	p := newPlatform(t, 1, 32<<20)
	for range 300 {
		p.send([]string{"large", "large", "large", "large", "large", "medium", "medium", "small"}[p.random.IntN(8)])
	}
	consumed, reported := p.bills()
	if !maps.Equal(consumed, p.ledger) || !maps.Equal(reported, p.ledger) {
		t.Errorf("got %v from usage events and %v from the table, want %v", consumed, reported, p.ledger)
	}

	counts := map[string]int{}
	for _, e := range p.sink.Events() {
		counts[e.Kind()+" "+e.Attribute(cloudevent.Omitted)]++
	}
	kept, omitted := counts["response "], counts["response sampling"]
	if kept == 0 || kept > omitted/10 || counts["failure sampling"] > 0 || counts["request "] != kept+counts["failure "] {
		t.Errorf("got the events %v, want bodies for about 5 %% of the responses, and for all failures", counts)
	}
}

func TestNoTenantPaysForAnotherAfterAnOutage(t *testing.T) {
	p := newPlatform(t, 2, 1<<20, agenttest.StartUnavailable)
	for range 400 {
		p.send([]string{"gone", "gone", "staying"}[p.random.IntN(3)])
	}
	p.sink.Recover()
	p.gateway.WaitIdle()
	if shed := p.model.WaitIdle().Events.Lost["shed"]; shed == 0 {
		t.Fatal("the outage has shed nothing")
	}
	for i := range 60 {
		p.send([]string{"new", "staying"}[i/30])
	}

	consumed, reported := p.bills()
	for tenant, sent := range p.ledger {
		if got := consumed[tenant]; got.Requests > sent.Requests || got.InputTokens > sent.InputTokens {
			t.Errorf("%s: usage events bill %+v for %+v", tenant, got, sent)
		}
		if got := reported[tenant].Requests; got == 0 || got > sent.Requests {
			t.Errorf("%s: the table bills %d requests for %d", tenant, got, sent.Requests)
		}
	}
	if want := p.ledger["new"]; consumed["new"] != want || reported["new"] != want {
		t.Errorf("got %+v and %+v for the tenant after the outage, want %+v", consumed["new"], reported["new"], want)
	}
}
