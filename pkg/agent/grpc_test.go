/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"context"
	"errors"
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
	"google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// grpcModel is a model that speaks gRPC in all four ways.
type grpcModel struct {
	grpc_testing.UnimplementedTestServiceServer
	canceled chan struct{}
}

func (m *grpcModel) UnaryCall(ctx context.Context, in *grpc_testing.SimpleRequest) (*grpc_testing.SimpleResponse, error) {
	if code := in.GetResponseStatus().GetCode(); code != 0 {
		return nil, status.Error(codes.Code(code), "the model says no")
	}
	if in.GetResponseSize() < 0 {
		<-ctx.Done()
		close(m.canceled)
		return nil, ctx.Err()
	}
	_ = grpc.SetTrailer(ctx, metadata.Pairs("x-trailer", "from the model"))
	return &grpc_testing.SimpleResponse{Payload: in.GetPayload()}, nil
}

func (m *grpcModel) StreamingOutputCall(in *grpc_testing.StreamingOutputCallRequest, out grpc.ServerStreamingServer[grpc_testing.StreamingOutputCallResponse]) error {
	for range in.GetResponseParameters() {
		if err := out.Send(&grpc_testing.StreamingOutputCallResponse{Payload: in.GetPayload()}); err != nil {
			return err
		}
	}
	return status.Error(codes.Code(in.GetResponseStatus().GetCode()), "the model says no")
}

func (m *grpcModel) FullDuplexCall(both grpc.BidiStreamingServer[grpc_testing.StreamingOutputCallRequest, grpc_testing.StreamingOutputCallResponse]) error {
	for {
		in, err := both.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = both.Send(&grpc_testing.StreamingOutputCallResponse{Payload: in.GetPayload()})
		}
		if err != nil {
			return err
		}
	}
}

func newGRPCRig(t *testing.T, ofModel, ofClient credentials.TransportCredentials, arguments ...string) (*agenttest.Harness, *grpcModel, grpc_testing.TestServiceClient) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	model, server := &grpcModel{canceled: make(chan struct{})}, grpc.NewServer(grpc.Creds(ofModel))
	grpc_testing.RegisterTestServiceServer(server, model)
	scheme := "https"
	if ofModel.Info().SecurityProtocol == "insecure" {
		scheme = "http"
	}
	ended := make(chan struct{})
	r := newRig(t, agenttest.WithArgs(append(arguments, "--target="+scheme+"://"+listener.Addr().String())...))
	go func() {
		defer close(ended)
		_ = server.Serve(listener)
	}()
	connection, err := grpc.NewClient("passthrough:///"+r.Address(), grpc.WithTransportCredentials(ofClient))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		connection.Close()
		server.Stop()
		<-ended
	})
	return r, model, grpc_testing.NewTestServiceClient(connection)
}

// framed is messages as they are on the wire.
func framed(t *testing.T, messages ...proto.Message) (body string) {
	t.Helper()
	for _, message := range messages {
		data := marshal(t, message)
		body += "\x00\x00\x00\x00" + string(rune(len(data))) + data
	}
	return body
}

func marshal(t *testing.T, message proto.Message) string {
	t.Helper()
	data, err := proto.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestGRPC(t *testing.T) {
	hello := &grpc_testing.Payload{Body: []byte("hello")}
	in, out := &grpc_testing.SimpleRequest{Payload: hello}, &grpc_testing.SimpleResponse{Payload: hello}
	refused := &grpc_testing.SimpleRequest{ResponseStatus: &grpc_testing.EchoStatus{Code: int32(codes.NotFound)}}
	thrice := &grpc_testing.StreamingOutputCallRequest{Payload: hello, ResponseParameters: []*grpc_testing.ResponseParameters{{}, {}, {}}}
	broken := proto.CloneOf(thrice)
	broken.ResponseStatus = &grpc_testing.EchoStatus{Code: int32(codes.Aborted)}
	part := &grpc_testing.StreamingOutputCallResponse{Payload: hello}
	asked := &grpc_testing.StreamingOutputCallRequest{Payload: hello}
	unary := func(in *grpc_testing.SimpleRequest, options ...grpc.CallOption) func(context.Context, grpc_testing.TestServiceClient) error {
		return func(ctx context.Context, client grpc_testing.TestServiceClient) error {
			var trailer metadata.MD
			_, err := client.UnaryCall(ctx, in, append(options, grpc.Trailer(&trailer))...)
			if err == nil && !slices.Equal(trailer.Get("x-trailer"), []string{"from the model"}) {
				return errors.New("the trailer is lost")
			}
			return err
		}
	}
	streams := func(in *grpc_testing.StreamingOutputCallRequest) func(context.Context, grpc_testing.TestServiceClient) error {
		return func(ctx context.Context, client grpc_testing.TestServiceClient) error {
			stream, err := client.StreamingOutputCall(ctx, in)
			for err == nil {
				_, err = stream.Recv()
			}
			return err
		}
	}
	const success = "response statuscode=200 grpcstatus=0 "
	r, _, client := newGRPCRig(t, insecure.NewCredentials(), insecure.NewCredentials())
	for _, test := range []struct {
		name string
		call func(context.Context, grpc_testing.TestServiceClient) error
		code codes.Code
		want []string
	}{
		{"unary", unary(in), codes.OK, []string{"request application/protobuf " + marshal(t, in), success + "application/protobuf " + marshal(t, out)}},
		{"unary in gzip", unary(in, grpc.UseCompressor(gzip.Name)), codes.OK, []string{"request application/protobuf " + marshal(t, in), success + "application/protobuf " + marshal(t, out)}},
		{"an error", unary(refused), codes.NotFound, []string{"request application/protobuf " + marshal(t, refused), "failure statuscode=200 grpcstatus=5"}},
		{"a stream", streams(thrice), codes.OK, []string{"request application/protobuf " + marshal(t, thrice), success + "application/grpc " + framed(t, part, part, part)}},
		{"a stream with an error", streams(broken), codes.Aborted, []string{"request application/protobuf " + marshal(t, broken), "failure statuscode=200 grpcstatus=10 application/grpc " + framed(t, part, part, part)}},
		{"both ways in step", func(ctx context.Context, client grpc_testing.TestServiceClient) error {
			stream, err := client.FullDuplexCall(ctx)
			for range 2 {
				if err == nil {
					err = stream.Send(asked)
				}
				if err == nil {
					_, err = stream.Recv()
				}
			}
			if err == nil {
				err = stream.CloseSend()
			}
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}, codes.OK, []string{"request application/grpc " + framed(t, asked, asked), success + "application/grpc " + framed(t, part, part)}},
	} {
		t.Run(test.name, func(t *testing.T) {
			before := len(r.Sink.Events())
			err := test.call(t.Context(), client)
			if errors.Is(err, io.EOF) {
				err = nil
			}
			if status.Code(err) != test.code {
				t.Errorf("the client got %v", err)
			}
			events := r.Sink.WaitForEvents(before + 2)[before:]
			slices.SortFunc(events, func(a, b agenttest.Event) int {
				return strings.Compare(a.Attribute("agentsequence"), b.Attribute("agentsequence"))
			})
			if got := []string{describe(events[0]), describe(events[1])}; !slices.Equal(got, test.want) {
				t.Errorf("got\n%q, want\n%q", got, test.want)
			}
		})
	}
}

func TestAGRPCDeadlineReachesTheModel(t *testing.T) {
	r, model, client := newGRPCRig(t, insecure.NewCredentials(), insecure.NewCredentials())
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	// Internal where the model's own deadline was the first: net/http resets a stream with no other code.
	if _, err := client.UnaryCall(ctx, &grpc_testing.SimpleRequest{ResponseSize: -1}); status.Code(err) != codes.DeadlineExceeded && status.Code(err) != codes.Internal {
		t.Errorf("the client got %v", err)
	}
	<-model.canceled
	r.Sink.WaitForKind("failure")
}

// TestAnEarlyGRPCResponseCompletesTheRequest: the model has read every message, although the client's end never
// came through.
func TestAnEarlyGRPCResponseCompletesTheRequest(t *testing.T) {
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadFull(r.Body, make([]byte, 6))
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		_, _ = io.WriteString(w, "\x00\x00\x00\x00\x01n")
		w.Header().Set("Grpc-Status", "0")
	})))
	reader, writer := io.Pipe()
	defer writer.Close()
	request, err := http.NewRequest(http.MethodPost, r.URL+"/", reader)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	go func() { _, _ = io.WriteString(writer, "\x00\x00\x00\x00\x01m") }()
	response, err := agenttest.HTTP2Client(t).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	if got := describe(r.Sink.WaitForKind("request")); got != "request application/protobuf m" {
		t.Errorf("the request's event is %q", got)
	}
}
