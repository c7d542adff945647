/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func protobufField(number protowire.Number, value string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
}

// inferRequest returns a ModelInferRequest. The model's name says what streamInferModel does.
func inferRequest(model, id string) string {
	return protobufField(1, model) + protobufField(3, id)
}

// inferResponse returns the ModelStreamInferResponse of streamInferModel to a request, or "".
func inferResponse(request string) string {
	final := protobufField(4, protobufField(1, "triton_final_response")+protobufField(2, "\x08\x01"))
	switch {
	case strings.Contains(request, "ordinary"):
		return protobufField(2, request+final)
	case strings.Contains(request, "decoupled"):
		return protobufField(2, request)
	case strings.Contains(request, "failing"):
		return protobufField(1, "out of memory") + protobufField(2, request+final)
	default:
		return ""
	}
}

// rawMessage returns a message that is encoded as the given bytes.
func rawMessage(encoded string) *emptypb.Empty {
	message := &emptypb.Empty{}
	message.ProtoReflect().SetUnknown([]byte(encoded))
	return message
}

func receiveRaw(stream interface{ RecvMsg(any) error }) (string, error) {
	message := &emptypb.Empty{}
	err := stream.RecvMsg(message)
	return string(message.ProtoReflect().GetUnknown()), err
}

func streamInferModel(_ any, stream grpc.ServerStream) error {
	for {
		request, err := receiveRaw(stream)
		if err != nil {
			return ignoreEOF(err)
		}
		if strings.Contains(request, "crashing") {
			return status.Error(codes.Internal, "crashed")
		}
		if response := inferResponse(request); response != "" {
			_ = stream.SendMsg(rawMessage(response))
		}
	}
}

// inferStream is a call of ModelStreamInfer through an agent.
type inferStream struct {
	*agenttest.Harness
	grpc.ClientStream
	t          *testing.T
	compressor string
	header     metadata.MD
	cancel     context.CancelFunc
	stopModel  func()
}

func newInferStream(t *testing.T, compressor string, options ...agenttest.Option) *inferStream {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(streamInferModel), grpc.WaitForHandlers(true))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	h := newHarness(t, append(options, agenttest.WithArgs("--target=http://"+listener.Addr().String()))...)
	s := &inferStream{Harness: h, t: t, stopModel: server.Stop, compressor: compressor}
	s.call()
	return s
}

// call starts the call.
func (s *inferStream) call() {
	conn, err := grpc.NewClient("passthrough:///"+s.Address(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })

	var ctx context.Context
	ctx, s.cancel = context.WithCancel(metadata.NewOutgoingContext(s.t.Context(), s.header))
	s.ClientStream, err = conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		"/inference.GRPCInferenceService/ModelStreamInfer", grpc.UseCompressor(s.compressor))
	if err != nil {
		s.t.Fatal(err)
	}
}

// infer sends a request, and checks that the client gets its response, if it has one.
func (s *inferStream) infer(request string) {
	s.t.Helper()
	if err := s.SendMsg(rawMessage(request)); err != nil {
		s.t.Fatal(err)
	}
	if want := inferResponse(request); want != "" {
		if got, err := receiveRaw(s); got != want || err != nil {
			s.t.Fatalf("got the response %q and error %v, want %q", got, err, want)
		}
	}
}

func requestEvent(request string) string {
	return "request application/protobuf " + request
}

func responseEvent(request string) string {
	return "response statuscode=200 grpcstatus=0 application/protobuf " + inferResponse(request)
}

func TestStreamInferIsLoggedWhileItIsOpen(t *testing.T) {
	for _, compressor := range []string{"", gzip.Name} {
		t.Run("compressor="+compressor, func(t *testing.T) {
			s := newInferStream(t, compressor)
			first, second := inferRequest("ordinary", ""), inferRequest("failing", "")
			s.infer(first)
			s.infer(second)
			checkEvents(t, s.Sink.WaitForEvents(4),
				requestEvent(first), responseEvent(first), requestEvent(second),
				"failure statuscode=200 grpcstatus=2 application/protobuf "+inferResponse(second))

			s.cancel()
			if got := s.WaitIdle().Events.Numbered; got != 4 {
				t.Errorf("got %d events, want 4: the call has none of its own", got)
			}
		})
	}
}

func TestStreamInferEnds(t *testing.T) {
	answered, waiting := inferRequest("decoupled", "1"), inferRequest("silent", "2")
	tests := map[string]struct {
		end func(s *inferStream)
		// want has the starts of the descriptions of the two responses.
		want       [2]string
		isByClient bool
	}{
		"the client cancels": {
			end:        func(s *inferStream) { s.cancel() },
			isByClient: true,
			want:       [2]string{responseEvent(answered), "failure statuscode=200"},
		},
		"the client closes": {
			end: func(s *inferStream) {
				_ = s.CloseSend()
				if _, err := receiveRaw(s); !errors.Is(err, io.EOF) {
					s.t.Errorf("got %v, want EOF", err)
				}
			},
			want: [2]string{responseEvent(answered), "response statuscode=200 grpcstatus=0"},
		},
		"the model fails the call": {
			end:  func(s *inferStream) { s.infer(inferRequest("crashing", "3")) },
			want: [2]string{"failure statuscode=200 grpcstatus=13", "failure statuscode=200 grpcstatus=13 text/plain"},
		},
		"the model exits": {
			end:  func(s *inferStream) { s.stopModel() },
			want: [2]string{"failure statuscode=200 application/protobuf", "failure statuscode=200"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := newInferStream(t, "")
			s.infer(waiting)
			s.infer(answered)
			test.end(s)
			if strings.HasPrefix(test.want[1], "failure") {
				checkEndedBy(t, s.Sink, test.isByClient)
			}
			s.WaitIdle()

			var got []string
			for _, e := range s.Sink.WaitForEvents(4) {
				if e.Kind() != "request" {
					got = append(got, describeEvent(e))
				}
			}
			if len(got) < 2 || !strings.HasPrefix(got[0], test.want[0]) || !strings.HasPrefix(got[1], test.want[1]) {
				t.Errorf("got %q, want them to start with %q", got, test.want)
			}
		})
	}
}

func TestUnpairedResponsesAreMarked(t *testing.T) {
	s := newInferStream(t, "")
	request := inferRequest("decoupled", "")
	s.infer(request)
	s.infer(request)
	s.cancel()

	const unpaired = "response statuscode=200 grpcstatus=0 unsplit=pairing"
	response := unpaired + " application/protobuf " + inferResponse(request)
	events := s.Sink.WaitForEvents(5)
	checkEvents(t, events, requestEvent(request), requestEvent(request), response, unpaired, response)
	if got := events[4].Attribute("unpaired"); got != "true" {
		t.Errorf("got unpaired=%q on the responses without a request, want true", got)
	}
	if got := s.WaitIdle().Unsplit["pairing"]; got != 1 {
		t.Errorf("got %d unsplit connections, want 1", got)
	}
}

// Nothing marks the end of these answers, and together they would need several times the memory.
func TestStreamInferStaysWithinTheMemoryLimit(t *testing.T) {
	const exchanges = 1000
	s := newInferStream(t, "", agenttest.WithArgs("--buffer-bytes=1048576"))
	for i := range exchanges {
		s.infer(inferRequest("decoupled", fmt.Sprint(i)))
		// The test is not about a sink that falls behind.
		if i%20 == 19 {
			agenttest.Eventually(t, "the sink keeps up", func() bool {
				return s.countRequests() > i && s.Status().Events.Pending == 0
			})
		}
	}
	if got := len(s.Sink.Events()); got < 2*exchanges-200 {
		t.Errorf("got %d events while the call is open, want most of %d", got, 2*exchanges)
	}

	s.cancel()
	status := s.WaitIdle()
	if len(status.Omitted)+len(status.Unsplit) > 0 || status.Events.Sent != 2*exchanges {
		t.Errorf("got the status %+v, want %d whole events", status, 2*exchanges)
	}
}

func (s *inferStream) countRequests() (count int) {
	for _, e := range s.Sink.Events() {
		if e.Kind() == "request" {
			count++
		}
	}
	return count
}
