/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"slices"

	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// HasSameSink reports whether two loggers of a Knative Service send to one place: they name the same sink, or their
// sinks are known to have the same address.
func HasSameSink(a, b sidecar.LoggedService, loggerConfig *config.Logger) bool {
	nameA, addressA := identifySink(a, loggerConfig)
	nameB, addressB := identifySink(b, loggerConfig)
	return nameA == nameB || (addressA != "" && addressA == addressB)
}

// sinkName is what a logger says about where its sink is.
type sinkName struct {
	apiVersion, kind, namespace, name, uri string
}

// identifySink returns the name of a logger's sink, and its URL if that is known.
func identifySink(service sidecar.LoggedService, loggerConfig *config.Logger) (_ sinkName, address string) {
	destination, _ := service.Destinations(loggerConfig)
	ref := destination.Ref
	switch {
	case ref == nil:
		ref, address = new(duckv1.KReference), destination.URI.String()
	case service.Sink != nil:
		address = service.Sink.URL.String()
	}
	return sinkName{ref.APIVersion, ref.Kind, ref.Namespace, ref.Name, destination.URI.String()}, address
}

// Takeover is what would change for one Knative Service if a binding were stored.
type Takeover struct {
	// Replaced is the binding whose logger would no longer apply, if that is a LoggerBinding or its sink would lose the
	// events. It is otherwise nil.
	Replaced *selection.Binding
	// ChangesSink is true if the sink of Replaced would lose the events.
	ChangesSink bool
	// StartsLogging is true if no binding logs the Service now, and this one would.
	StartsLogging bool
	// Ignored describes what of the team's bindings would newly yield to the binding Winner, as in "redact in
	// LoggerBinding payloads".
	Ignored []string
	Winner  *selection.Binding
}

// With returns the resolver as it would be if a binding were stored.
func (r NamespaceResolver) With(proposed selection.Binding, loggerConfig *config.Logger) NamespaceResolver {
	if r.namespace != nil {
		bindings := append(slices.DeleteFunc(slices.Clone(r.Bindings()), proposed.Is), proposed)
		r.Namespace = selection.NewNamespace(r.namespace, bindings, loggerConfig.DefaultSink.Ref)
	}
	return r
}

// FindTakeover compares the matches of a Knative Service before and after proposed is stored. Either may be nil.
func FindTakeover(proposed selection.Binding, before, after *Match, cfg *config.Config) Takeover {
	if after == nil {
		return Takeover{}
	}
	wasIgnored := listIgnored(before, cfg)
	isOld := func(part string) bool { return slices.Contains(wasIgnored, part) }
	takeover := Takeover{
		StartsLogging: before == nil,
		Ignored:       slices.DeleteFunc(listIgnored(after, cfg), isOld),
		Winner:        after.Decision.Winner,
	}
	if before == nil || proposed.Is(*before.Decision.Winner) || !proposed.Is(*after.Decision.Winner) {
		return takeover
	}

	// A binding that only restricts expects no events, and loses none.
	takeover.ChangesSink = !before.Binding.OnlyRestricts &&
		!HasSameSink(before.LoggedService, after.LoggedService, cfg.Logger)
	if takeover.ChangesSink || !before.IsLoggerClusterScoped {
		takeover.Replaced = before.Decision.Winner
	}
	return takeover
}

// listIgnored describes the restrictions and the amendments of a team that yield in a match, which may be nil.
func listIgnored(match *Match, cfg *config.Config) []string {
	if match == nil {
		return nil
	}
	return append(match.Overruled(cfg).Strings(), match.Decision.IgnoredAttributes()...)
}
