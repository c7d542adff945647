/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"net/http"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// configSnapshot is the configuration that an exchange uses from start to finish, even if the settings change.
type configSnapshot struct {
	agentconfig.Settings
	builder *event.Builder
	// withoutBodies returns the same configuration with PayloadNone, for a request that has one of optOutHeaders.
	withoutBodies func() *configSnapshot
	optOutHeaders []string
	// isEarly is true for the configuration of a pause.
	isEarly bool
	// hasConditions is true if sampling.always is set, or may be by the end of a pause.
	hasConditions bool
}

func newConfigSnapshot(settings agentconfig.Settings, builder *event.Builder) *configSnapshot {
	config := &configSnapshot{Settings: settings, builder: builder, optOutHeaders: settings.OptOutHeaders}
	config.hasConditions = len(settings.Sampling.Always) > 0
	settings.Payload = agentconfig.PayloadNone
	config.withoutBodies = sync.OnceValue(func() *configSnapshot {
		return &configSnapshot{
			Settings: settings, builder: builder.WithSettings(settings),
			isEarly: config.isEarly, hasConditions: config.hasConditions,
		}
	})
	return config
}

// forRequest returns the configuration for a request: the variant without payloads if the request carries the opt-out
// header, and otherwise c.
func (c *configSnapshot) forRequest(request *http.Request) *configSnapshot {
	for _, name := range c.optOutHeaders {
		if len(request.Header.Values(name)) > 0 {
			return c.withoutBodies()
		}
	}
	return c
}

// requestSkipReason returns why an exchange has no request event, whatever its outcome. It is empty if it may have one.
func (c *configSnapshot) requestSkipReason(info *event.Exchange) string {
	learnsOfFailure := c.Mode != agentconfig.ModeRequest && c.Profile != agentconfig.ProfileKServe && !info.IsShed
	switch {
	case info.IsShed && info.IsSelected():
		return event.LostShed
	case c.Mode == agentconfig.ModeResponse:
		return event.FilteredMode
	case !info.IsSelected() && !learnsOfFailure:
		return event.FilteredSampling
	default:
		return ""
	}
}

// responseSkipReason is requestSkipReason for the response or failure event.
func (c *configSnapshot) responseSkipReason(info *event.Exchange) string {
	switch {
	case info.IsShed && info.IsSelected():
		return event.LostShed
	case c.Mode == agentconfig.ModeRequest:
		return event.FilteredMode
	default:
		return ""
	}
}

func (c *configSnapshot) excludesByMode(job *eventJob) bool {
	if job.response == nil {
		return c.Mode == agentconfig.ModeResponse
	}
	return c.Mode == agentconfig.ModeRequest
}

// readsRequest reports whether any event may need the request's body, or attributes from it.
func (c *configSnapshot) readsRequest(info *event.Exchange) bool {
	return c.UsageEvents || c.requestSkipReason(info) == "" || c.judgesRequest(info)
}

// judgesRequest reports whether the conditions need the request of an exchange. They do even if it is shed, because
// only a match is then counted as lost.
func (c *configSnapshot) judgesRequest(info *event.Exchange) bool {
	return info.IsCandidate && c.Mode != agentconfig.ModeResponse
}

// readsResponse is readsRequest for the response.
func (c *configSnapshot) readsResponse() bool {
	return c.UsageEvents || c.Mode != agentconfig.ModeRequest
}

// eventsBytes returns the memory to reserve for an exchange's events, without their bodies. It includes the response
// event even if only requests are logged, so that the memory limit bounds the open exchanges on a connection.
func (c *configSnapshot) eventsBytes(info *event.Exchange) int64 {
	size := info.EventOverhead(&event.Body{})
	if c.Mode != agentconfig.ModeResponse && info.IsSelected() {
		size *= 2
	}
	if c.UsageEvents {
		size += c.builder.UsageBytes(info)
	}
	return size
}

// needsBodies reports whether events carry the bodies, or attributes that are derived from them.
func (c *configSnapshot) needsBodies(info *event.Exchange) bool {
	return c.Payload == agentconfig.PayloadAll || info.Decoder().HasMetadata()
}

// requestCaptureLimit returns how many bytes of the request to capture.
func (c *configSnapshot) requestCaptureLimit(info *event.Exchange) int64 {
	switch {
	case c.readsRequest(info) && c.needsBodies(info):
		return c.MaxPayloadBytes
	case info.Decoder().IsTentative():
		// Capture enough to detect the protocol, which is needed to tell whether the response is a failure.
		return detectionBytes
	case c.readsRequest(info) && info.Decoder().IsGRPCInfer():
		return detectionBytes // The message begins with the model's name.
	default:
		return 0
	}
}

// responseCaptureLimit returns how many bytes of the response to capture. It is captured even if the exchange is not
// sampled, because it may turn out to be a failure.
func (c *configSnapshot) responseCaptureLimit(info *event.Exchange) int64 {
	switch {
	case !c.readsResponse():
		return 0
	case c.needsBodies(info):
		return c.MaxPayloadBytes
	default:
		return outcomeBytes
	}
}
