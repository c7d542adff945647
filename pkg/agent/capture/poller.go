/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/paniclog"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// requestTimeout counts from the connection, so that it does not end a slow name lookup.
	requestTimeout = 5 * time.Second
	// After pollTimeout, a poll counts as failed, but its fetch goes on. Only a hung mount or a name lookup is that slow.
	pollTimeout = time.Minute

	// maxSettingsBytes is large enough for the CA bundles of the sink and the dead letter sink.
	maxSettingsBytes = 1 << 20
	// maxHeaderBytes limits the headers of a settings response, which carry an ETag and a signature.
	maxHeaderBytes = 16 << 10
)

// errRejected marks a settings response that arrived, but was too large or not validly signed.
var errRejected = errors.New("rejected the response from --settings-url")

var errTooLarge = fmt.Errorf("%w: the settings must not exceed %d bytes", errRejected, maxSettingsBytes)

// isAbsent reports whether the poll of a file URL has found no file. The file transport redirects for a directory,
// which is what the kubelet mounts for a missing subPath.
func isAbsent(err error) bool {
	return errors.Is(err, statusError(http.StatusNotFound)) || errors.Is(err, statusError(http.StatusMovedPermanently))
}

type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("unexpected status %d %s", int(e), http.StatusText(int(e)))
}

// settingsPoller fetches the dynamic settings from an http, https or file URL, using conditional requests. Except for
// a file, it returns only settings that the controller has signed for this very request. It is not safe for concurrent
// use.
type settingsPoller struct {
	client *http.Client
	panics *paniclog.Logger
	url    string
	// root is the public key with which the signed settings are verified.
	root string
	// etag is the ETag of the last accepted response.
	etag string
	// pending receives the result of the fetch in progress. It is nil if there is none.
	pending chan fetchResult
}

type fetchResult struct {
	settingsYAML []byte
	modified     bool
	err          error
}

func newSettingsPoller(url, root string, panics *paniclog.Logger) *settingsPoller {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := egress.Dial(ctx, network, address)
			if err == nil {
				_ = conn.SetDeadline(time.Now().Add(requestTimeout)) // If this fails, so does the request.
			}
			return conn, err
		},
		// An idle connection for every agent in the cluster would dominate the memory usage of the settings server.
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
	transport.RegisterProtocol("file", http.NewFileTransport(http.Dir("/")))

	return &settingsPoller{
		url:    url,
		root:   root,
		panics: panics,
		client: &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// poll returns the dynamic settings. modified is false if there is an error or the server responds with 304 Not
// Modified.
//
// The fetch runs in its own goroutine, because reading a file from a hung mount cannot be canceled. After a timeout,
// the next call waits for the same fetch instead of starting another one.
func (p *settingsPoller) poll(ctx context.Context) (settingsYAML []byte, modified bool, err error) {
	if p.pending == nil {
		p.pending = p.startFetch(ctx)
	}

	select {
	case result := <-p.pending:
		p.pending = nil
		return result.settingsYAML, result.modified, result.err
	case <-time.After(pollTimeout):
		return nil, false, context.DeadlineExceeded
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
}

// isFetching reports whether the next poll continues an earlier fetch.
func (p *settingsPoller) isFetching() bool { return p.pending != nil }

func (p *settingsPoller) startFetch(ctx context.Context) chan fetchResult {
	results := make(chan fetchResult, 1)
	go func() {
		defer func() {
			if recover() != nil {
				p.panics.Log("recovered from a panic while fetching the settings")
				results <- fetchResult{err: errors.New("recovered from a panic while fetching the settings")}
			}
		}()
		results <- p.fetch(ctx)
	}()
	return results
}

func (p *settingsPoller) fetch(ctx context.Context) fetchResult {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return fetchResult{err: errors.New("--settings-url is not a valid URL")} // err would quote the key.
	}
	poll := agentconfig.Poll{Service: strings.TrimPrefix(request.URL.Path, "/"), Nonce: rand.Text(), ETag: p.etag}
	request.Header.Set("If-None-Match", poll.ETag)
	request.Header.Set(agentconfig.NonceHeader, poll.Nonce)

	response, err := p.client.Do(request)
	if err != nil {
		return fetchResult{err: err}
	}
	defer response.Body.Close()

	if response.StatusCode == http.StatusNotModified && poll.ETag != "" {
		return fetchResult{modified: false}
	}
	if response.StatusCode == http.StatusUnauthorized {
		return fetchResult{err: fmt.Errorf("%w: the controller does not accept this sidecar's key: "+
			"if the Secret settings-root was replaced, restore it or create a new Revision", statusError(response.StatusCode))}
	}
	if response.StatusCode != http.StatusOK {
		return fetchResult{err: statusError(response.StatusCode)}
	}

	settingsYAML, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxSettingsBytes))
	if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
		return fetchResult{err: errTooLarge}
	}
	if err != nil {
		return fetchResult{err: fmt.Errorf("read response: %w", err)}
	}
	if request.URL.Scheme == "file" {
		return fetchResult{settingsYAML: settingsYAML, modified: true}
	}

	signed := agentconfig.SignedSettings{
		YAML:      settingsYAML,
		ETag:      response.Header.Get("ETag"),
		Signature: response.Header.Get(agentconfig.SignatureHeader),
	}
	if err := signed.Verify(p.root, poll); err != nil {
		return fetchResult{err: fmt.Errorf("%w: %w", errRejected, err)}
	}
	if signed.ETag == agentconfig.KeylessETag && request.URL.User != nil {
		return fetchResult{err: fmt.Errorf("%w: the controller got no key: let proxies pass Authorization", errRejected)}
	}
	p.etag = signed.ETag
	return fetchResult{settingsYAML: settingsYAML, modified: true}
}
