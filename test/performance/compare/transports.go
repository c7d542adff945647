/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bufio"
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gobwas/ws"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	responsesPath   = "/v1/responses"
	otherSocketPath = "/other"
	grpcService     = "/inference.GRPCInferenceService/"

	extensionsHeader = "Sec-WebSocket-Extensions"
	grpcPrefixBytes  = 5
)

// exchangeFunc sends the nth request of a connection, and reads its whole response.
type exchangeFunc func(n int) error

// transport is a way to send exchanges whose request and response have about 1 KiB each.
type transport struct {
	name string
	// connect opens a connection. An agent watches the protocols that it knows even without a sink, because its
	// settings can change. So unless isLogged is true, the messages claim to be of a protocol that it does not know.
	connect func(ctx context.Context, agent *process, isLogged bool) (exchangeFunc, error)
}

var transports = []transport{
	{"Responses, HTTP requests", connectHTTP},
	{"Responses, WebSocket", webSocketConnector(false)},
	{"Responses, compressed WebSocket", webSocketConnector(true)},
	{"ModelInfer calls", connectUnary},
	{"ModelStreamInfer", connectStream},
}

// newStreamingModel returns the server of all transports.
func newStreamingModel() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+responsesPath, serveEvents)
	mux.HandleFunc("GET "+responsesPath, serveWebSocket)
	mux.HandleFunc("GET "+otherSocketPath, serveWebSocket)
	mux.HandleFunc("POST "+grpcService+"{method}", serveGRPC)
	return mux
}

// randomText returns words that compress about as well as prose.
func randomText(size int) string {
	text := make([]byte, size)
	for i := range text {
		const letters = "eeettaaooinnsshrdlu     "
		text[i] = letters[rand.IntN(len(letters))]
	}
	return string(text)
}

// responsesRequest returns a request whose first field is the one that depends on the transport.
func responsesRequest(firstField string) []byte {
	return fmt.Appendf(nil, `{%s,"model":"m","input":[{"role":"user","content":%q}]}`, firstField, randomText(940))
}

// eventsPerResponse is the number of events that responseEvents returns.
const eventsPerResponse = 5

func responseEvents() [eventsPerResponse][]byte {
	const delta = `{"type":"response.output_text.delta","output_index":0,"content_index":0,"delta":%q}`
	text := randomText(3 * 80)
	response := fmt.Sprintf(`"response":{"id":"resp_%x","object":"response","model":"m"`, rand.Uint64())
	return [...][]byte{
		fmt.Appendf(nil, `{"type":"response.created",%s}}`, response),
		fmt.Appendf(nil, delta, text[:80]),
		fmt.Appendf(nil, delta, text[80:160]),
		fmt.Appendf(nil, delta, text[160:]),
		fmt.Appendf(nil, `{"type":"response.completed",%s,"status":"completed","output":[{"type":"message",`+
			`"role":"assistant","content":[{"type":"output_text","text":%q}]}],`+
			`"usage":{"input_tokens":200,"output_tokens":50}}}`, response, text),
	}
}

// send returns the body of a response that has the wanted status.
func send(
	ctx context.Context, client *http.Client, method, url string, header http.Header, body io.Reader, wantStatus int,
) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	req.Header = header
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != wantStatus {
		resp.Body.Close()
		return nil, fmt.Errorf("%s %s: got status %d, want %d", method, url, resp.StatusCode, wantStatus)
	}
	return resp.Body, nil
}

// postEach sends each exchange as a request of its own.
func postEach(
	ctx context.Context, client *http.Client, url string, header http.Header, body func(int) []byte,
) exchangeFunc {
	return func(n int) error {
		response, err := send(ctx, client, http.MethodPost, url, header, bytes.NewReader(body(n)), http.StatusOK)
		if err != nil {
			return err
		}
		defer response.Close()
		_, err = io.Copy(io.Discard, response)
		return err
	}
}

func connectHTTP(ctx context.Context, agent *process, _ bool) (exchangeFunc, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	body := func(int) []byte { return responsesRequest(`"stream":true`) }
	return postEach(ctx, http.DefaultClient, agent.url(responsesPath), header, body), nil
}

func serveEvents(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range responseEvents() {
		fmt.Fprintf(w, "data: %s\n\n", event)
		_ = http.NewResponseController(w).Flush()
	}
}

// webSocket is one end of a connection. It sends each message as one frame, and does not look at those it receives.
type webSocket struct {
	reader   *bufio.Reader
	writer   io.Writer
	isClient bool
	// compressor is nil without permessage-deflate. It keeps its window between messages, as real peers do.
	compressor *flate.Writer
	compressed bytes.Buffer
}

func newWebSocket(conn io.ReadWriter, isClient, isCompressed bool) *webSocket {
	s := &webSocket{reader: bufio.NewReader(conn), writer: conn, isClient: isClient}
	if isCompressed {
		s.compressor, _ = flate.NewWriter(&s.compressed, flate.DefaultCompression)
	}
	return s
}

func (s *webSocket) write(message []byte) error {
	frame := ws.NewTextFrame(message)
	if s.compressor != nil {
		s.compressed.Reset()
		_, _ = s.compressor.Write(message)
		_ = s.compressor.Flush()
		// See RFC 7692, section 7.2.1.
		frame = ws.NewTextFrame(bytes.TrimSuffix(s.compressed.Bytes(), []byte{0, 0, 0xff, 0xff}))
		frame.Header.Rsv = ws.Rsv(true, false, false)
	}
	if s.isClient {
		frame = ws.MaskFrameInPlace(frame)
	}
	_, err := s.writer.Write(ws.MustCompileFrame(frame))
	return err
}

func (s *webSocket) discard(messages int) error {
	for range messages {
		header, err := ws.ReadHeader(s.reader)
		if err != nil {
			return err
		}
		if _, err := s.reader.Discard(int(header.Length)); err != nil {
			return err
		}
	}
	return nil
}

func webSocketConnector(isCompressed bool) func(context.Context, *process, bool) (exchangeFunc, error) {
	return func(ctx context.Context, agent *process, isLogged bool) (exchangeFunc, error) {
		header := http.Header{
			"Connection":            {"Upgrade"},
			"Upgrade":               {"websocket"},
			"Sec-Websocket-Version": {"13"},
			"Sec-Websocket-Key":     {"AAAAAAAAAAAAAAAAAAAAAA=="},
		}
		if isCompressed {
			header.Set(extensionsHeader, "permessage-deflate")
		}
		url, messageType := agent.url(responsesPath), `"type":"response.create"`
		if !isLogged {
			url, messageType = agent.url(otherSocketPath), `"type":"other.protocol"`
		}
		conn, err := send(ctx, http.DefaultClient, http.MethodGet, url, header, nil, http.StatusSwitchingProtocols)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })

		socket := newWebSocket(conn.(io.ReadWriter), true, isCompressed)
		return func(int) error {
			if err := socket.write(responsesRequest(messageType)); err != nil {
				return err
			}
			return socket.discard(eventsPerResponse)
		}, nil
	}
}

func serveWebSocket(w http.ResponseWriter, r *http.Request) {
	offer := r.Header.Values(extensionsHeader)
	conn, _, _, err := ws.HTTPUpgrader{Header: http.Header{extensionsHeader: offer}}.Upgrade(r, w)
	if err != nil {
		return
	}
	defer conn.Close()

	socket := newWebSocket(conn, false, len(offer) > 0)
	for socket.discard(1) == nil {
		for _, event := range responseEvents() {
			_ = socket.write(event)
		}
	}
}

// field encodes a protobuf field that has a string, bytes or a message. The numbers come from KServe's
// grpc_predict_v2.proto and Triton's grpc_service.proto.
func field(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

// inferMessage returns the fields that a ModelInferRequest shares with a ModelInferResponse, and the raw contents of
// its only tensor, whose field number differs.
func inferMessage(n int, contentsField protowire.Number) []byte {
	const elements = 240
	tensor := field(5, field(1, []byte("x")), field(2, []byte("FP32")), field(3, protowire.AppendVarint(nil, elements)))
	contents := field(contentsField, []byte(randomText(4*elements)))
	return slices.Concat(field(1, []byte("m")), field(3, []byte(strconv.Itoa(n))), tensor, contents)
}

func inferRequest(n int) []byte {
	return grpcFrame(inferMessage(n, 7))
}

func inferResponse(n int) []byte {
	const boolParamTrue = "\x08\x01"
	isFinal := field(4, field(1, []byte("triton_final_response")), field(2, []byte(boolParamTrue)))
	return append(inferMessage(n, 6), isFinal...)
}

func grpcFrame(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

func discardGRPCFrame(r io.Reader) error {
	var prefix [grpcPrefixBytes]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, r, int64(binary.BigEndian.Uint32(prefix[1:])))
	return err
}

var grpcHeader = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}

func newGRPCClient() *http.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: &http.Transport{Protocols: protocols}}
}

func connectUnary(ctx context.Context, agent *process, _ bool) (exchangeFunc, error) {
	return postEach(ctx, newGRPCClient(), agent.url(grpcService+"ModelInfer"), grpcHeader, inferRequest), nil
}

func connectStream(ctx context.Context, agent *process, isLogged bool) (exchangeFunc, error) {
	url := agent.url(grpcService + "ModelStreamInfer")
	if !isLogged {
		url = agent.url(grpcService + "OtherStream")
	}
	body, requests := io.Pipe()
	responses, err := send(ctx, newGRPCClient(), http.MethodPost, url, grpcHeader, body, http.StatusOK)
	if err != nil {
		return nil, err
	}
	return func(n int) error {
		if _, err := requests.Write(inferRequest(n)); err != nil {
			return err
		}
		return discardGRPCFrame(responses)
	}, nil
}

// serveGRPC answers the requests of a call in order, so it knows their IDs without decoding them.
func serveGRPC(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	isStream := strings.Contains(r.PathValue("method"), "Stream")
	if isStream {
		_ = http.NewResponseController(w).Flush()
	}
	for n := 0; discardGRPCFrame(r.Body) == nil; n++ {
		response := inferResponse(n)
		if isStream {
			response = field(2, response)
		}
		_, _ = w.Write(grpcFrame(response))
		_ = http.NewResponseController(w).Flush()
	}
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}
