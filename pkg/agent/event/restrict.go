/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"encoding/json"
	"hash/fnv"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Origin is what later restrictions need to know about an event, beyond the event itself. It never leaves the pod. The
// spool stores its fields by name. It is zero for a report, and for an event in a spool without origins.
type Origin struct {
	// Restrictions is a digest of the restrictions that the event complies with, and Redaction one of their rules for
	// redaction.
	Restrictions, Redaction uint64
	// Attributes are the names of the attributes that the settings defined. Events share the slice.
	Attributes []string
	// IsUnconfirmed is true if the settings were arguments that no controller had confirmed.
	IsUnconfirmed bool
	// Headers lists the names of the request's headers, each between two colons.
	Headers string
	// Originals maps the field of an attribute to the fields with IDs that it repeats, such as metadata.who to user.
	Originals map[string][]string
}

// newOrigin returns the Origin of the events of settings, without Headers.
func newOrigin(s *agentconfig.Settings, isUnconfirmed bool) Origin {
	names := slices.Sorted(maps.Keys(s.Metadata))
	for _, attribute := range s.Attributes {
		names = append(names, attribute.Name)
	}
	var rules any = s.Redact.Merged() // Spools store this digest, so rules without exceptions keep their form.
	if sources := s.Restrictions().Redact; sources.HasExceptions() {
		rules = sources
	}
	return Origin{
		Restrictions: digest(s.Payload, s.OptOutHeaders, rules, s.Paths, s.Mode, s.DeniedValues, s.DeniedHeaders,
			s.KServeHeaders, names, isUnconfirmed),
		Redaction:     digest(rules),
		Attributes:    names,
		IsUnconfirmed: isUnconfirmed,
	}
}

// digest returns a hash of plain values that is the same in every process.
func digest(values ...any) uint64 {
	hash := fnv.New64a()
	_ = json.NewEncoder(hash).Encode(values) // Plain values always encode.
	return hash.Sum64()
}

func listHeaders(header http.Header) string {
	list := append(make([]byte, 0, 512), ':')
	for name := range header {
		list = append(append(list, name...), ':')
	}
	return string(list)
}

func (o Origin) hasHeader(name string) bool {
	return strings.Contains(o.Headers, ":"+http.CanonicalHeaderKey(name)+":")
}

// Origin returns the origin of the exchange's events.
func (x *Exchange) Origin() Origin {
	return x.origin
}

// restrictor makes an event that other settings have built comply with its own. An event whose Origin has the
// restrictor's digest complies already, so that digest must cover every setting that the restrictor applies.
type restrictor struct {
	settings *eventSettings
	policy   *attributePolicy
	sources  *attributeSources
	redactor *eventRedactor
	pod      Pod
	// origin is that of the events that comply, without the fields that depend on the request.
	origin Origin
}

func newRestrictor(
	settings *eventSettings, policy *attributePolicy, sources *attributeSources, redactor *eventRedactor, pod Pod,
) *restrictor {
	origin := newOrigin(&settings.Settings, pod.IsUnconfirmed)
	return &restrictor{settings: settings, policy: policy, sources: sources, redactor: redactor, pod: pod, origin: origin}
}

// Permits reports whether an event is known to comply with b's settings. Any other must pass Restrict.
func (b *Builder) Permits(e *Event, origin Origin) bool {
	return origin.Restrictions == b.restrictor.origin.Restrictions || KindOf(e.Type()).IsStatus
}

// Restricted is the result of [Builder.Restrict].
type Restricted struct {
	// Event is nil if the body had to be omitted, which the kserve profile does not allow. It may share the data of
	// the original.
	Event  *Event
	Origin Origin
	// Omitted is the Omitted* reason if the body was removed, and empty otherwise.
	Omitted string
}

// Restrict returns a copy of an event that was built by other settings, without what b's settings forbid. e must have
// its sequence number, which the copy keeps: an event that is no longer wanted at all is sent without its body, because
// a gap would look like a loss.
func (b *Builder) Restrict(e *Event, origin Origin) Restricted {
	return b.restrictor.restrict(e, origin)
}

func (r *restrictor) restrict(e *Event, origin Origin) Restricted {
	result := Restricted{Origin: r.origin}
	result.Origin.Headers, result.Origin.Originals = origin.Headers, origin.Originals

	kind := KindOf(e.Type())
	if kind.IsSummary {
		e = &Event{Context: e.Context} // Its data is built again, from the attributes that remain.
	}

	omission := r.findOmission(e, origin)
	if omission != "" && (len(e.Data()) > 0 || OmittedReason(e) == OmittedSampling) {
		result.Omitted = omission
		withoutData, ok := OmitData(e, omission)
		if !ok {
			return result
		}
		e = r.policy.keepClaims(e, withoutData) // Only the ID of a response is kept.
	}
	e = r.restrictAttributes(e, origin, omission != "")

	// Redacting twice could change a placeholder, or omit the body of a failure for no reason.
	if !r.isRedacted(origin) {
		hadData := len(e.Data()) > 0
		var ok bool
		if e, ok = r.redactor.redactAgain(e, origin); !ok || (hadData && len(e.Data()) == 0) {
			result.Omitted = OmittedRedaction
		}
	}
	if kind.IsSummary {
		e.DataEncoded = usageData(e, r.settings)
	}
	result.Event = e
	return result
}

// isRedacted reports whether an event has passed r's rules, with their exceptions or without them.
func (r *restrictor) isRedacted(origin Origin) bool {
	if origin.Redaction == r.origin.Redaction {
		return true
	}
	return origin.Redaction == digest(r.settings.Redact.Merged())
}

// findOmission returns the Omitted* reason if r's settings forbid the body of e, and otherwise an empty string.
func (r *restrictor) findOmission(e *Event, origin Origin) string {
	excludedMode := agentconfig.ModeRequest
	if cloudevent.Kind(e.Type()) == cloudevent.KindRequest {
		excludedMode = agentconfig.ModeResponse
	}
	path, err := url.PathUnescape(e.Subject())
	isSelected, _ := r.settings.Paths.Match(path)
	isPathUnknown := (err != nil || path == "") && len(r.settings.Paths) > 0

	switch {
	case r.settings.Mode == excludedMode && KindOf(e.Type()).HasBody, !isSelected, isPathUnknown:
		return OmittedPolicy
	case slices.ContainsFunc(r.settings.OptOutHeaders, origin.hasHeader):
		return OmittedPolicy
	default:
		return r.settings.payloadOmission()
	}
}

// restrictAttributes returns a copy of e without the attributes that r's settings no longer list, or deny. If
// isBodyForbidden, it also removes those that go with a body. The fixed values of unconfirmed arguments are overridden
// by r's.
func (r *restrictor) restrictAttributes(e *Event, origin Origin, isBodyForbidden bool) *Event {
	fromBody := bodyFields(e)
	// A process that drains an earlier one's spool may have other arguments. That alone unlists nothing.
	isFromController := r.settings.TemplateID != "" && !r.pod.IsUnconfirmed
	mayUnlist := isFromController || extension(e, cloudevent.AgentInstance) == r.pod.Instance

	isForbidden := func(a Attribute) bool {
		properties, isDefined := cloudevent.Lookup(payload.StandsFor(a.Name))
		_, isFixed := r.settings.Metadata[a.Name]
		switch {
		case a.Name == cloudevent.Unconfirmed:
			return origin.IsUnconfirmed && isFromController
		case isDefined && !properties.IsMetadata:
			return false
		case r.policy.isDenied(a.Value), isBodyForbidden && fromBody.Has(a.Name), origin.IsUnconfirmed && isFixed:
			return true
		case r.settings.isConfigured(a.Name):
			return false
		case slices.Contains(origin.Attributes, a.Name):
			return mayUnlist
		default:
			return isDefined && (isBodyForbidden || r.hasDeniedSessionHeader(origin, a.Name))
		}
	}

	attributes, omitted := splitAttributes(e)
	var kept []Attribute
	var forbidden []string
	for _, attribute := range attributes {
		switch {
		case isForbidden(attribute):
			forbidden = append(forbidden, attribute.Name)
		case attribute.Name == cloudevent.KServeMetadata && hasKServeProfile(e) && mayUnlist:
			kept = appendAttribute(kept, attribute.Name, r.restrictKServeMetadata(attribute.Value))
		case attribute.Name != cloudevent.BodyAttributes:
			kept = append(kept, attribute)
		}
	}
	for _, name := range forbidden {
		fromBody.Del(name)
	}
	if hasKServeProfile(e) && len(forbidden) > 0 {
		// This attribute repeats the fixed values.
		kept = slices.DeleteFunc(kept, func(a Attribute) bool { return a.Name == cloudevent.KServeAnnotations })
	}
	if origin.IsUnconfirmed {
		kept = append(kept, r.policy.metadataAttributes...)
	}
	if len(fromBody) > 0 {
		kept = appendAttribute(kept, cloudevent.BodyAttributes, fromBody.Encode())
	}
	return New(r.policy.limitAttributes(kept, omitted, e.DataContentType()), e.DataContentType(), e.Data())
}

// hasDeniedSessionHeader reports whether an attribute may come from a session header that r's settings deny.
func (r *restrictor) hasDeniedSessionHeader(origin Origin, attribute string) bool {
	return slices.ContainsFunc(metadata.SessionHeaders(), func(header metadata.SessionHeader) bool {
		_, isDenied := metadata.Denylist(r.settings.DeniedHeaders).Match(header.Name)
		return isDenied && header.Attribute == attribute && origin.hasHeader(header.Name)
	})
}

// restrictKServeMetadata removes the headers that r's settings do not log from the metadata extension.
func (r *restrictor) restrictKServeMetadata(encoded string) string {
	var header http.Header
	_ = json.Unmarshal([]byte(encoded), &header) // This package has encoded it.
	restricted, _ := r.sources.formatKServeMetadata(&http.Request{Header: header, Host: header.Get("Host")})
	return restricted
}
