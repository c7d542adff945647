/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// maxSpeculativeBacklog is the backlog up to which a pause copies bodies although the arguments forbid them.
	maxSpeculativeBacklog = 0.25
	// requestCopyBytes is the memory of a copied request without its URL and headers, and headerCopyBytes that of one
	// header value without its text.
	requestCopyBytes = 1 << 10
	headerCopyBytes  = 64
)

// pause is the time in which a Recorder does not know its settings yet.
type pause struct {
	// config records whatever the settings may turn out to ask for.
	config *configSnapshot
	// expectsBan is true if the arguments forbid bodies.
	expectsBan bool
	// resumed is closed when the pause ends.
	resumed chan struct{}
}

// earlyExchange is an exchange that began during the pause. Only the goroutine of Recorder.Run changes it.
type earlyExchange struct {
	// request is a copy without the body. It is nil once the exchange has its settings.
	request  *http.Request
	recorded *configSnapshot

	config *configSnapshot
	info   *event.Exchange
	// filtered is the event.Filtered* reason if config excludes the whole exchange.
	filtered string
}

// Pause makes the Recorder copy exchanges, but build no event until Resume is called. The settings of that moment then
// apply to them. Only the limits of arguments hold meanwhile: sampling, and how much of a body is kept. Pause must be
// called before Run and the first request.
func (r *Recorder) Pause(arguments agentconfig.Settings) {
	settings := arguments
	settings.Off, settings.Mode, settings.Payload = false, agentconfig.ModeAll, agentconfig.PayloadAll
	settings.Paths = agentconfig.PathFilter{"*"}
	config := newConfigSnapshot(settings, event.NewBuilder(settings, event.Pod{}))
	config.isEarly = true
	r.pause.Store(&pause{
		config:     config,
		expectsBan: arguments.Payload != agentconfig.PayloadAll,
		resumed:    make(chan struct{}),
	})
}

// Resume ends a Pause. Without one, it does nothing.
func (r *Recorder) Resume() {
	if p := r.pause.Swap(nil); p != nil {
		close(p.resumed)
	}
}

// Held returns the number of events that wait for Resume. isPaused is false if none has to wait.
func (r *Recorder) Held() (count int, isPaused bool) {
	if r.pause.Load() == nil {
		return 0, false
	}
	return len(r.jobs), true
}

func (r *Recorder) waitForResume(ctx context.Context) {
	if p := r.pause.Load(); p != nil {
		select {
		case <-p.resumed:
		case <-ctx.Done():
		}
	}
}

// currentConfig returns the configuration for an exchange that begins now.
func (r *Recorder) currentConfig() *configSnapshot {
	p := r.pause.Load()
	switch {
	case p == nil:
		return r.config.Load()
	case p.expectsBan && r.sender.Backlog() > maxSpeculativeBacklog:
		// Bodies that are probably forbidden must not crowd out events.
		return p.config.withoutBodies()
	default:
		return p.config
	}
}

// newEarlyExchange copies what later settings may read of a request, and adds its memory to info. It returns nil unless
// config is that of a pause.
func newEarlyExchange(request *http.Request, config *configSnapshot, info *event.Exchange) *earlyExchange {
	if !config.isEarly {
		return nil
	}
	info.RetainedBytes = int64(requestCopyBytes + 2*len(request.RequestURI))
	for name, values := range request.Header {
		for _, value := range values {
			info.RetainedBytes += int64(headerCopyBytes + len(name) + len(value))
		}
	}
	return &earlyExchange{recorded: config, request: &http.Request{
		Method:        request.Method,
		URL:           new(*request.URL),
		RequestURI:    request.RequestURI,
		Host:          request.Host,
		Header:        request.Header.Clone(),
		ContentLength: request.ContentLength,
	}}
}

// settle gives the job of an early exchange the current settings. It returns the event.Filtered* reason if they exclude
// the event. Both events of an exchange get the same settings.
func (r *Recorder) settle(job *eventJob) (filtered string) {
	x := job.early
	if x.request != nil {
		x.configure(r.config.Load(), job)
	}
	wasSampled, isRequest := job.info.Sampled, job.response == nil
	job.info, job.builder = x.info, x.config.builder
	if limit := x.config.LargestBody(); limit < x.recorded.LargestBody() && job.body.CapturedBytes() > limit {
		job.body.Omitted = event.OmittedSize
	}

	switch {
	case x.filtered != "":
		return x.filtered
	case isRequest && x.config.Mode == agentconfig.ModeResponse, !isRequest && x.config.Mode == agentconfig.ModeRequest:
		return event.FilteredMode
	case isRequest && wasSampled && !x.info.Sampled:
		x.info.HasNoRequest = true // A failure is still logged.
		return event.FilteredSampling
	default:
		return ""
	}
}

// configure applies config to the exchange, given its first job.
func (x *earlyExchange) configure(config *configSnapshot, job *eventJob) {
	request := x.request
	x.request = nil
	x.config = config.forRequest(request)
	if x.recorded.Payload != agentconfig.PayloadAll {
		x.config = config.withoutBodies()
	}
	x.info = x.config.builder.Adopt(job.info, request)

	if percent := x.recorded.Sampling.Percent; percent == 0 || percent == 100 {
		var rate int
		x.info.Sampled, rate = sample(config.Sampling.Percent, config.builder.SamplingKey(request))
		if rate > 0 {
			x.info.SampledRate = rate * max(x.info.SampledRate, 1)
		}
	}

	decision := filterRequest(request, &config.Settings)
	switch {
	case decision == skipRequest, decision == logRequestIfNotEmpty && job.response == nil && job.body.Size == 0:
		x.filtered = event.FilteredPath
	case config.Off:
		x.filtered = event.FilteredOff
	}
}
