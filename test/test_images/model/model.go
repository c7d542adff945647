/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
)

// Request headers that control the response. The package comment describes them.
const (
	delayHeader   = "X-Model-Delay"
	holdHeader    = "X-Model-Hold"
	statusHeader  = "X-Model-Status"
	abortHeader   = "X-Model-Abort"
	echoHeader    = "X-Model-Echo"
	trailerHeader = "X-Model-Trailer"
)

const (
	livenessPath   = "/v2/health/live"
	readinessPath  = "/v2/health/ready"
	unreadyPeriod  = 40 * time.Second
	loadingMessage = "the model is loading"
	// chatCompletion is the answer to every chat. The sample judge takes it for a verdict.
	chatCompletion = `{"object": "chat.completion", "choices": [{"index": 0, "finish_reason": "stop",
		"message": {"role": "assistant", "content": "NO. That is not helpful."}}]}`
)

// model serves REST and gRPC. It reports itself as unavailable until markLoaded is called.
type model struct {
	loaded       atomic.Bool
	unready      atomic.Bool
	dead         atomic.Bool
	restHandler  http.Handler
	grpcServer   *grpc.Server
	healthServer *health.Server

	// held counts the requests that wait until released is closed.
	held     atomic.Int64
	released chan struct{}
}

func newModel() *model {
	mux := samplemodel.New()
	mux.HandleFunc("POST /v1/chat/completions", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, chatCompletion)
	})
	m := &model{restHandler: mux, healthServer: health.NewServer(), released: make(chan struct{})}
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "model_up 1\n")
	})
	mux.HandleFunc("POST /fault/exit", func(http.ResponseWriter, *http.Request) { os.Exit(1) })
	mux.HandleFunc("POST /fault/dead", func(http.ResponseWriter, *http.Request) { m.dead.Store(true) })
	mux.HandleFunc("POST /fault/unready", func(http.ResponseWriter, *http.Request) {
		m.unready.Store(true)
		time.AfterFunc(unreadyPeriod, func() { m.unready.Store(false) })
	})
	mux.HandleFunc("GET /fault/held", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strconv.FormatInt(m.held.Load(), 10))
	})
	release := sync.OnceFunc(func() { close(m.released) })
	mux.HandleFunc("POST /fault/release", func(http.ResponseWriter, *http.Request) { release() })
	m.healthServer.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	m.grpcServer = grpc.NewServer(grpc.UnknownServiceHandler(m.echoGRPC))
	healthpb.RegisterHealthServer(m.grpcServer, m.healthServer)
	return m
}

func (m *model) markLoaded() {
	m.loaded.Store(true)
	m.healthServer.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
}

func (m *model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isGRPC := r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
	switch {
	case isGRPC:
		m.grpcServer.ServeHTTP(w, r)
	case !m.loaded.Load() && r.URL.Path != livenessPath:
		http.Error(w, loadingMessage, http.StatusServiceUnavailable)
	case m.unready.Load() && r.URL.Path == readinessPath, m.dead.Load() && r.URL.Path == livenessPath:
		http.Error(w, "the probe fails on request", http.StatusServiceUnavailable)
	default:
		m.serveREST(w, r)
	}
}

func (m *model) serveREST(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(holdHeader) == "true" {
		m.hold(r)
	}
	delay := cmp.Or(r.Header.Get(delayHeader), os.Getenv("MODEL_RESPONSE_DELAY"))
	if err := sleep(r.Context(), delay); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	writer := newFaultWriter(w, r.Header)
	if r.Header.Get(echoHeader) == "true" {
		echoREST(writer, r)
		return
	}
	m.restHandler.ServeHTTP(writer, r)
}

// hold reads the body of a request and then queues the request, as vLLM does, until it is released or canceled.
func (m *model) hold(r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	m.held.Add(1)
	defer m.held.Add(-1)
	select {
	case <-m.released:
	case <-r.Context().Done():
	}
}

func echoREST(w http.ResponseWriter, r *http.Request) {
	for _, name := range []string{"Content-Type", "Content-Encoding"} {
		if value := r.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}

	// Over HTTP/1.1, net/http closes the request body once the response has started.
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_, _ = w.Write(body)
}

// echoGRPC handles any gRPC method by sending each message back.
func (m *model) echoGRPC(_ any, stream grpc.ServerStream) error {
	if !m.loaded.Load() {
		return status.Error(codes.Unavailable, loadingMessage)
	}

	md, _ := metadata.FromIncomingContext(stream.Context())
	header := func(name string) string { return strings.Join(md.Get(name), "") }

	if err := sleep(stream.Context(), header(delayHeader)); err != nil {
		return err
	}
	stream.SetTrailer(metadata.Pairs(trailerHeader, header(trailerHeader)))
	if code, _ := strconv.Atoi(header(statusHeader)); code != 0 {
		return status.Error(codes.Code(code), "status requested by "+statusHeader)
	}

	for {
		// Protobuf preserves unknown fields, so Empty can round-trip any message.
		message := new(emptypb.Empty)
		err := stream.RecvMsg(message)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
}

// faultWriter is an http.ResponseWriter that implements statusHeader and abortHeader.
type faultWriter struct {
	http.ResponseWriter
	// statusOverride replaces the handler's status code, unless it is 0.
	statusOverride int
	// abortAfterBytes is the number of body bytes after which to abort. A negative value never aborts.
	abortAfterBytes int

	bytesWritten int
	wroteHeader  bool
}

func newFaultWriter(w http.ResponseWriter, requestHeader http.Header) *faultWriter {
	writer := &faultWriter{ResponseWriter: w, abortAfterBytes: -1}
	writer.statusOverride, _ = strconv.Atoi(requestHeader.Get(statusHeader))
	if value := requestHeader.Get(abortHeader); value != "" {
		writer.abortAfterBytes, _ = strconv.Atoi(value)
	}
	return writer
}

func (w *faultWriter) WriteHeader(statusCode int) {
	if !w.wroteHeader {
		w.wroteHeader = true
		w.ResponseWriter.WriteHeader(cmp.Or(w.statusOverride, statusCode))
	}
}

func (w *faultWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)

	if w.abortAfterBytes >= 0 && w.bytesWritten+len(p) >= w.abortAfterBytes {
		_, _ = w.ResponseWriter.Write(p[:w.abortAfterBytes-w.bytesWritten])
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}

	w.bytesWritten += len(p)
	return w.ResponseWriter.Write(p)
}
