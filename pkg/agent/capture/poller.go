/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/egress"
)

const (
	answerWithin = 5 * time.Second
	// fileWithin is longer, so that it ends no question that ends by itself.
	fileWithin = 2 * answerWithin
	// maxAnswerBytes leaves room for the certificate authorities of two sinks.
	maxAnswerBytes = 1 << 20
)

// question asks a URL for a document, again and again.
type question struct {
	client   http.Client
	url, tag string
	// open has the answer to the question that is under way, or is nil.
	open chan answer
}

type answer struct {
	document []byte
	err      error
}

func newQuestion(url string) *question {
	// An open connection of each agent would take more of the controller's memory than anything else.
	transport := &http.Transport{DialContext: egress.Dial, DisableKeepAlives: true, DisableCompression: true}
	transport.RegisterProtocol("file", http.NewFileTransport(http.Dir("/")))
	return &question{url: url, client: http.Client{
		Timeout:       answerWithin,
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// ask returns the document, or nil if the server says that it is the last one. Nothing ends the reading of a file while its
// mount hangs, so the next call waits for the same answer.
func (q *question) ask(ctx context.Context) ([]byte, error) {
	if q.open == nil {
		open := make(chan answer, 1)
		go func() {
			a := answer{err: errors.New("reading it panicked")}
			defer func() {
				_ = recover()
				open <- a
			}()
			a.document, a.err = q.get(ctx)
		}()
		q.open = open
	}
	select {
	case a := <-q.open:
		q.open = nil
		return a.document, a.err
	case <-time.After(fileWithin):
		return nil, context.DeadlineExceeded
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (q *question) get(ctx context.Context) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, q.url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("If-None-Match", q.tag)
	response, err := q.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusNotModified:
		return nil, nil
	case http.StatusOK:
	default:
		return nil, errors.New(response.Status)
	}
	document, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxAnswerBytes))
	if err != nil {
		return nil, err
	}
	q.tag = response.Header.Get("ETag")
	return document, nil
}
