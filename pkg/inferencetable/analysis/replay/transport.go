/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// maxHeaderBytes bounds the headers of a response, together with the headers of the 1xx responses before it.
const maxHeaderBytes = 256 << 10

var errResponseTooLarge = errors.New("response too large")

type response struct {
	status int
	header http.Header
	body   []byte
	// firstChunk is when the first byte of the body arrived.
	firstChunk time.Time
}

// newTransport returns a transport for HTTP/1.1. It uses no proxy, which would bypass the egress guard.
func newTransport(timeout time.Duration) *http.Transport {
	return &http.Transport{
		DialContext:     egress.Dial,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
		// The handshake needs its own timeout, because net/http continues it after the request is canceled.
		TLSHandshakeTimeout: timeout,
		// Use a new connection per request. On a reused one, net/http may repeat a request that the server has processed,
		// and llama.cpp and uvicorn close connections without notice after a stream or an error.
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
}

// roundTrip sends a request once, and reads a response body of at most table.MaxEventBytes. It follows no redirects.
// If only the body fails, it returns the response with the error. The body's memory is reserved with reserve as it
// arrives, and an error from that ends the reading.
func roundTrip(transport *http.Transport, request *http.Request, reserve func(bytes int64) error) (*response, error) {
	received, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer received.Body.Close()

	result := &response{status: received.StatusCode, header: received.Header}
	if received.StatusCode == http.StatusSwitchingProtocols {
		// Do not read the body. It is the raw connection, which the deadline no longer covers.
		return result, nil
	}

	reader := &firstByteReader{reader: io.LimitReader(received.Body, table.MaxEventBytes+1)}
	if result.body, err = io.ReadAll(&reservingReader{reader: reader, reserve: reserve}); err != nil {
		return result, err
	}
	if len(result.body) > table.MaxEventBytes {
		return result, errResponseTooLarge
	}
	result.firstChunk = reader.firstByte
	return result, nil
}

// reservingReader calls reserve with the memory that [io.ReadAll] needs for the bytes so far.
type reservingReader struct {
	reader    io.Reader
	reserve   func(bytes int64) error
	readBytes int64
}

func (r *reservingReader) Read(buffer []byte) (int, error) {
	const bufferCopies = 3 // A growing buffer has spare capacity, and is copied.

	n, err := r.reader.Read(buffer)
	r.readBytes += int64(n)
	return n, cmp.Or(r.reserve(bufferCopies*r.readBytes), err)
}

// firstByteReader notes when the first byte was read.
type firstByteReader struct {
	reader    io.Reader
	firstByte time.Time
}

func (r *firstByteReader) Read(buffer []byte) (int, error) {
	if !r.firstByte.IsZero() {
		return r.reader.Read(buffer)
	}
	// Read a single byte, because a longer read of a chunked body can block until the chunk is complete.
	n, err := r.reader.Read(buffer[:min(len(buffer), 1)])
	if n > 0 {
		r.firstByte = time.Now()
	}
	return n, err
}
