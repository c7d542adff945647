/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/klauspost/compress/gzip"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	fixtureFiles = "../../../payload/testdata/*/*"
	chatPath     = "/v1/chat/completions"
	chatRequest  = `{"model":"m","user":"ada","messages":[{"role":"user","content":"Hi"}]}`
	grpcPath     = "/inference.GRPCInferenceService/Model"
	grpcType     = "application/grpc"
)

// message is a request or a response, as in a recorded case.
type message struct {
	Method, Path, Body string
	Status             int
	Headers            map[string]string
	BodyBase64         []byte `json:"body_base64"`
}

func (m message) body() string { return m.Body + string(m.BodyBase64) }

type fixture struct {
	Request, Response message
	name              string
}

// loadFixtures returns the recorded cases, and an exchange for each single body of the decoders' tests.
func loadFixtures(t *testing.T) (fixtures []fixture) {
	files, _ := filepath.Glob(fixtureFiles)
	for _, file := range files {
		if filepath.Ext(file) == ".json" {
			var recorded struct{ Exchanges []fixture }
			if content, err := os.ReadFile(file); err != nil || json.Unmarshal(content, &recorded) != nil {
				t.Fatalf("cannot read %s: %v", file, err)
			}
			recorded.Exchanges[0].name = file
			fixtures = append(fixtures, recorded.Exchanges[0])
			continue
		}
		requests := map[string]message{}
		datadriven.RunTestAny(t, file, func(_ testing.TB, d *datadriven.TestData) string {
			m := parseMessage(d)
			f := fixture{name: d.Pos, Request: m, Response: message{Body: "{}"}}
			if d.Cmd == "request" {
				requests[m.Path] = m
			} else if f.Request, f.Response = requests[m.Path], m; f.Request.Path == "" {
				f.Request = message{Path: m.Path, Body: chatRequest}
				if strings.HasPrefix(m.Path, grpcPath) {
					f.Request.Body = "\n\x06resnet"
				}
			}
			fixtures = append(fixtures, f)
			return d.Expected
		})
	}
	if len(fixtures) < 200 {
		t.Fatalf("got only %d fixtures", len(fixtures))
	}
	return fixtures
}

func parseMessage(d *datadriven.TestData) message {
	m := message{Path: "/", Body: d.Input, Headers: map[string]string{}}
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "path":
			m.Path = cmp.Or(arg.Vals[0], m.Path)
		case "type":
			m.Headers["Content-Type"] = arg.Vals[0]
		case "header":
			m.Headers[arg.Vals[0]] = "1"
		case "base64":
			data, _ := base64.StdEncoding.DecodeString(d.Input)
			m.Body = string(data)
		default:
			m.Path, m.Body = arg.Key, m.Body+"\n\n"
		}
	}
	return m
}

// grpcFixtures returns calls to the model resnet. A large request is not captured in full under a ban.
func grpcFixtures() (fixtures []fixture) {
	field := func(number protowire.Number, value string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
	}
	frame := func(flag byte, data string) string {
		return string(binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(data)))) + data
	}
	var tensor, compressed strings.Builder
	for i := range 10_000 {
		tensor.WriteString(strconv.Itoa(i))
	}
	small := field(1, "resnet")
	large := small + field(7, tensor.String())
	writer := gzip.NewWriter(&compressed)
	_, _ = io.WriteString(writer, large)
	_ = writer.Close()

	headers := map[string]string{"Content-Type": grpcType, "Te": "trailers", "Grpc-Encoding": "gzip"}
	for method, response := range map[string]string{"Infer": small, "StreamInfer": field(2, small)} {
		for size, request := range map[string]string{
			"small": frame(0, small), "large": frame(0, large), "compressed": frame(1, compressed.String()),
		} {
			fixtures = append(fixtures, fixture{
				name:     "gRPC " + method + " " + size,
				Request:  message{Path: grpcPath + method, Headers: headers, Body: request},
				Response: message{Headers: headers, Body: frame(0, response)},
			})
		}
	}
	return fixtures
}

// play is a fixture with the way in which it ends.
type play struct {
	fixture
	ending string
}

func (p play) isGRPC() bool { return strings.HasPrefix(p.name, "gRPC") }

func (p play) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header()["Content-Type"] = nil
	for name, value := range p.Response.Headers {
		w.Header().Set(name, value)
	}
	body := p.Response.body()
	switch status, err := strconv.Atoi(p.ending); {
	case err == nil && p.isGRPC():
		w.Header().Set("Grpc-Status", "8")
	case err == nil:
		http.Error(w, `{"error":{"message":"No"}}`, status)
	case p.ending == "whole":
		w.WriteHeader(cmp.Or(p.Response.Status, http.StatusOK))
		_, _ = io.WriteString(w, body)
		if p.isGRPC() {
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		}
	default:
		_, _ = io.WriteString(w, body[:len(body)*2/3])
		_ = http.NewResponseController(w).Flush()
		if p.ending == "cancelled" {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}
}

func (p play) send(t *testing.T, client *http.Client, url, id string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	method := cmp.Or(p.Request.Method, http.MethodPost)
	request, err := http.NewRequestWithContext(ctx, method, url+p.Request.Path, strings.NewReader(p.Request.body()))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range p.Request.Headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("X-Request-Id", id)
	response, err := client.Transport.RoundTrip(request) // It follows no redirect.
	if err != nil {
		return // The model broke off.
	}
	defer response.Body.Close()
	if p.ending == "cancelled" {
		_, _ = io.CopyN(io.Discard, response.Body, int64(len(p.Response.body())*2/3))
	} else {
		_, _ = io.Copy(io.Discard, response.Body)
	}
}

// playAll sends the plays through a sidecar into a table. It returns the usage events and the rows by the play's index.
func playAll(t *testing.T, plays []play, settings string) (map[int]cloudevent.Usage, map[int]*table.Exchange) {
	index := func(id string) int {
		i, _ := strconv.Atoi(id)
		return i
	}
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
		config, configErrs := agentconfig.Parse(args)
		return agent.New(config, configErrs, agent.Environment{Logger: zap.NewNop(), Listener: proxy, AdminListener: admin})
	})
	model := func(w http.ResponseWriter, r *http.Request) {
		plays[index(r.Header.Get("X-Request-Id"))].ServeHTTP(w, r)
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)),
		agenttest.WithSettings("usageEvents: true", settings))
	clients := map[bool]*http.Client{false: agenttest.HTTP1Client(t), true: agenttest.HTTP2Client(t)}
	for i, p := range plays {
		p.send(t, clients[p.isGRPC()], "http://"+h.Address(), strconv.Itoa(i))
	}
	h.WaitIdle()

	tt, bills, rows := clitest.NewTable(t), map[int]cloudevent.Usage{}, map[int]*table.Exchange{}
	for _, e := range h.Sink.Events() {
		err := tt.Handler.Ingest(t.Context(), &e.Event)
		if e.Kind() == cloudevent.KindUsage && err == nil {
			var bill cloudevent.Usage
			err = json.Unmarshal(e.Data(), &bill)
			bills[index(e.Attribute("requestid"))] = bill
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for x, err := range tt.Select(t.Context(), table.Query{Projection: table.ShortColumns}) {
		if err != nil {
			t.Fatal(err)
		}
		rows[index(x.RequestID)] = new(*x)
	}
	return bills, rows
}

// The promise: a usage event and its row agree on the counts, the model, whether the call is auxiliary, and whether the
// counts are final.
func TestUsageEventAgreesWithItsRow(t *testing.T) {
	t.Parallel()
	var plays []play
	for _, f := range append(loadFixtures(t), grpcFixtures()...) {
		for _, ending := range []string{"whole", "cancelled", "broken", "307", "429", "504"} {
			plays = append(plays, play{f, ending})
		}
	}
	for _, settings := range []string{"mode: all", "payload: None", "sampling: {percent: 0.000001, of: Bodies}"} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			bills, rows := playAll(t, plays, settings)
			if len(bills) != len(rows) || len(rows) < len(plays)*9/10 {
				t.Fatalf("got %d usage events and %d rows for %d exchanges", len(bills), len(rows), len(plays))
			}
			kinds := map[string]bool{}
			for i, bill := range bills {
				x, p := rows[i], plays[i]
				count := func(column *int64) int64 { return *cmp.Or(column, new(int64)) }
				lacksTokens := bill.Tokens == cloudevent.TokensPartial || bill.Tokens == cloudevent.TokensUnknown
				rowLacksTokens := table.IsMissingTokens(x.InferenceStatus, x.HasTokenCounts())
				// If neither the path nor an answer shows an LLM, only the request can, which this row lacks.
				isPathOpen := payload.ForPath(x.Path).IsTentative()
				if x.RequestOmitted != "" && isPathOpen && x.HasFailed() && x.ResponseModel == "" && !x.HasTokenCounts() {
					rowLacksTokens = lacksTokens
				}
				got := fmt.Sprintln(bill.Model, bill.Auxiliary, lacksTokens,
					bill.InputTokens, bill.CachedTokens, bill.CacheWriteTokens, bill.OutputTokens, bill.ReasoningTokens)
				want := fmt.Sprintln(cmp.Or(x.Model, x.Source), x.InferenceStatus == table.InferenceAuxiliary,
					rowLacksTokens, count(x.InputTokens), count(x.CachedTokens),
					count(x.CacheWriteTokens), count(x.OutputTokens), count(x.ReasoningTokens))
				if got != want || (p.isGRPC() && (bill.Model != "resnet" || bill.Tokens != "")) {
					t.Errorf("%s, %s: the event has %q, and the row %q", p.name, p.ending, got, want)
				}
				kinds[bill.Tokens], kinds[bill.Outcome], kinds[strconv.FormatBool(bill.Auxiliary)] = true, true, true
			}
			if len(kinds) != 9 {
				t.Errorf("got %v, want each value of tokens, outcome and auxiliary", kinds)
			}
		})
	}
}

func TestUsageEventSaysWhatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	const (
		text    = `data: {"choices":[{"delta":{"content":"Hi"}}]}` + "\n\n"
		running = `data: {"choices":[{"delta":{"content":"Hi"}}],"usage":{"prompt_tokens":7,"completion_tokens":1}}` + "\n\n"
		end     = `data: {"choices":[{"delta":{},"finish_reason":"stop"}]}` + "\n\n"
		failure = `data: {"error":{"type":"overloaded"}}` + "\n\n"
	)
	var plays []play
	for _, test := range []struct{ path, response, ending, want string }{
		{chatPath, running + end, "whole", "final false"},
		{chatPath, text + end, "whole", "unknown false"},
		{chatPath, running + running + end, "cancelled", "partial false"},
		{chatPath, running + running + end, "broken", "partial false"},
		{chatPath, text + text + end, "cancelled", "unknown false"},
		{chatPath, text + failure, "whole", "unknown false"},
		{chatPath, failure, "whole", "final false"},
		{chatPath, "", "429", "final false"},
		{chatPath, "", "504", "unknown false"},
		{chatPath, "", "307", "final true"},
		{"/gateway/v1/messages/count_tokens", `{"input_tokens":7}`, "whole", "final true"},
		{"/gateway/tokenize", running + end, "whole", "final false"},
		{"/v1/models/m:predict", `{"predictions":[1]}`, "whole", " false"},
	} {
		request := message{Path: test.path, Body: chatRequest}
		if strings.HasSuffix(test.path, ":predict") {
			request.Body = `{"instances":[[1]]}`
		}
		plays = append(plays, play{fixture{request, message{Body: test.response}, test.want}, test.ending})
	}
	for _, settings := range []string{"mode: all", "mode: response", "payload: None", "sampling: {percent: 0.000001}"} {
		bills, _ := playAll(t, plays, settings)
		for i, p := range plays {
			if got := fmt.Sprint(bills[i].Tokens, " ", bills[i].Auxiliary); got != p.name || len(bills) != len(plays) {
				t.Errorf("%s, exchange %d: got %q, want %q", settings, i, got, p.name)
			}
		}
	}
}

func TestRowHasTheUserOfAnOmittedBody(t *testing.T) {
	t.Parallel()
	const session = `{"jsonrpc":"2.0","id":1,"method":"message/send","params":{"message":{"contextId":"c-1"}}}`
	plays := []play{
		{fixture{Request: message{Path: chatPath, Body: chatRequest}}, "whole"},
		{fixture{Request: message{Path: chatPath, Body: chatRequest, Headers: map[string]string{"X-User": "bob"}}}, "whole"},
		{fixture{Request: message{Path: "/agent", Body: session}}, "whole"},
	}
	plays[0].Response.Body, plays[1].Response.Body, plays[2].Response.Body = `{"choices":[{}]}`, `{"choices":[{}]}`, "{}"
	bills, rows := playAll(t, plays, "sampling: {percent: 0.000001, of: Bodies}\nheaders: {userid: X-User, sessionid: X-Chat}")
	got := fmt.Sprintln(rows[0].RequestOmitted, rows[0].UserID, rows[0].Metadata, bills[0].Metadata, rows[1].UserID,
		rows[2].SessionID)
	if want := "sampling ada map[] map[] bob c-1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
