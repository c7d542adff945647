/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package sink builds and sends the table server's own CloudEvents, such as drift events. They identify a model by the
// same attributes as the sidecar's events.
package sink

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// namespacePlaceholder in the URL of a sink stands for the namespace of the model.
	namespacePlaceholder = "{namespace}"

	maxIdleConns = 64
	// idleTimeout is below common servers' idle timeouts, so a server does not close a connection during a send.
	idleTimeout = time.Second
)

// namespacePattern matches a valid Kubernetes namespace. It keeps a sender from injecting other text into the URL.
var namespacePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Sink receives the events of the table server.
type Sink interface {
	// Send returns nil once the event is accepted, and returns early when ctx is done. It must not modify the event. Its
	// error is logged, and so must not quote the event.
	Send(ctx context.Context, event *cloudevents.Event) error
}

// HTTP posts events to a URL. It chooses between CloudEvents' binary and structured mode as the sidecar does.
type HTTP struct {
	urlTemplate string
	client      *http.Client
}

// NewHTTP returns a sink for an http or https URL, in which {namespace} stands for the namespace of the model. The
// error does not quote the URL.
func NewHTTP(urlTemplate string) (*HTTP, error) {
	example := strings.ReplaceAll(urlTemplate, namespacePlaceholder, "default")
	parsed, err := url.Parse(example)
	isHTTP := err == nil && (parsed.Scheme == "http" || parsed.Scheme == "https")
	if !isHTTP || parsed.Hostname() == "" || parsed.User != nil || strings.ContainsAny(example, "{}") {
		return nil, errors.New("must be an http or https URL without credentials, " +
			"such as http://broker-ingress.knative-eventing.svc/{namespace}/default")
	}
	transport := &http.Transport{
		DialContext:         egress.Dial,
		MaxIdleConns:        maxIdleConns,
		MaxIdleConnsPerHost: maxIdleConns,
		IdleConnTimeout:     idleTimeout,
	}
	return &HTTP{
		urlTemplate: urlTemplate,
		client: &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// Send implements [Sink]. Any status but 2xx is an error.
func (s *HTTP) Send(ctx context.Context, event *cloudevents.Event) error {
	namespace, _ := event.Extensions()[namespaceAttribute].(string)
	if strings.Contains(s.urlTemplate, namespacePlaceholder) && !namespacePattern.MatchString(namespace) {
		return errors.New("the model has no valid namespace to put in the URL of the sink")
	}
	target := strings.ReplaceAll(s.urlTemplate, namespacePlaceholder, namespace)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return fmt.Errorf("create the request: %w", egress.WithoutURL(err))
	}

	if _, hasUnsafeValues := event.Extensions()[cloudevent.EncodedAttributes]; hasUnsafeValues {
		ctx = binding.WithForceStructured(ctx)
	}
	if err := cehttp.WriteRequest(ctx, binding.ToMessage(event), request); err != nil {
		return errors.New("the event cannot be encoded")
	}

	response, err := s.client.Do(request)
	if err != nil {
		return egress.WithoutURL(err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the sink responded with status %d", response.StatusCode)
	}
	return nil
}
