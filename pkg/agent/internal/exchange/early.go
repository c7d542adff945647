/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"net/http"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// requestCopyBytes is the memory of a copied request without its URL and headers, and headerCopyBytes that of one
	// header value without its text.
	requestCopyBytes = 1 << 10
	headerCopyBytes  = 64
)

// earlyExchange is an exchange that began during the pause. Only the goroutine that builds its events changes it.
type earlyExchange struct {
	// request is a copy without the body. It is nil once the exchange has its settings.
	request  *http.Request
	recorded *configSnapshot

	config *configSnapshot
	info   *event.Exchange
	// filtered is the event.Filtered* reason if config excludes the whole exchange.
	filtered string

	// mu guards the fields below, which the exchange also uses if it loses its response.
	mu sync.Mutex
	// heldRequest is a request that was queued as a sampled one, and that the settings have then made a candidate.
	heldRequest *eventJob
	hasEnded    bool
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
func (w *worker) settle(job *eventJob) (filtered string) {
	x := job.early
	if x.request != nil {
		x.configure(w.configs.configured.Load(), job)
	}
	wasSampled, isRequest := job.info.Sampled, job.response == nil
	job.info, job.builder = x.info, x.config.builder
	if limit := x.config.LargestBody(); limit < x.recorded.LargestBody() && job.body.CapturedBytes() > limit {
		job.body.Omitted = event.OmittedSize
	}

	switch {
	case x.filtered != "":
		return x.filtered
	case x.config.excludesByMode(job):
		return event.FilteredMode
	case isRequest && wasSampled && !x.info.IsSelected() && !x.info.IsCandidate:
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

	switch percent := x.recorded.Sampling.Percent; {
	case x.info.IsShed:
	case percent == 0 || percent == 100:
		x.config.sample(x.info, request)
	case x.recorded.UsageEvents && config.Sampling.Of == agentconfig.SampleBodies:
		x.info.SamplesBodies, x.info.SampledRate = true, 0 // The pause has recorded the unsampled exchanges too.
	}
	x.info.IsCandidate = x.config.isCandidate(x.info)

	decision := filterRequest(request, &config.Settings)
	first := cmp.Or(job.heldRequest, job)
	switch {
	case decision == skipRequest, decision == logRequestIfNotEmpty && first.response == nil && first.body.Size == 0:
		x.filtered = event.FilteredPath
	case config.Off:
		x.filtered = event.FilteredOff
	}
	x.info.HasUsageEvent = x.info.HasUsageEvent && x.filtered == ""
}

// holdEarlyRequest makes the queued request of an early candidate wait for its response, and reports whether it has
// taken the job. The job must be settled.
func (w *worker) holdEarlyRequest(job *eventJob) bool {
	if job.response != nil || job.isHeld || job.skipReason != "" || !job.info.IsCandidate {
		return false
	}
	x := job.early
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.hasEnded {
		w.ledger.dropHeldRequest(job, event.LostMemory)
	} else {
		x.heldRequest = new(*job) // The batch still reads the outbox of the original.
		x.heldRequest.isHeld = true
	}
	return true
}

// end returns the request of holdEarlyRequest, or nil. No request is held afterwards. x may be nil.
func (x *earlyExchange) end() *eventJob {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	request := x.heldRequest
	x.heldRequest, x.hasEnded = nil, true
	return request
}

// takeEarlyRequest gives the job of a response the request that holdEarlyRequest has kept for it, if there is one.
func (j *eventJob) takeEarlyRequest() {
	if request := j.early.end(); request != nil {
		request.outbox, request.body.AwaitTurn = j.outbox, j.body.AwaitTurn
		j.heldRequest = request
	}
}
