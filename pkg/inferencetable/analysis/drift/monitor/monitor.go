/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package monitor checks the models of an inference table for drift in the background. It reports the results as
// metrics, and sends a CloudEvent for each feature that starts to drift:
//
//	monitor.go      checks each model, and runs the loops
//	metrics.go      one series per service, from the last round only
//	attributes.go   which attributes belong to the model
//	event.go        the event, as docs/table/api.md specifies it
//	delivery.go     repeats, retries and limits
package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink/outbox"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/paniclog"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// queryTimeout bounds the listing of the models, and separately the check of each model.
	queryTimeout = 5 * time.Minute
	// After each model, Run pauses for pauseFactor times the duration of that model's check, up to maxPause.
	pauseFactor = 3
	maxPause    = time.Minute

	// deliveryInterval is how often Run looks for events whose retry is due.
	deliveryInterval = time.Second
)

var errPanic = errors.New("the check panicked, which is a bug")

// Options configures a [Monitor]. Only Querier is required.
type Options struct {
	Querier table.Querier
	// Budget bounds the memory of the checks. The monitor gets a share of the budget as if it were a team.
	Budget *membudget.Budget
	// TeamBy is the metadata attribute whose values are teams, or empty if each namespace is a team.
	TeamBy string
	// Erasures returns a number that changes whenever an erasure ends. The monitor then drops its undelivered events.
	Erasures func() uint64
	// Interval is the time from the end of one round of checks to the next. If Interval is 0, Run checks nothing.
	Interval time.Duration
	// Lag is the delay until a row is visible to Querier. Rows younger than Lag are left to a later round.
	Lag time.Duration
	// Sink receives the events. If it is nil, there are only metrics.
	Sink sink.Sink

	Now        func() time.Time
	Logger     *zap.Logger
	Registerer prometheus.Registerer
}

// Monitor compares each model's current UTC day with the days before it. It keeps nothing on disk: after a restart, it
// sends the events of the day again, with the same IDs.
//
// Check may run concurrently with Deliver, but two calls of the same method must not overlap.
type Monitor struct {
	options  Options
	detector *drift.Detector
	metrics  *metrics
	panics   *paniclog.Logger
	// outbox has a lane for each namespace, because namespaces may use different Brokers.
	outbox *outbox.Queue[*cloudevents.Event]

	// mu guards the fields below.
	mu sync.Mutex
	// known holds the IDs of each namespace's events of the UTC day, both pending and delivered.
	known map[string]map[string]bool
	day   time.Time
	// erasures is the last seen result of Options.Erasures. When it changes, the events in the outbox are dropped.
	erasures uint64
}

// New returns a Monitor, and registers its metrics.
func New(options Options) *Monitor {
	if options.Erasures == nil {
		options.Erasures = func() uint64 { return 0 }
	}
	if options.Now == nil {
		options.Now = time.Now
	}
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	return &Monitor{
		options:  options,
		detector: &drift.Detector{Querier: options.Querier, TeamBy: options.TeamBy},
		metrics:  newMetrics(options.Registerer),
		panics:   paniclog.New(options.Logger),
		outbox:   outbox.New[*cloudevents.Event](outboxLimits, nil),
	}
}

// Run checks and delivers until ctx is done. The first round begins after startDelay.
func (m *Monitor) Run(ctx context.Context, startDelay time.Duration) {
	if m.options.Interval == 0 {
		<-ctx.Done()
		return
	}

	var delivery sync.WaitGroup
	if m.options.Sink != nil {
		delivery.Go(func() {
			for retry.Sleep(ctx, deliveryInterval) == nil {
				m.Deliver(ctx)
			}
		})
	}
	for delay := startDelay; retry.Sleep(ctx, delay) == nil; delay = m.options.Interval {
		m.checkAll(ctx, func(worked time.Duration) { _ = retry.Sleep(ctx, min(pauseFactor*worked, maxPause)) })
	}
	delivery.Wait()

	if m.outbox.Len() > 0 {
		m.options.Logger.Warn("stopping with undelivered drift events; the next start sends those that still apply",
			zap.Int("events", m.outbox.Len()))
	}
}

// Check runs one round: it checks each model with traffic today, replaces the metrics, and queues an event for each
// feature that drifts for the first time today. Failures are logged, and show in the metrics.
func (m *Monitor) Check(ctx context.Context) {
	m.checkAll(ctx, func(time.Duration) {})
}

func (m *Monitor) checkAll(ctx context.Context, pause func(worked time.Duration)) {
	startedAt := m.options.Now()
	today := drift.Today(startedAt.Add(-m.options.Lag).UTC())
	m.updateOutbox(func() { m.startDay(today.Since) })

	results := &round{startedAt: startedAt, services: make(map[serviceLabels]*serviceResults)}
	list := new(drift.ServiceList)
	err := m.guard(ctx, func(ctx context.Context) error {
		found, err := m.detector.Services(ctx, today.Restrict(table.Filter{}))
		if err == nil {
			list = found
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		m.options.Logger.Error("cannot list the models to check for drift; will retry", zap.Error(err))
	}
	results.isComplete = err == nil && !list.IsTruncated && len(list.Unreadable) == 0

	for _, service := range list.Services {
		checkedAt := m.options.Now()
		var result *drift.Result
		err := m.guard(ctx, func(ctx context.Context) (err error) {
			result, err = m.checkService(ctx, service, today)
			return err
		})
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			m.options.Logger.Error("cannot check a model for drift; will retry",
				zap.String("namespace", service.Namespace), zap.String("service", service.Name), zap.Error(err))
		}
		results.add(service, result, err)
		if result != nil && result.Rows > 0 {
			results.checks = append(results.checks, Check{service, today, len(result.Drifted())})
		}
		pause(m.options.Now().Sub(checkedAt))
	}
	if ctx.Err() == nil {
		m.metrics.lastRound.Store(results)
	}
}

// Check is the result of the check of one model. It contains no names or values of features.
type Check struct {
	Service drift.Service
	Period  drift.Period
	// Drifted counts the features and outputs that drift. A count of 0 does not imply that all were compared.
	Drifted int
}

// Checks returns a Check for each model, of any team, for which the last round found rows. The result is empty
// before the first round. The caller must not change it.
func (m *Monitor) Checks() []Check {
	return m.metrics.lastRound.Load().checks
}

// guard runs work with a timeout and a memory budget, and recovers from a panic, so that one model cannot stop the
// other checks or the table server.
func (m *Monitor) guard(ctx context.Context, work func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	ctx, lease := m.options.Budget.Open(ctx, membudget.Read, "(drift monitor)")
	defer lease.Close()
	defer func() {
		if recover() != nil {
			m.panics.Log("recovered from a panic")
			err = errPanic
		}
	}()
	return work(ctx)
}

// checkService checks one model, and queues events for its new drift. It returns both a result and an error if it finds
// drift, but cannot create the events.
func (m *Monitor) checkService(ctx context.Context, service drift.Service, today drift.Period) (*drift.Result, error) {
	erasures := m.options.Erasures()
	result, err := m.detector.Compare(ctx, drift.Query{Service: service, Current: today})
	if err != nil || m.options.Sink == nil {
		return result, err
	}

	var started []drift.Finding
	m.updateOutbox(func() {
		for _, finding := range result.Drifted() {
			if !m.known[service.Namespace][eventID(result, finding.Column)] {
				started = append(started, finding)
			}
		}
	})
	if len(started) == 0 {
		return result, nil
	}

	attributes, err := m.modelAttributes(ctx, service, today)
	if err != nil {
		return result, fmt.Errorf("read the attributes of the model: %w", err)
	}
	events := make([]*cloudevents.Event, len(started))
	for i, finding := range started {
		if events[i], err = newEvent(result, finding, attributes, m.options.Now()); err != nil {
			return result, err
		}
	}
	m.updateOutbox(func() {
		for _, event := range events {
			if erasures != m.erasures {
				m.metrics.droppedByErasure.Inc()
			} else if !m.add(service.Namespace, event) {
				m.metrics.droppedByLimit.Inc()
			}
		}
	})
	return result, nil
}
