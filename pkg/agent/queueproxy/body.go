/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"io"
	"net/http"
	"sync/atomic"
)

// keepBodyOpen hides the Close of an HTTP/1 request's body from a ReverseProxy. That Close waits for the client, and
// would hold back a response that the model server sends during the upload.
func keepBodyOpen(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && r.ContentLength != 0 {
			detached := *r
			detached.Body = &detachedBody{inbound: r.Body}
			r = &detached
		}
		proxy.ServeHTTP(w, r)
	})
}

type detachedBody struct {
	inbound  io.Reader
	isClosed atomic.Bool
}

func (b *detachedBody) Read(p []byte) (int, error) {
	// The transport can outlive the handler, after which the inbound body must not be read.
	if b.isClosed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.inbound.Read(p)
}

func (b *detachedBody) Close() error {
	b.isClosed.Store(true)
	return nil
}
