/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// pollAndReport polls the dynamic settings and sends the periodic reports until ctx is done.
func (c *Capture) pollAndReport(ctx context.Context) {
	reportTicker := time.NewTicker(reportInterval)
	defer reportTicker.Stop()
	pollInterval := addJitter(cmp.Or(c.env.PollInterval, defaultPollInterval))
	c.pollAtStartup(ctx, min(pollInterval, startupPollInterval))
	pollTicker := time.NewTicker(pollInterval)
	defer pollTicker.Stop()

	for {
		select {
		case <-pollTicker.C:
			if c.isOffAndIdle() && !c.isFinalReportSent() {
				// Without a final report, a subscriber could not distinguish disabled logging from lost events.
				c.withRecovery(c.sendFinalReport)
			}
			if c.settingsStore.Current().SinkRefused && c.isFinalReportSent() {
				c.setReportBuilder(nil)
			}
			c.withRecovery(func() { c.pollSettings(ctx, pollPeriodic) })
			if hasNewKey := c.reloadKey(); c.caFile.reload() || hasNewKey {
				c.withRecovery(c.applySettings)
			}
			// Wait a full interval after each response. The settings server briefly reuses its checks against the API server,
			// so an earlier poll could get stale settings.
			pollTicker.Reset(pollInterval)
		case <-reportTicker.C:
			if !c.isFinalReportSent() {
				c.withRecovery(c.sendPeriodicReport)
			} else if c.sender.Stats().PendingReports == 0 { // The previous sink may be gone for good.
				c.withRecovery(c.sendFinalReport)
			}
		case <-ctx.Done():
			return
		}
	}
}

// pollAtStartup polls until the first success, or for startupPollPeriod.
func (c *Capture) pollAtStartup(ctx context.Context, interval time.Duration) {
	deadline := time.Now().Add(startupPollPeriod)
	markSynced := sync.OnceFunc(func() { close(c.settingsSynced) })
	if c.config.HasController() {
		markSynced()
	}
	syncTimer := time.AfterFunc(initialSyncTimeout, markSynced)
	c.withRecovery(func() { c.pollSettings(ctx, pollFirst) })
	syncTimer.Stop()
	markSynced()

	for c.settingsStatus.snapshot().Polls.IsFailing() && time.Now().Before(deadline) {
		if retry.Sleep(ctx, interval) != nil {
			return
		}
		c.withRecovery(func() { c.pollSettings(ctx, pollFirstAgain) })
	}
}

// addJitter returns a random duration within 10% of interval, so that agents that started together drift apart.
func addJitter(interval time.Duration) time.Duration {
	return interval*9/10 + rand.N(interval/5)
}

// pollKind is the occasion of a poll.
type pollKind int

const (
	pollFirst pollKind = iota
	// pollFirstAgain repeats a first poll that has failed.
	pollFirstAgain
	pollPeriodic
)

// pollSettings fetches the dynamic settings and applies them if they have changed. On any error, the current settings
// stay in effect.
func (c *Capture) pollSettings(ctx context.Context, kind pollKind) {
	if c.poller == nil {
		return
	}

	settingsYAML, modified, err := c.poller.poll(ctx)
	// Do not count the quick retries at startup as failed polls. The alert on failed polls and "sidenote check" assume
	// that each failure stands for a whole poll interval. A poll that is canceled by the shutdown has not failed either.
	if err == nil || (kind != pollFirstAgain && ctx.Err() == nil) {
		c.recordPoll(err)
	}

	switch {
	case modified:
		defer c.resume()
		c.updateSettings(settingsYAML, kind != pollPeriodic || c.fileState != fileKnown)
	case c.config.HasController():
	case errors.Is(err, errTooLarge) && c.fileState != fileTooLarge:
		defer c.resume()
		c.setFileState(fileTooLarge)
		c.applySettings()
	case isAbsent(err) && c.fileState == fileUnread:
		defer c.resume()
		c.setFileState(fileKnown) // A settings file is optional, and is mounted before the sidecar starts.
		c.applySettings()
	}
}

// updateSettings applies polled settings. isFirst is true if there are no earlier ones to keep.
func (c *Capture) updateSettings(settingsYAML []byte, isFirst bool) {
	previous := c.currentSettings()
	c.setFileState(fileKnown)
	changed, err := c.settingsStore.Update(settingsYAML)
	switch {
	case changed:
		c.settingsSource = admin.SourceDynamic
	case err != nil && isFirst:
		// Omit payloads, in case these invalid settings were meant to turn them off.
		c.settingsStore.OmitPayloads()
	}
	if changed || err != nil {
		c.settingsStatus.setInvalid(!changed)
	}
	// Even rejected settings can turn off payloads.
	if changed || !reflect.DeepEqual(previous, c.currentSettings()) {
		c.applySettings()
	}
	if err != nil {
		c.recordSettingsError(err)
	}
}

func (c *Capture) recordPoll(err error) {
	c.settingsStatus.recordPoll(time.Now(), err)
	if errors.Is(err, errRejected) {
		c.recordRejection(err)
		return
	}
	c.lastRejection = ""
	c.logPollResult(err)
}

// logPollResult logs the result of the first poll, and after that only changes between success and failure.
func (c *Capture) logPollResult(err error) {
	ok := err == nil
	if c.hasPolled && ok == c.lastPollOK {
		return
	}
	c.hasPolled = true
	c.lastPollOK = ok

	if ok {
		c.logger.Info("polled dynamic settings")
	} else {
		c.logger.Info("failed to poll dynamic settings; keeping the current settings", zap.Error(err))
	}
}

// recordRejection counts every rejected response, but does not log the same reason twice in a row.
func (c *Capture) recordRejection(err error) {
	c.settingsErrors.Add(1)
	if err.Error() != c.lastRejection {
		c.logger.Error("ignoring untrusted or oversized dynamic settings", zap.Error(err))
	}
	c.lastRejection = err.Error()
}

func (c *Capture) recordSettingsError(err error) {
	c.settingsErrors.Add(1)
	c.logger.Error("ignoring invalid configuration", zap.Error(err))
}

// applySettings reconfigures the recorder and the sender with the current settings.
func (c *Capture) applySettings() {
	settings := c.currentSettings()
	builder := c.newBuilder(settings)
	// Restrict first, because the same settings may bring the address that the pending events wait for.
	c.restrictPending(settings)
	builder.CountRules(c.redacted.count)
	c.recorder.Configure(settings.Settings, builder)

	// Settings that turn logging off do not name a sink. The sender keeps its configuration, so that the pending events
	// and the final report still go to the previous sink.
	if !settings.Off {
		rules := newReportRules(settings, builder.Rules())
		if settings.Profile == agentconfig.ProfileKServe {
			builder = nil // KServe's logger has no report events.
		}
		c.switchDelivery(settings.Settings, builder, rules)
	}
	lacksKey := len(c.settingsStore.Current().Redact.Pseudonyms()) > 0 && c.keyErr != nil
	if lacksKey {
		c.logger.Error("redact.pseudonyms has no key; dropping those attributes and masking their fields", zap.Error(c.keyErr))
	}
	c.settingsStatus.recordApplied(time.Now(), settings, c.settingsSource, lacksKey)
	c.logger.Info("settings applied", zap.Bool("off", settings.Off), zap.String("payload", string(settings.Payload)))
}

func (c *Capture) newBuilder(state agentconfig.State) *event.Builder {
	pod := c.env.Pod
	pod.IsUnconfirmed = state.IsUnconfirmed
	return event.NewBuilder(state.Settings, pod)
}

func (c *Capture) deliveryConfig() delivery.Config {
	settings := c.currentSettings()
	c.caFile.reload()
	settings.Sink.CACerts += c.caFile.certs
	return delivery.Config{
		Sink:            settings.Sink,
		NewSinkDelay:    cmp.Or(c.env.PollInterval, defaultPollInterval),
		Builder:         c.newBuilder(settings),
		Delivery:        settings.Delivery,
		MaxConnsPerSink: c.env.MaxConnsPerSink,
		OnSent:          c.env.OnSent,
		TokenDir:        c.config.TokenDir,
		Cluster:         c.cluster,
		SpoolDir:        c.config.SpoolDir,
		SpoolBytes:      c.config.SpoolBytes,

		IsSpoolPersistent: c.config.SpoolDir != "" && spool.IsPersistent(c.config.SpoolDir),
	}
}
