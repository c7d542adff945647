/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	grpcCallers        = 8
	grpcCallsPerSecond = 1000
	tensorRoundTrip    = 20 * time.Millisecond
	// gRPC widens its windows during the first tensors.
	warmupTensors   = 4
	measuredTensors = 15
)

var (
	smallInferRequest = tensorMessage(7, 64)
	imageInferRequest = tensorMessage(7, 3*224*224)
	smallInferAnswer  = tensorMessage(6, 4)
)

// tensorMessage is like inferMessage, but always returns the same bytes, which the sink can then check.
func tensorMessage(contentsField protowire.Number, elements int) []byte {
	shape := protowire.AppendVarint(nil, uint64(elements))
	tensor := field(5, field(1, []byte("x")), field(2, []byte("FP32")), field(3, shape))
	return slices.Concat(field(1, []byte("m")), tensor,
		field(contentsField, bytes.Repeat([]byte("\xcd\xcc\x4c\x3e"), elements)))
}

// rawCodec passes encoded messages through.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = bytes.Clone(data)
	return nil
}

// grpcPod is a gRPC model behind a proxy, with its sink and its measurements.
type grpcPod struct {
	name  string
	proxy *process
	// near reaches the proxy over loopback. distant and direct reach the proxy and the model with tensorRoundTrip.
	near, distant, direct *grpc.ClientConn

	calls, failedCalls, wholeEvents atomic.Int64
	cpuBefore, cpuPerCall           time.Duration
	tensorTimes, directTimes        []time.Duration
}

// runGRPC is run for unary calls of ModelInfer between grpc-go's client and server.
func (s podScenario) runGRPC(ctx context.Context, bins binaries) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var pods []*grpcPod
	for _, name := range s.proxies {
		startProxy, err := (&pod{podScenario: s, proxyName: name}).proxyStarter(bins)
		if err != nil {
			return err
		}
		p := &grpcPod{name: name}
		err = p.start(ctx, startProxy)
		if p.proxy != nil {
			defer p.proxy.kill()
		}
		if err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
		p.callForOneSecond(ctx)
		p.cpuBefore = p.proxy.cpuTime()
		pods = append(pods, p)
	}

	for range s.seconds {
		for _, p := range pods {
			p.callForOneSecond(ctx)
		}
	}
	if err := sleep(ctx, drainQuietPeriod); err != nil {
		return err
	}
	for _, p := range pods {
		p.cpuPerCall = (p.proxy.cpuTime() - p.cpuBefore) / time.Duration(s.seconds*grpcCallsPerSecond)
		for range warmupTensors + measuredTensors {
			p.tensorTimes = append(p.tensorTimes, p.call(ctx, p.distant, imageInferRequest))
			p.directTimes = append(p.directTimes, p.call(ctx, p.direct, imageInferRequest))
		}
	}
	if err := sleep(ctx, drainQuietPeriod); err != nil {
		return err
	}

	fmt.Printf("\n%s:\n\n", s.title)
	table := newMarkdownTable("Proxy", "CPU per call", "Tensor", "Tensor without the proxy", "Whole events", "Peak memory",
		"Failed calls")
	for _, p := range pods {
		if p.failedCalls.Load() >= p.calls.Load() {
			printMarkdownRow(table, p.name, "", "", "", "", "", "all")
			continue
		}
		printMarkdownRow(table, p.name, fmt.Sprint(p.cpuPerCall.Microseconds(), " µs"),
			formatTensorTime(p.tensorTimes), formatTensorTime(p.directTimes),
			fmt.Sprint(p.wholeEvents.Load(), " of ", 2*p.calls.Load()), formatPeakMemory(p.proxy),
			fmt.Sprint(p.failedCalls.Load()))
	}
	return table.Flush()
}

func formatTensorTime(times []time.Duration) string {
	sorted := slices.Sorted(slices.Values(times[warmupTensors:]))
	return fmt.Sprintf("%.1f ms", sorted[len(sorted)/2].Seconds()*1000)
}

// start starts everything until ctx is done, except for the proxy, which the caller must kill.
func (p *grpcPod) start(ctx context.Context, startProxy agentStarter) error {
	listener, err := net.Listen("tcp", anyLoopbackPort)
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	model := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}), grpc.UnknownServiceHandler(answerInfer))
	go func() { _ = model.Serve(listener) }()
	context.AfterFunc(ctx, model.Stop)

	sink, err := startServer(anyLoopbackPort, http.HandlerFunc(p.countEvent))
	if err != nil {
		return fmt.Errorf("start sink: %w", err)
	}
	context.AfterFunc(ctx, func() { sink.Close() })

	if p.proxy, err = startProxy(parsePort(listener.Addr().String()), sink.address); err != nil {
		return err
	}
	var nearErr, distantErr, directErr error
	p.near, nearErr = newChannel(ctx, p.proxy.address)
	p.distant, distantErr = newChannel(ctx, p.proxy.address, grpc.WithContextDialer(dialDistant))
	p.direct, directErr = newChannel(ctx, listener.Addr().String(), grpc.WithContextDialer(dialDistant))
	return errors.Join(nearErr, distantErr, directErr)
}

func answerInfer(_ any, stream grpc.ServerStream) error {
	if err := stream.RecvMsg(new([]byte)); err != nil {
		return err
	}
	return stream.SendMsg(smallInferAnswer)
}

// countEvent counts an event that has a whole message, with or without gRPC's prefix.
func (p *grpcPod) countEvent(_ http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	isWhole := bytes.HasSuffix(data, smallInferRequest) || bytes.HasSuffix(data, imageInferRequest)
	if strings.HasSuffix(r.Header.Get("Ce-Type"), ".response") {
		isWhole = bytes.HasSuffix(data, smallInferAnswer)
	}
	if isWhole {
		p.wholeEvents.Add(1)
	}
}

func (p *grpcPod) callForOneSecond(ctx context.Context) {
	turns := make(chan struct{})
	var group sync.WaitGroup
	for range grpcCallers {
		group.Go(func() {
			for range turns {
				p.call(ctx, p.near, smallInferRequest)
			}
		})
	}
	start := time.Now()
	for i := range grpcCallsPerSecond {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / grpcCallsPerSecond)))
		turns <- struct{}{}
	}
	close(turns)
	group.Wait()
}

func (p *grpcPod) call(ctx context.Context, channel *grpc.ClientConn, request []byte) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if channel != p.direct {
		p.calls.Add(1)
	}

	var answer []byte
	start := time.Now()
	// The first calls wait for the proxy's port.
	isStarting := p.calls.Load() <= grpcCallers
	err := channel.Invoke(ctx, grpcService+"ModelInfer", request, &answer,
		grpc.ForceCodec(rawCodec{}), grpc.WaitForReady(isStarting))
	if err != nil || !bytes.Equal(answer, smallInferAnswer) {
		p.failedCalls.Add(1)
	}
	return time.Since(start)
}

func newChannel(ctx context.Context, address string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	channel, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, fmt.Errorf("create channel: %w", err)
	}
	context.AfterFunc(ctx, func() { channel.Close() })
	return channel, nil
}

// dialDistant returns a connection with tensorRoundTrip, and without a limit of the bandwidth.
func dialDistant(ctx context.Context, address string) (net.Conn, error) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	client, link := net.Pipe()
	go copyDelayed(server, link)
	go copyDelayed(link, server)
	return client, nil
}

func copyDelayed(to, from net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 4096)
	defer close(packets)
	go func() {
		defer to.Close()
		for p := range packets {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data)
		}
	}()

	buffer := make([]byte, 256<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(tensorRoundTrip / 2)}
	}
}
