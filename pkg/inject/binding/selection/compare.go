/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Comparison finds what storing some bindings would change. It compares each distinct set of bindings once, and then
// only the attributes of each service.
type Comparison struct {
	// Estimates makes it take every short value of an annotation or label for valid, so that services with the same
	// keys share one result. That suits a warning with a deadline, but Change.Changes can then miss "metadata".
	Estimates bool

	config *config.Config
	// proposed has the bindings by their namespace, which is empty for a ClusterLoggerBinding.
	proposed map[string][]Binding
	// after has each namespace with the proposed bindings.
	after    map[string]Namespace
	compared map[string]*compared
}

// compared is the result for one set of bindings, apart from attributes.
type compared struct {
	before, after resolved
	change        Change
	// readsModel is false if the annotations and labels of a service give both sides the same attributes.
	readsModel bool
	// estimates has the Change for each result of outline.
	estimates map[string]Change
}

// NewComparison returns the Comparison for bindings that are new, or that replace those with their names.
func NewComparison(cfg *config.Config, proposed ...Binding) *Comparison {
	byNamespace := map[string][]Binding{}
	for _, b := range proposed {
		byNamespace[b.Namespace] = append(byNamespace[b.Namespace], b)
	}
	return &Comparison{config: cfg, proposed: byNamespace, after: map[string]Namespace{}, compared: map[string]*compared{}}
}

// Compare returns the Change of a Knative Service, or of each component with a logger of one of Sidenote's
// InferenceServices. The keys are the names of the Knative Services. before is the model's namespace as it is.
//
// template is that of a Knative Service, or nil if it is unknown. KServe keeps a model's annotations there, so its models
// are then taken to have every annotation that a logger lists by its key.
func (c *Comparison) Compare(before Namespace, model, template metav1.Object) map[string]Change {
	namespace := model.GetNamespace()
	after, isKnown := c.after[namespace]
	if !isKnown && before.object != nil {
		proposed := slices.Concat(c.proposed[""], c.proposed[namespace])
		kept := before.filter(func(b Binding) bool { return !slices.ContainsFunc(proposed, b.Is) })
		after = NewNamespace(before.object, append(kept, proposed...), c.config.Logger.DefaultSink.Ref)
		c.after[namespace] = after
	}

	isvc, hasComponents := model.(*v1beta1.InferenceService)
	if !hasComponents {
		lacksValues := template == nil && isKServeModel(model)
		if template == nil {
			template = model
		}
		result := c.compareOnce(namespace, model.GetName(), nil, before.selected(model), after.selected(model),
			func(selected []Binding) resolved {
				d := after.Combine(selected)
				return c.resolve(after.ServiceModel(model, template, d), d)
			})
		_, _, source := DescribeModel(model, template)
		return map[string]Change{model.GetName(): c.addAttributes(result, after.addMetadata(source), lacksValues)}
	}
	changes := make(map[string]Change)
	for _, component := range isvc.Spec.Components() {
		if logger := isvc.Spec.Component(component).Logger; logger != nil {
			result := c.compareOnce(namespace, isvc.ServiceName(component), logger,
				before.selectedForComponent(isvc, component), after.selectedForComponent(isvc, component),
				func(selected []Binding) resolved {
					d := combineForComponent(selected)
					return c.resolve(after.ComponentModel(isvc, component, d), d)
				})
			changes[isvc.ServiceName(component)] = c.addAttributes(result, after.addMetadata(isvc.MetadataObject()), false)
		}
	}
	return changes
}

// compareOnce compares the bindings that select a service. own is the logger of an InferenceService, or nil.
func (c *Comparison) compareOnce(
	namespace, name string, own *v1beta1.LoggerSpec, before, after []Binding, resolve func([]Binding) resolved,
) *compared {
	if slices.EqualFunc(before, after, func(a, b Binding) bool { return a.Spec == b.Spec }) {
		return new(compared)
	}
	key, _ := json.Marshal(own) // API types always marshal.
	key = fmt.Appendln(key, own != nil && isService(own.Destination(c.config.Logger), name, namespace))
	for side, bindings := range [][]Binding{byRank(before), byRank(after)} {
		for _, b := range bindings {
			// The service and its namespace matter only to a sink that names them.
			sink, deadLetterSink := b.Logger().Destination(c.config.Logger), b.Logger().DeadLetterSink()
			key = fmt.Appendln(key, side, b.Namespace, b.Name, isService(sink, name, namespace),
				namesNamespace(sink, namespace), namesNamespace(deadLetterSink, namespace))
		}
	}
	result := c.compared[string(key)]
	if result == nil {
		result = &compared{before: resolve(before), after: resolve(after), estimates: map[string]Change{}}
		result.change = compare(result.before, result.after)
		result.readsModel = !reflect.DeepEqual(result.before.attributeInputs(), result.after.attributeInputs())
		c.compared[string(key)] = result
	}
	return result
}

// resolve returns what the sidecars are told, as if the model had no annotations and labels.
func (c *Comparison) resolve(m Model, d Decision) resolved {
	if m.Logger == nil || isService(m.Logger.Destination(c.config.Logger), m.Service, m.Namespace) {
		return resolved{}
	}
	r := resolved{winner: d.Winner, sink: NewSink(m.Logger.Destination(c.config.Logger), m.Namespace, m.Sink)}
	if destination := m.Logger.DeadLetterSink(); destination != nil {
		r.deadLetterSink = NewSink(destination, m.Namespace, m.DeadLetterSink)
	}
	r.restrictions = slices.Concat(d.Restrictions, NewRestrictions("config-logger", c.config.Logger.Restrictions()))
	r.ignored = append(d.Overruled.NotMetBy(r.restrictions).Strings(), d.IgnoredAttributes()...)
	union := r.restrictions.Union().Union(m.Logger.Restrictions())

	// A proposed binding has no status yet, so the stored one's must make no difference.
	m.MetadataSource, m.Sink, m.DeadLetterSink, m.SinkRefused = metadata.Object{}, nil, nil, false
	r.settings, _ = m.Settings(c.config)
	switch {
	case r.settings == nil && union.IsZero():
		// The logger is invalid, and its sidecars keep their last settings. Under a restriction, they stop logging.
		r.settings = &agentconfig.Settings{Mode: m.Logger.Mode, Paths: m.Logger.Paths, UsageEvents: m.Logger.UsageEvents}
	case r.settings != nil && r.settings.Payload == agentconfig.PayloadNone && !union.OmitsBodies:
		ban := agentconfig.Restrictions{OmitsBodies: true}
		r.restrictions = append(r.restrictions, NewRestrictions("place of rules that are too large", ban)...)
	}

	r.unrestricted = m
	r.unrestricted.Logger, r.unrestricted.Restrictions = new(*m.Logger), nil
	r.unrestricted.Logger.EventSpec = m.Logger.WithoutRestrictions()
	return r
}

// attributeInputs returns what decides which annotations and labels become attributes, and whether they fit.
func (r resolved) attributeInputs() []any {
	if r.settings == nil {
		return nil
	}
	m := r.unrestricted
	return []any{m.Logger.MetadataAnnotations, m.Logger.Metadata, m.Amendments, r.settings.Profile, r.settings.Attributes}
}

// addAttributes completes the Change of one service. With lacksValues, source may not have all of its annotations.
func (c *Comparison) addAttributes(result *compared, source metadata.Object, lacksValues bool) Change {
	if result.before.settings == nil || result.after.settings == nil {
		return result.change
	}
	if !c.Estimates || !result.readsModel {
		return c.resolveAttributes(result, source, lacksValues)
	}
	filled, isShort := outline(source, slices.Concat(result.before.listedKeys(), result.after.listedKeys()))
	if !isShort {
		return c.resolveAttributes(result, source, lacksValues)
	}
	key := fmt.Sprint(filled, lacksValues)
	if _, isKnown := result.estimates[key]; !isKnown {
		result.estimates[key] = c.resolveAttributes(result, filled, lacksValues)
	}
	return result.estimates[key]
}

func (c *Comparison) resolveAttributes(result *compared, source metadata.Object, lacksValues bool) Change {
	// Rules for redaction are costly to resolve, and decide no attribute.
	unrestricted := config.Config{Agent: c.config.Agent, Logger: new(*c.config.Logger)}
	unrestricted.Logger.Redact = agentconfig.Redact{}
	if c.Estimates {
		unrestricted.Logger.DeniedValues = nil // They could match the filler of an outline.
	}
	attributes := func(r resolved) map[string]any {
		settings := r.settings
		if result.readsModel {
			r.unrestricted.MetadataSource = source
			if own, _ := r.unrestricted.Settings(&unrestricted); own != nil {
				own.Payload, settings = settings.Payload, own
			}
		}
		return sentAttributes(settings, lacksValues)
	}
	return result.change.withAttributes(attributes(result.before), attributes(result.after))
}
