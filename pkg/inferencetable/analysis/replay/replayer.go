/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// DefaultTimeout is the default of Options.Timeout.
const DefaultTimeout = 5 * time.Minute

// Endpoint is a model server.
type Endpoint struct {
	// URL is the base URL, as from [egress.ParseBaseURL]. The recorded path is appended to it.
	URL *url.URL
	// Header is sent with each request. The table records no headers, so credentials must be set here.
	Header http.Header
	// Model replaces the name of the model in the path and the body of each request, unless it is empty.
	Model string
}

// Options configure a [Replayer]. Only Target.URL is required.
type Options struct {
	// Target is the model under test.
	Target Endpoint
	// Baseline is the recorded model. If it has a URL, it also gets each request for generated text, to measure how much
	// its own responses vary.
	Baseline Endpoint
	Comparer Comparer
	// Timeout bounds each request, including the retries that the server asks for.
	Timeout time.Duration
	// MaxRetryWait bounds the sum of the waits before the retries of one request. A negative value disables retries.
	MaxRetryWait time.Duration
	// OnRefusal is called for each response that asks for a retry, before the wait. It may be nil, and must be safe for
	// concurrent use.
	OnRefusal func(Refusal)
	// OnResult is like OnRefusal, for each result of a run as it arrives, even if an earlier request is unfinished.
	OnResult func(Result)

	// Concurrency is the maximum number of requests in flight during a run. The default is 1.
	Concurrency int
	// Rate limits a run to this many requests per second. Zero means no limit.
	Rate float64
	// KeepTiming sends each request of a run at its recorded offset from the first one. It overrides Rate.
	KeepTiming bool
	// KeepConcurrency lets the requests of a run overlap only as they did when they were recorded, which makes their
	// latency comparable. Unlike KeepTiming, it skips the pauses. Concurrency still limits it.
	KeepConcurrency bool
}

// Replayer sends recorded requests to a model and evaluates the responses. It is safe for concurrent use.
type Replayer struct {
	options Options
	target  *client
	// baseline calls the originally recorded model. It is nil without Options.Baseline.
	baseline *client
	// largeMu is held while large responses are compared, which takes a multiple of their size in memory.
	largeMu sync.Mutex
}

// New returns a Replayer. It does not connect yet.
func New(options Options) *Replayer {
	options.Timeout = cmp.Or(options.Timeout, DefaultTimeout)
	options.MaxRetryWait = cmp.Or(options.MaxRetryWait, DefaultMaxRetryWait)
	options.Concurrency = max(options.Concurrency, 1)

	r := &Replayer{options: options, target: newClient(options.Target, options)}
	if options.Baseline.URL != nil {
		r.baseline = newClient(options.Baseline, options)
	}
	return r
}

// Send replays one request, and compares the response with the recorded one. It does not modify the exchange. The
// caller must have checked [SkipReason].
func (r *Replayer) Send(ctx context.Context, recorded *table.Exchange) Result {
	result := Result{Recorded: recorded}
	r.target.send(ctx, &result)

	switch {
	case result.Failure != nil && recorded.LacksOutput():
		result.Replayed.Outcome = OutcomeFailedBefore
	case result.Failure != nil:
		result.Replayed.Outcome = OutcomeFailed
	case recorded.LacksOutput() || recorded.ResponseBytes == nil || recorded.ResponseOmitted != "":
		result.Replayed.Outcome = OutcomeNew
		if isRecovered(recorded, result.Replayed) {
			result.Replayed.ChangeKind = KindRecovered
		}
	default:
		r.evaluate(&result, r.resample(ctx, &result))
		storeRank(result.Replayed, result.Difference)
	}
	return result
}

// resample returns the baseline's response. It is nil if there is no baseline for the request, or if that has failed.
func (r *Replayer) resample(ctx context.Context, result *Result) *table.Exchange {
	if r.baseline == nil || !result.Recorded.Decoder().Operation().GeneratesText() {
		return nil
	}
	baseline := Result{Recorded: result.Recorded}
	r.baseline.send(ctx, &baseline)
	if baseline.Failure != nil {
		result.EvaluationError = fmt.Errorf("call the baseline: %w", baseline.Failure)
		return nil
	}
	return baseline.Replayed
}

// evaluate sets the difference and the outcome of a request that succeeded both times. resampled can be nil.
func (r *Replayer) evaluate(result *Result, resampled *table.Exchange) {
	result.Difference = r.compare(result.Recorded, result.Replayed)
	if resampled != nil {
		r.discountNoise(result, resampled)
	}

	isJobAccepted := result.Recorded.Status == http.StatusAccepted
	switch {
	case result.Difference.Share == 0 && (result.Difference.IsRedacted || isJobAccepted):
		result.Replayed.Outcome = OutcomeNew
	case result.Difference.Share == 0:
		result.Replayed.Outcome = OutcomeSame
	default:
		result.Replayed.Outcome = OutcomeChanged
	}
}

func (r *Replayer) compare(a, b *table.Exchange) Difference {
	const largeBytes = 1 << 20

	if len(a.ResponseBody().Data)+len(b.ResponseBody().Data) > largeBytes {
		r.largeMu.Lock()
		defer r.largeMu.Unlock()
	}
	return r.options.Comparer.Compare(a, b)
}

// discountNoise clears a difference that the original model's own randomness explains. The noise is the difference
// between that model's two responses, the recorded one and resampled. The target's response counts as unchanged if it
// differs from at least one of them by no more than the noise. [SignTest] requires that the same rule also decides
// whether resampled is an outlier.
func (r *Replayer) discountNoise(result *Result, resampled *table.Exchange) {
	noise := r.compare(result.Recorded, resampled)
	fromResampled := r.compare(resampled, result.Replayed)

	result.HasNoise = noise.Share > 0
	result.IsBaselineOutlier = fromResampled.exceeds(result.Difference) && noise.exceeds(result.Difference)
	if !result.Difference.exceeds(noise) || !fromResampled.exceeds(noise) {
		result.Difference = Difference{IsRedacted: result.Difference.IsRedacted, remainder: result.Difference.remainder}
	}
}
