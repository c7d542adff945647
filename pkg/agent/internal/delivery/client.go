/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"sync"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/protocol"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// newClient returns the client for a destination. Each call to Send makes one attempt. It returns a *sendResult if
// the destination responded, also on success, or is unresolved. Any other error means that there was no response.
func newClient(destination agentconfig.Destination, config Config, tokenFile string) protocol.Sender {
	switch destination.URL {
	case agentconfig.Stdout:
		return senderFunc(writeToStdout)
	case agentconfig.Unresolved:
		return senderFunc(func(context.Context, *event.Event) protocol.Result {
			return &sendResult{status: statusNoResponse, reason: egress.ReasonNoAddress}
		})
	}

	sinkURL, err := agentconfig.ParseURL(destination.URL)
	if err != nil {
		// Every attempt fails as retryable, so events remain queued until the settings have a valid URL.
		return senderFunc(func(context.Context, *event.Event) protocol.Result {
			return fmt.Errorf("%w: parse its URL: %w", errNoConnection, err)
		})
	}
	return senderFunc(newHTTPClient(sinkURL, destination, config, tokenFile).post)
}

// senderFunc adapts a function that sends one event to protocol.Sender.
type senderFunc func(context.Context, *event.Event) protocol.Result

// Send implements protocol.Sender.
func (send senderFunc) Send(ctx context.Context, message binding.Message, transformers ...binding.Transformer) error {
	e, err := binding.ToEvent(ctx, message, transformers...)
	if err == nil {
		err = send(ctx, e)
	}
	return cmp.Or(message.Finish(err), err)
}

// stdoutMu ensures that only one line, which holds a copy of an event's data, is in memory while stdout blocks.
var stdoutMu sync.Mutex

// writeToStdout prints an event as one line of JSON.
func writeToStdout(ctx context.Context, e *event.Event) protocol.Result {
	stdoutMu.Lock()
	defer stdoutMu.Unlock()

	line, err := event.EncodeJSONLine(ctx, e)
	if err != nil {
		return err
	}
	if _, err := os.Stdout.Write(line); err != nil {
		return err
	}
	return &sendResult{status: http.StatusOK}
}
