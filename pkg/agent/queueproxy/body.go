/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/upload"
)

// keepBodyOpen lets a ReverseProxy forward both an HTTP/1 upload and a response that the model server sends during it.
func keepBodyOpen(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && r.ContentLength != 0 {
			body, detached := upload.NewBody(r), *r
			detached.Body = body
			w, r = &upload.ResponseWriter{ResponseWriter: w, Body: body}, &detached
		}
		proxy.ServeHTTP(w, r)
	})
}
