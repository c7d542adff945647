/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// startDelay leaves the first minute to recovery, and spares the bucket if a server restarts in a loop.
	startDelay = time.Minute
	// retryDelay follows a verification that could not run.
	retryDelay = 10 * time.Minute

	// A verification works for workPeriod, and then pauses for pauseFactor times as long. That is a quarter of a core.
	workPeriod  = 50 * time.Millisecond
	pauseFactor = 3
	// maxPause applies after a slow request to the bucket, which was a pause itself.
	maxPause = time.Second
)

// MonitorOptions configures a [Monitor].
type MonitorOptions struct {
	// Prepare returns the options of the next verification.
	Prepare func() Options
	// Interval is the time from the end of one verification to the next. If it is 0, they run only on request.
	Interval time.Duration
	// ResultFile keeps the last result unless it failed, so that a restart does not read the whole table before the
	// interval is over. It is optional.
	ResultFile string
	Logger     *zap.Logger
	// Registerer is optional.
	Registerer prometheus.Registerer
}

// Monitor verifies a table in the background, at a bounded rate. It implements [table.Verifier].
type Monitor struct {
	options  MonitorOptions
	requests chan struct{}

	discrepancies prometheus.Gauge
	rewritten     prometheus.Gauge
	lastTime      prometheus.Gauge
	errors        prometheus.Counter

	mu     sync.Mutex
	status table.VerifierStatus
}

var _ table.Verifier = (*Monitor)(nil)

// NewMonitor returns a Monitor that does nothing until [Monitor.Run].
func NewMonitor(options MonitorOptions) *Monitor {
	factory := promauto.With(options.Registerer)
	return &Monitor{
		options:  options,
		requests: make(chan struct{}, 1),
		discrepancies: factory.NewGauge(prometheus.GaugeOpts{
			Name: "sidenote_table_verification_discrepancies",
			Help: "Number of discrepancies between the files and the seals in the last verification.",
		}),
		rewritten: factory.NewGauge(prometheus.GaugeOpts{
			Name: "sidenote_table_verification_rewritten_files",
			Help: "Number of files in the last verification whose hashes no seal lists, because another program wrote them.",
		}),
		lastTime: factory.NewGauge(prometheus.GaugeOpts{
			Name: "sidenote_table_verification_timestamp_seconds",
			Help: "Start of the last finished verification, in seconds since the Unix epoch. It is 0 before the first.",
		}),
		errors: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_verification_errors_total",
			Help: "Total number of verifications that could not run, for example because the bucket was unavailable.",
		}),
	}
}

// Status implements [table.Verifier].
func (m *Monitor) Status() table.VerifierStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}

// Request implements [table.Verifier].
func (m *Monitor) Request() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.status.IsRunning {
		m.status.IsRunning = true
		m.requests <- struct{}{}
	}
}

// Run verifies until ctx is done. Call it at most once.
func (m *Monitor) Run(ctx context.Context) {
	delay := startDelay
	if saved, err := loadResult(m.options.ResultFile); err == nil {
		m.publish(saved, nil)
		delay = max(delay, m.options.Interval-time.Since(saved.Time))
	}
	delay = min(delay, m.options.Interval)
	for {
		var due <-chan time.Time
		if m.options.Interval > 0 {
			due = time.After(delay)
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
			m.Request()
			<-m.requests
		case <-m.requests:
		}

		options := m.options.Prepare()
		options.OnProgress = throttle(ctx)
		result, err := New(options).Verify(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil && m.options.ResultFile != "" {
			if err := saveResult(m.options.ResultFile, result); err != nil {
				m.options.Logger.Warn("cannot save the result of the verification", zap.Error(err))
			}
		}
		m.publish(result, err)

		delay = m.options.Interval
		if err != nil {
			delay = min(delay, retryDelay)
		}
	}
}

// publish keeps the last result after an error, so that making the bucket unreadable does not clear a failure.
func (m *Monitor) publish(result *table.Verification, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.IsRunning = false
	m.status.Err = err
	if err != nil {
		m.errors.Inc()
		m.options.Logger.Error("cannot verify the table; will retry", zap.Error(err))
		return
	}

	m.status.Last = result
	m.discrepancies.Set(float64(len(result.Discrepancies)))
	m.rewritten.Set(float64(len(result.Rewritten)))
	m.lastTime.Set(float64(result.Time.Unix()))
	if result.Verdict == table.VerdictFailed {
		m.options.Logger.Error("the table does not match its seals; see /audit in the web UI",
			zap.Stringer("rows", result.RowCounts), zap.Int("discrepancies", len(result.Discrepancies)))
	} else if len(result.Rewritten) > 0 {
		m.options.Logger.Warn("the rows are intact, but another program has rewritten files; see /audit in the web UI",
			zap.Int("files", len(result.Rewritten)))
	}
}

func loadResult(path string) (*table.Verification, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	result := new(table.Verification)
	return result, json.Unmarshal(data, result)
}

// saveResult need not be atomic: without a valid file, the next start verifies again.
func saveResult(path string, result *table.Verification) error {
	if result.Verdict == table.VerdictFailed {
		return os.RemoveAll(path)
	}
	data, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

func throttle(ctx context.Context) func(Progress) {
	resumedAt := time.Now()
	return func(Progress) {
		worked := time.Since(resumedAt)
		if worked < workPeriod {
			return
		}
		select {
		case <-time.After(min(pauseFactor*worked, maxPause)):
		case <-ctx.Done():
		}
		resumedAt = time.Now()
	}
}
