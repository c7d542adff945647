/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	trailerName  = "x-trailer"
	trailerValue = "from the model"

	// hangUntilCanceled is a ResponseSize that makes grpcModel block until the call is canceled.
	hangUntilCanceled = -1
)

// grpcModel is a model server that echoes the payloads of unary, server-streaming and bidirectional calls.
type grpcModel struct {
	testpb.UnimplementedTestServiceServer
	// hanging is closed when a call with hangUntilCanceled arrives, and canceled when that call is canceled.
	hanging  chan struct{}
	canceled chan struct{}
}

func (m *grpcModel) UnaryCall(ctx context.Context, request *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	if code := request.GetResponseStatus().GetCode(); code != 0 {
		return nil, status.Error(codes.Code(code), "no model \"Ü\"\n100%")
	}
	if request.GetResponseSize() == hangUntilCanceled {
		close(m.hanging)
		<-ctx.Done()
		close(m.canceled)
		return nil, ctx.Err()
	}
	_ = grpc.SetTrailer(ctx, metadata.Pairs(trailerName, trailerValue))
	return &testpb.SimpleResponse{Payload: request.GetPayload()}, nil
}

func (m *grpcModel) StreamingOutputCall(
	request *testpb.StreamingOutputCallRequest,
	stream testpb.TestService_StreamingOutputCallServer,
) error {
	for range request.GetResponseParameters() {
		if err := stream.Send(&testpb.StreamingOutputCallResponse{Payload: request.GetPayload()}); err != nil {
			return err
		}
	}
	// status.Error returns nil for codes.OK.
	return status.Error(codes.Code(request.GetResponseStatus().GetCode()), "requested error")
}

func (m *grpcModel) FullDuplexCall(stream testpb.TestService_FullDuplexCallServer) error {
	for {
		request, err := stream.Recv()
		if err != nil {
			return ignoreEOF(err)
		}
		if err := stream.Send(&testpb.StreamingOutputCallResponse{Payload: request.GetPayload()}); err != nil {
			return err
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// grpcHarness is an agent between a gRPC client and a grpcModel.
type grpcHarness struct {
	*agenttest.Harness
	model  *grpcModel
	client testpb.TestServiceClient
}

func newGRPCHarness(
	t *testing.T,
	serverCreds, clientCreds credentials.TransportCredentials,
	agentArgs ...string,
) *grpcHarness {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	model := &grpcModel{hanging: make(chan struct{}), canceled: make(chan struct{})}
	server := grpc.NewServer(grpc.Creds(serverCreds))
	testpb.RegisterTestServiceServer(server, model)

	scheme := "https"
	if serverCreds.Info().SecurityProtocol == "insecure" {
		scheme = "http"
	}
	agentArgs = append(agentArgs, "--target="+scheme+"://"+listener.Addr().String())
	h := newHarness(t, agenttest.WithArgs(agentArgs...))

	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener)
	}()
	conn, err := grpc.NewClient("passthrough:///"+h.Address(), grpc.WithTransportCredentials(clientCreds))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		server.Stop()
		<-done
	})
	return &grpcHarness{Harness: h, model: model, client: testpb.NewTestServiceClient(conn)}
}

// grpcCall makes one complete call and returns its final status as an error.
type grpcCall func(context.Context, testpb.TestServiceClient) error

func unaryCall(request *testpb.SimpleRequest, options ...grpc.CallOption) grpcCall {
	return func(ctx context.Context, client testpb.TestServiceClient) error {
		var trailer metadata.MD
		if _, err := client.UnaryCall(ctx, request, append(options, grpc.Trailer(&trailer))...); err != nil {
			return err
		}
		if got := trailer.Get(trailerName); !slices.Equal(got, []string{trailerValue}) {
			return fmt.Errorf("got trailer %q, want %q", got, trailerValue)
		}
		return nil
	}
}

func serverStreamingCall(request *testpb.StreamingOutputCallRequest) grpcCall {
	return func(ctx context.Context, client testpb.TestServiceClient) error {
		stream, err := client.StreamingOutputCall(ctx, request)
		for err == nil {
			_, err = stream.Recv()
		}
		return ignoreEOF(err)
	}
}

// pingPongCall sends each request on a bidirectional stream and waits for its response before it sends the next.
func pingPongCall(requests ...*testpb.StreamingOutputCallRequest) grpcCall {
	return func(ctx context.Context, client testpb.TestServiceClient) error {
		stream, err := client.FullDuplexCall(ctx)
		if err != nil {
			return err
		}
		for _, request := range requests {
			if err := stream.Send(request); err != nil {
				return err
			}
			if _, err := stream.Recv(); err != nil {
				return err
			}
		}
		if err := stream.CloseSend(); err != nil {
			return err
		}
		_, err = stream.Recv()
		return ignoreEOF(err)
	}
}

// grpcFrame prefixes an uncompressed message with the five-byte header of gRPC's wire format.
func grpcFrame(message string) string {
	const notCompressed = 0
	header := binary.BigEndian.AppendUint32([]byte{notCompressed}, uint32(len(message)))
	return string(header) + message
}

// wantGRPCData returns the expected content type and data of an event that contains the given messages, in the format
// of describeEvent. A single message is logged as plain protobuf, and several keep their gRPC framing.
func wantGRPCData(t *testing.T, messages ...proto.Message) string {
	t.Helper()
	if len(messages) == 1 {
		return "application/protobuf " + marshalProto(t, messages[0])
	}

	var frames string
	for _, message := range messages {
		frames += grpcFrame(marshalProto(t, message))
	}
	return "application/grpc " + frames
}

func marshalProto(t *testing.T, message proto.Message) string {
	t.Helper()
	data, err := proto.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestGRPCEvents(t *testing.T) {
	payload := &testpb.Payload{Body: []byte("hello")}
	unaryRequest := &testpb.SimpleRequest{Payload: payload}
	unaryResponse := &testpb.SimpleResponse{Payload: payload}
	failingUnaryRequest := &testpb.SimpleRequest{ResponseStatus: &testpb.EchoStatus{Code: int32(codes.NotFound)}}

	threeResponses := []*testpb.ResponseParameters{{}, {}, {}}
	streamRequest := &testpb.StreamingOutputCallRequest{Payload: payload, ResponseParameters: threeResponses}
	failingStreamRequest := proto.CloneOf(streamRequest)
	failingStreamRequest.ResponseStatus = &testpb.EchoStatus{Code: int32(codes.Aborted)}
	ping := &testpb.StreamingOutputCallRequest{Payload: payload}
	chunk := &testpb.StreamingOutputCallResponse{Payload: payload}

	const responseOK = "response statuscode=200 grpcstatus=0 "
	tests := []struct {
		name         string
		call         grpcCall
		wantCode     codes.Code
		wantRequest  string
		wantResponse string
	}{{
		name:         "unary",
		call:         unaryCall(unaryRequest),
		wantRequest:  "request " + wantGRPCData(t, unaryRequest),
		wantResponse: responseOK + wantGRPCData(t, unaryResponse),
	}, {
		name:         "unary with gzip",
		call:         unaryCall(unaryRequest, grpc.UseCompressor(gzip.Name)),
		wantRequest:  "request " + wantGRPCData(t, unaryRequest),
		wantResponse: responseOK + wantGRPCData(t, unaryResponse),
	}, {
		name:         "unary error",
		call:         unaryCall(failingUnaryRequest),
		wantCode:     codes.NotFound,
		wantRequest:  "request " + wantGRPCData(t, failingUnaryRequest),
		wantResponse: "failure statuscode=200 grpcstatus=5 text/plain; charset=utf-8 no model \"Ü\"\n100%",
	}, {
		name:         "server streaming",
		call:         serverStreamingCall(streamRequest),
		wantRequest:  "request " + wantGRPCData(t, streamRequest),
		wantResponse: responseOK + wantGRPCData(t, chunk, chunk, chunk),
	}, {
		name:        "server streaming error",
		call:        serverStreamingCall(failingStreamRequest),
		wantCode:    codes.Aborted,
		wantRequest: "request " + wantGRPCData(t, failingStreamRequest),
		wantResponse: "failure statuscode=200 grpcstatus=10 application/grpc-web " +
			strings.Repeat(grpcFrame(marshalProto(t, chunk)), 3) +
			"\x80\x00\x00\x00\x30grpc-status: 10\r\ngrpc-message: requested error\r\n",
	}, {
		name:         "bidirectional streaming",
		call:         pingPongCall(ping, ping),
		wantRequest:  "request unsplit=protocol " + wantGRPCData(t, ping, ping),
		wantResponse: responseOK + "unsplit=protocol " + wantGRPCData(t, chunk, chunk),
	}}

	h := newGRPCHarness(t, insecure.NewCredentials(), insecure.NewCredentials())
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			previousCount := len(h.Sink.Events())
			if err := test.call(t.Context(), h.client); status.Code(err) != test.wantCode {
				t.Errorf("got error %v, want code %s", err, test.wantCode)
			}
			checkEvents(t, waitForNextExchange(h.Sink, previousCount), test.wantRequest, test.wantResponse)
		})
	}
}

func TestGRPCMessageObeysThePayloadSetting(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", "5")
		w.Header().Set("Grpc-Message", "no such user")
	})
	h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings("payload: None"))
	h.Post("/shop.Shop/Ask", grpcFrame("m"))
	checkEvents(t, waitForNextExchange(h.Sink, 0),
		"request omitted=policy", "failure statuscode=200 grpcstatus=5 omitted=policy")
}

// expiringContext is a context whose deadline expires when expired is closed, however long that takes.
type expiringContext struct {
	context.Context
	expired <-chan struct{}
}

func (c expiringContext) Deadline() (time.Time, bool) { return time.Now().Add(time.Hour), true }

func (c expiringContext) Done() <-chan struct{} { return c.expired }

func (c expiringContext) Err() error {
	select {
	case <-c.expired:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func TestGRPCDeadlineCancelsModelCall(t *testing.T) {
	h := newGRPCHarness(t, insecure.NewCredentials(), insecure.NewCredentials())
	ctx := expiringContext{Context: context.Background(), expired: h.model.hanging}

	_, err := h.client.UnaryCall(ctx, &testpb.SimpleRequest{ResponseSize: hangUntilCanceled})

	if status.Code(err) != codes.DeadlineExceeded {
		t.Fatalf("got error %v, want DeadlineExceeded", err)
	}
	<-h.model.canceled
	checkEndedBy(t, h.Sink, true)
}

// The model server has read a whole message and responds before the client closes its side of the stream. The request
// counts as complete.
func TestGRPCEarlyResponseCompletesRequest(t *testing.T) {
	requestFrame := grpcFrame("m")
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadFull(r.Body, make([]byte, len(requestFrame)))
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		_, _ = io.WriteString(w, grpcFrame("n"))
		w.Header().Set("Grpc-Status", "0")
	})
	h := newHarness(t, agenttest.WithModel(model))

	bodyReader, bodyWriter := io.Pipe()
	defer bodyWriter.Close()
	go func() { _, _ = io.WriteString(bodyWriter, requestFrame) }()
	response, err := agenttest.HTTP2Client(t).Post(h.URL+"/", "application/grpc", bodyReader)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)

	if got, want := describeEvent(h.Sink.WaitForKind("request")), "request application/protobuf m"; got != want {
		t.Errorf("got event %q, want %q", got, want)
	}
}

// Neither the count nor the report depends on a captured body, on an event, or on the end of the call.
func TestOpenClientStreamIsReportedAsUnsplit(t *testing.T) {
	h := newGRPCHarness(t, insecure.NewCredentials(), insecure.NewCredentials(),
		`--settings={service: m, payload: None, sampling: {percent: 0.0001}}`)
	stream, err := h.client.FullDuplexCall(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []uint64{0, 1, 1} {
		if err := stream.Send(&testpb.StreamingOutputCallRequest{}); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
		if got := h.Status().Unsplit["protocol"]; got != want {
			t.Errorf("after message %d: got %d unsplit connections, want %d", i+1, got, want)
		}
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}

	h.Terminate()
	const want = `"unsplit":{"protocol":1},"unsplitSinceLastReport":true`
	if got := string(h.Sink.WaitForKind("report").Data()); !strings.Contains(got, want) {
		t.Errorf("got report %s, want it to contain %s", got, want)
	}
}
