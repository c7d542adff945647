/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"
	"io"
	"net/http"
	"time"
)

// lastSecond is how long a language model may go on with a response when its client has left with the answer. Many do
// so before the model has ended the response and said how many tokens it took.
const lastSecond = time.Second

// transport records what goes through next.
type transport struct {
	next     http.RoundTripper
	recorder *Recorder
}

// Transport returns a transport that sends requests through next, and records them and their responses as
// they flow. Nothing is changed, read ahead or held up. Only a client that leaves with the answer of a language model,
// but before the end, keeps its exchange for up to a second, and Close of the response's body waits for that.
func (r *Recorder) Transport(next http.RoundTripper) http.RoundTripper { return transport{next, r} }

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	x := t.recorder.begin(request)
	if x == nil {
		return t.next.RoundTrip(request)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(request.Context()))
	x.cancel = cancel
	t.recorder.remember(x)
	stay := context.AfterFunc(request.Context(), x.leave)
	end := func(trailer http.Header) {
		x.end(trailer)
		stay()
		cancel()
	}
	request = request.WithContext(ctx)
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = &requestBody{request.Body, x}
	}
	response, err := t.next.RoundTrip(request)
	if err != nil {
		end(nil)
		return nil, err
	}
	x.responds(response)
	if response.StatusCode == http.StatusSwitchingProtocols {
		end(nil) // What flows now is no exchange.
		return response, nil
	}
	response.Body = &responseBody{ReadCloser: response.Body, exchange: x, end: func() { end(response.Trailer) }}
	return response, nil
}

// requestBody shows a request's body to its exchange as it is read.
type requestBody struct {
	io.ReadCloser
	exchange *exchange
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.exchange.requestRead(p[:n], err)
	return n, err
}

// responseBody shows a response's body to its exchange as it is read, and ends the exchange.
type responseBody struct {
	io.ReadCloser
	exchange *exchange
	end      func()
	over     bool
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.exchange.responseRead(p[:n], err)
	b.over = b.over || err != nil
	return n, err
}

// Close reads on if the client can't be written to any more: see lastSecond.
func (b *responseBody) Close() error {
	if !b.over {
		b.exchange.leave()
		for rest := make([]byte, 4<<10); !b.over; {
			_, _ = b.Read(rest)
		}
	}
	defer b.end() // After Close the trailer is there.
	return b.ReadCloser.Close()
}
