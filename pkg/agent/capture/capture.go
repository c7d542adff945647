/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package capture sends what passes an HTTP transport as CloudEvents. It knows neither a proxy nor a port:
// the agent uses it, and so can any other proxy in front of a model.
package capture

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	// askEvery is the time between two questions for the settings, on average.
	askEvery = 10 * time.Second
	// firstAnswerWithin is how long the first request waits for settings.
	firstAnswerWithin = time.Second
	// reportEvery is the time between two report events.
	reportEvery = time.Minute
	// lastEventsWithin is how long a sink may take for what is left at the end.
	lastEventsWithin = 30 * time.Second
	// reportBytes is what a report holds until the sink takes it.
	reportBytes = 2 << 10
	// look is the time between two looks at a condition.
	look = 20 * time.Millisecond
)

// Environment is what a Capture gets from its process.
type Environment struct {
	Logger *zap.Logger
	// Revision is the Knative Revision of the pod, or empty.
	Revision string
	// Service is the Knative Service of the pod, as namespace/name, or as name if the namespace is unknown.
	// It is needed with a SettingsURL alone.
	Service string
	// MaxConnsPerSink is how many each sink may have. 0 is no bound.
	MaxConnsPerSink int
	// PollInterval replaces the time between two questions for the settings.
	PollInterval time.Duration
	// DrainTimeout overrides how long Drain keeps delivering the remaining events. The default is 30 s.
	DrainTimeout time.Duration
}

// Capture sends the exchanges of one model as events, by settings that it follows while it runs.
//
//	c := capture.New(config, problems, environment)
//	proxy.Transport = c.Transport(proxy.Transport)
//	go c.Run(ctx)
//	// Serve until no request is open any more.
//	c.Drain()
//
// It costs events and no requests if a sink hangs, the memory is short or a setting is invalid.
type Capture struct {
	config      agentconfig.Config
	environment Environment
	logger      *zap.Logger
	instance    string

	budget    *memory.Limiter
	exchanges *exchange.Recorder
	sender    *delivery.Sender

	// follower decides which settings hold, and question asks for the document. It is nil without one.
	follower *agentconfig.SettingsTracker
	question *question
	asked    chan struct{}
	answered bool
	// maker makes the reports.
	maker    *event.Builder
	problems atomic.Uint64

	drain           sync.Once
	draining, ended chan struct{}
}

// New returns a Capture by what config says of events. Problems are those of its arguments: it works
// nevertheless.
func New(config agentconfig.Config, problems []error, environment Environment) *Capture {
	events := cmp.Or(config.BufferBytes, agentconfig.EventMemoryLimit(debug.SetMemoryLimit(-1))) // It only asks.
	c := &Capture{
		config: config, environment: environment, logger: environment.Logger, instance: uuid.NewString(),
		budget: memory.NewLimiter(events), asked: make(chan struct{}),
		draining: make(chan struct{}), ended: make(chan struct{}),
	}
	follower, err := agentconfig.NewSettingsTracker(config, environment.Revision, environment.Service)
	if err != nil {
		problems = append(problems, err)
	}
	if follower.URL() != "" {
		c.question = newQuestion(follower.URL())
	}
	for _, problem := range problems {
		c.complain(problem)
	}
	c.follower = follower
	c.sender = delivery.New(c.deliverySettings(), c.budget, c.logger)
	c.exchanges = exchange.NewRecorder(c.sender, c.budget, time.Now)
	c.apply()
	return c
}

// Transport returns a transport that sends requests through next, and captures them and their responses.
// Nothing is changed, read ahead or held up. Only a client that leaves with the answer of a language model, but before
// the end, keeps its exchange for up to a second, and Close of the response's body waits for that.
func (c *Capture) Transport(next http.RoundTripper) http.RoundTripper {
	return c.exchanges.Transport(next)
}

// InstanceID is the attribute agentinstance of the events: a new one for each Capture.
func (c *Capture) InstanceID() string { return c.instance }

// SettingsSynced is closed when the first question for the settings has ended, or after a second. Until then those of the
// arguments hold, which may be older than a wish to send no bodies.
func (c *Capture) SettingsSynced() <-chan struct{} { return c.asked }

// Run makes and delivers events until Drain lets it end. When ctx is done it ends at once: what isn't
// delivered then waits in the spool, or is lost and counted.
func (c *Capture) Run(ctx context.Context) {
	defer close(c.ended)
	// Each ends before the next one, which takes what it leaves.
	stopSink := start(c.sender.Run)
	stopExchanges := start(c.exchanges.Run)
	stopFollowing := start(c.follow)
	select {
	case <-ctx.Done():
	case <-c.draining:
	}
	stopFollowing()
	c.exchanges.AbortAll()
	stopExchanges()
	c.guard(func() { c.report(true) })
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.environment.DrainTimeout, lastEventsWithin))
	defer cancel()
	PollUntil(ctx, func() bool { return c.sender.Stats().Pending == 0 })
	stopSink()
	c.logger.Info("agent ends", zap.Any("events", c.sender.Stats()))
}

// Drain has Run end when every event is delivered, or after half a minute, and waits for that. It breaks off what is
// still open.
func (c *Capture) Drain() {
	c.drain.Do(func() { close(c.draining) })
	<-c.ended
}

// Status returns what became of the events, and what they hold.
func (c *Capture) Status() admin.Status {
	return admin.Status{
		Revision: c.environment.Revision, Events: c.sender.Stats(), Omitted: c.exchanges.OmittedCounts(),
		MemoryUsed: c.budget.Used(), MemoryLimit: c.budget.Limit(), OpenRequests: int64(c.exchanges.InFlight()), SettingsErrors: c.problems.Load(),
	}
}

// start runs a part until stop is called, which waits for its end.
func start(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

// follow asks for the settings, applies each change and sends the reports.
func (c *Capture) follow(ctx context.Context) {
	asked := sync.OnceFunc(func() { close(c.asked) })
	defer time.AfterFunc(firstAnswerWithin, asked).Stop()
	c.guard(func() { c.ask(ctx) })
	asked()
	// Those that started together drift apart.
	every := cmp.Or(c.environment.PollInterval, askEvery)
	ask, report := time.NewTicker(every*9/10+rand.N(every/5)), time.NewTicker(reportEvery)
	defer ask.Stop()
	defer report.Stop()
	for {
		select {
		case <-ask.C:
			// Exchanges that were open at the switch-off still give events, which hold memory from their end on.
			if c.follower.Current().Off && c.exchanges.InFlight() == 0 && c.budget.Used() == 0 {
				c.guard(func() { c.report(true) }) // Without it, the silence looks like a loss.
				c.maker = nil
			}
			c.guard(func() { c.ask(ctx) })
		case <-report.C:
			c.guard(func() { c.report(false) })
		case <-ctx.Done():
			return
		}
	}
}

// guard does what must not end the process, which may be queue-proxy. The log has the place of a panic, and not its value,
// which may quote a setting.
func (c *Capture) guard(do func()) {
	defer func() {
		if recover() != nil {
			c.problems.Add(1)
			c.logger.Error("a panic, and the last settings hold", zap.Stack("stack"))
		}
	}()
	do()
}

// ask asks for the document. While nobody answers, the last one holds.
func (c *Capture) ask(ctx context.Context) {
	if c.question == nil {
		return
	}
	document, err := c.question.ask(ctx)
	if answered := err == nil; answered != c.answered {
		c.answered = answered
		c.logger.Info("the agent asks for its settings, and the last ones hold without an answer", zap.Bool("answered", answered), zap.Error(err))
	}
	if document == nil {
		return
	}
	changed, err := c.follower.Update(document)
	if err != nil {
		c.complain(err)
	}
	if changed {
		c.apply()
	}
}

// complain counts and logs a setting that can't be used.
func (c *Capture) complain(problem error) {
	c.problems.Add(1)
	c.logger.Error("a setting can't be used, the agent serves without it", zap.Error(problem))
}

// apply has exchanges and the delivery follow the settings.
func (c *Capture) apply() {
	settings := c.follower.Current()
	maker := event.NewBuilder(settings, c.environment.Revision, c.instance)
	c.exchanges.Configure(settings, maker)
	// Whoever switches the logger off names no sink. What waits then is still for the one that it had, and so is the
	// final report.
	if !settings.Off {
		c.sender.Configure(c.deliverySettings())
		c.maker = nil
		if settings.Profile != agentconfig.ProfileKServe {
			c.maker = maker
		}
	}
	c.logger.Info("settings applied", zap.Bool("off", settings.Off), zap.String("payload", string(settings.Payload)))
}

func (c *Capture) deliverySettings() delivery.Config {
	settings := c.follower.Current()
	if c.config.CACertsFile != "" {
		more, _ := os.ReadFile(c.config.CACertsFile) // KServe mounts it if it exists.
		settings.Sink.CACerts += string(more)
	}
	return delivery.Config{
		Sink: settings.Sink, Delivery: settings.Delivery, MaxConnsPerSink: c.environment.MaxConnsPerSink,
		TokenDir: c.config.TokenDir, SpoolDir: c.config.SpoolDir, SpoolBytes: c.config.SpoolBytes,
	}
}

// report sends the counts of the events so far, unless the settings want no reports. After the final one no
// more events are numbered, unless the logger is switched on again: without one nobody can tell how many were
// lost at the end.
func (c *Capture) report(final bool) {
	if c.maker == nil {
		return
	}
	counts, _ := json.Marshal(struct { // They are numbers.
		delivery.Stats
		Final bool `json:"final"`
	}{c.sender.Stats(), final})
	held := c.budget.Reserve(reportBytes)
	if held == nil && !final { // There is one final report, and the sink may be back for it.
		c.sender.RecordLost(event.LostMemory)
		return
	}
	c.sender.Enqueue(c.maker.Report(counts, uuid.NewString(), time.Now()), held)
}

// PollUntil looks at a condition until it holds, and reports whether it did before ctx was done.
func PollUntil(ctx context.Context, condition func() bool) bool {
	ticker := time.NewTicker(look)
	defer ticker.Stop()
	for !condition() {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
	}
	return true
}
