/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
)

// newAttempt returns a copy of an HTTP/2 request that can take another connection until its first header is sent. A
// GOAWAY can arrive between the choice of a connection and that header. After an error, the caller must close r.Body.
func newAttempt(r *http.Request) (attempt *http.Request, isSent *atomic.Bool) {
	isSent = new(atomic.Bool)
	trace := &httptrace.ClientTrace{WroteHeaderField: func(string, []string) { isSent.Store(true) }}
	attempt = r.WithContext(httptrace.WithClientTrace(r.Context(), trace))
	if !hasBody(r) {
		return attempt, isSent
	}

	body := attemptBody{ReadCloser: r.Body, isSent: isSent}
	attempt.Body = body
	attempt.GetBody = func() (io.ReadCloser, error) {
		if isSent.Load() {
			return nil, errors.New("the model server has declined a request that was already sent")
		}
		return body, nil
	}
	return attempt, isSent
}

func hasBody(r *http.Request) bool {
	return r.Body != nil && r.Body != http.NoBody
}

// attemptBody is a request body that stays open if its request fails before it is sent.
type attemptBody struct {
	io.ReadCloser
	isSent *atomic.Bool
}

func (b attemptBody) Close() error {
	if !b.isSent.Load() {
		return nil
	}
	return b.ReadCloser.Close()
}
