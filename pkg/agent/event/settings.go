/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import "github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"

// eventSettings adds the decisions that depend on nothing but the settings. All parts of a Builder share one.
type eventSettings struct {
	agentconfig.Settings
}

func (s *eventSettings) usesKServeProfile() bool {
	return s.Profile == agentconfig.ProfileKServe
}

// kserveDropReason returns how to count an event that the kserve profile drops because its body is omitted. Subscribers
// of KServe's logger expect every event to have its body. The event is counted as lost if the settings ask for a body
// that the sidecar could not provide. Otherwise the settings or the request caused the omission, and it is filtered.
func (s *eventSettings) kserveDropReason(omittedReason string) string {
	switch omittedReason {
	case OmittedSize:
		if s.LargestBody() > s.MaxPayloadBytes {
			return LostSize // Nobody has asked for this limit.
		}
		return FilteredProfile
	case OmittedMemory:
		return LostMemory
	case OmittedSettings:
		return LostSettings
	case OmittedRedaction:
		return LostRedaction
	default:
		return FilteredProfile
	}
}

// isAlwaysUnpaired reports whether all events are marked as unpaired, because only requests or only responses are
// logged. It is false for the kserve profile, because KServe's logger does not send that attribute.
func (s *eventSettings) isAlwaysUnpaired() bool {
	logsOneSide := s.Mode == agentconfig.ModeRequest || s.Mode == agentconfig.ModeResponse
	return logsOneSide && !s.usesKServeProfile()
}

// payloadOmission returns the Omitted* reason if the payload setting forbids bodies, and otherwise an empty string.
func (s *eventSettings) payloadOmission() string {
	switch s.Payload {
	case agentconfig.PayloadAll:
		return ""
	case agentconfig.PayloadUnconfirmed:
		return OmittedSettings
	default:
		return OmittedPolicy
	}
}

// mergesStreams reports whether the settings ask to log a stream as one merged JSON response, even if its raw frames
// are small enough to log.
func (s *eventSettings) mergesStreams() bool {
	return s.Streams != agentconfig.StreamFrames
}

// isConfigured reports whether the settings define the named attribute, from any source.
func (s *eventSettings) isConfigured(name string) bool {
	_, isMetadata := s.Metadata[name]
	_, hasSource := s.Source(name)
	return isMetadata || hasSource
}
