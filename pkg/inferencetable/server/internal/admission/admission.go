/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package admission runs HTTP requests within the memory budget.
package admission

import (
	"io"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// RetryAfter is the value of the header Retry-After for a request that was refused with table.ErrBusy.
const RetryAfter = "10"

// Admit waits until the memory budget allows a team's request to begin. The handler must use the returned writer and
// request, and must close the lease even after an error. The error is table.ErrBusy or the context's. A nil budget
// admits every request.
func Admit(
	budget *membudget.Budget, w http.ResponseWriter, r *http.Request, kind membudget.Kind, team string,
) (http.ResponseWriter, *http.Request, *membudget.Lease, error) {
	if budget == nil {
		return w, r, nil, nil
	}
	ctx, lease := budget.Open(r.Context(), kind, team)
	lease.Announce(r.ContentLength)
	connection := http.NewResponseController(w)
	r = r.WithContext(ctx)
	r.Body = watchedBody{ReadCloser: r.Body, lease: lease, connection: connection}
	w = watchedWriter{ResponseWriter: w, lease: lease, connection: connection}
	return w, r, lease, membudget.Reserve(ctx, 0)
}

type watchedWriter struct {
	http.ResponseWriter
	lease      *membudget.Lease
	connection *http.ResponseController
}

func (w watchedWriter) Write(data []byte) (int, error) {
	write := func() (int, error) { return w.ResponseWriter.Write(data) }
	return w.lease.AwaitWrite(len(data), w.connection.SetWriteDeadline, write)
}

// Unwrap is for [http.ResponseController].
func (w watchedWriter) Unwrap() http.ResponseWriter {
	return w.ResponseWriter
}

type watchedBody struct {
	io.ReadCloser
	lease      *membudget.Lease
	connection *http.ResponseController
}

func (b watchedBody) Read(data []byte) (int, error) {
	return b.lease.AwaitRead(b.connection.SetReadDeadline, func() (int, error) { return b.ReadCloser.Read(data) })
}
