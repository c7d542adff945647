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
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sidenote-dev/sidenote/pkg/dev/samplemodel"
)

// model refuses predictions until load is called.
type model struct {
	loaded atomic.Bool
	rest   http.Handler
	grpc   *grpc.Server
	health *health.Server
}

func newModel() *model {
	m := &model{rest: samplemodel.New(), health: health.NewServer()}
	m.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	m.grpc = grpc.NewServer(grpc.UnknownServiceHandler(m.echo))
	healthpb.RegisterHealthServer(m.grpc, m.health)
	return m
}

func (m *model) load() {
	m.loaded.Store(true)
	m.health.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
}

func (m *model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
		m.grpc.ServeHTTP(w, r)
	case !m.loaded.Load() && r.URL.Path != "/v2/health/live":
		http.Error(w, "the model is loading", http.StatusServiceUnavailable)
	default:
		m.serveAsAsked(w, r)
	}
}

func (m *model) serveAsAsked(w http.ResponseWriter, r *http.Request) {
	if err := wait(r.Context(), r.Header.Get("X-Model-Delay")); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	asked := &askedWriter{ResponseWriter: w, limit: -1}
	if value := r.Header.Get("X-Model-Abort"); value != "" {
		asked.limit, _ = strconv.Atoi(value)
	}
	asked.status, _ = strconv.Atoi(r.Header.Get("X-Model-Status"))
	if r.Header.Get("X-Model-Echo") != "true" {
		m.rest.ServeHTTP(asked, r)
		return
	}
	for _, name := range []string{"Content-Type", "Content-Encoding"} {
		if value := r.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	_, _ = io.Copy(asked, r.Body)
}

// askedWriter replaces the status, unless it is 0, and breaks off after limit bytes, unless
// that is negative.
type askedWriter struct {
	http.ResponseWriter
	status, limit, written int
	begun                  bool
}

func (w *askedWriter) WriteHeader(status int) {
	if !w.begun {
		w.begun = true
		w.ResponseWriter.WriteHeader(cmp.Or(w.status, status))
	}
}

func (w *askedWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.limit >= 0 && w.written+len(p) >= w.limit {
		_, _ = w.ResponseWriter.Write(p[:w.limit-w.written])
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}
	w.written += len(p)
	return w.ResponseWriter.Write(p)
}

// echo gives each message of a call back.
func (m *model) echo(_ any, stream grpc.ServerStream) error {
	asked := func(name string) string {
		header, _ := metadata.FromIncomingContext(stream.Context())
		return strings.Join(header.Get(name), "")
	}
	if !m.loaded.Load() {
		return status.Error(codes.Unavailable, "the model is loading")
	}
	if err := wait(stream.Context(), asked("X-Model-Delay")); err != nil {
		return err
	}
	stream.SetTrailer(metadata.Pairs("X-Model-Trailer", asked("X-Model-Trailer")))
	if code, _ := strconv.Atoi(asked("X-Model-Status")); code != 0 {
		return status.Error(codes.Code(code), "this code was asked for")
	}
	for {
		// It keeps the fields that it doesn't know, which are all.
		message := new(emptypb.Empty)
		if err := stream.RecvMsg(message); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
}
