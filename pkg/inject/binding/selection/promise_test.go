/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// plan describes a random binding in the manual's terms, so that the expected outcome needs none of the tested code.
type plan struct {
	Name                     string
	IsCluster, ByName        bool
	Effect                   bindingsv1beta1.Effect
	Selects                  bool
	HasSink, Redacts, OptOut bool
	// Attributes maps each listed attribute to whether the namespace has a value for it. The value is Name.
	Attributes map[string]bool
}

// world is one model with its bindings.
type world struct {
	Plans                         []plan
	IsOptedIn, IsInferenceService bool
	// DefaultSinkIn is the namespace in the default sink's reference, or "url" if that sink is a URL.
	DefaultSinkIn string
}

// outcome is what the model's sidecar does.
type outcome struct {
	Logger string
	// Held and Overruled have an entry for each restriction.
	Held, Overruled []string
	Attributes      map[string]string
}

func randomWorld(random *rand.Rand) world {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	w := world{
		IsOptedIn: !oneIn(5), IsInferenceService: oneIn(3),
		DefaultSinkIn: []string{"", "", "team", "other", "url"}[random.IntN(5)],
	}
	for _, i := range random.Perm(10)[:random.IntN(7)] {
		p := plan{
			Name: fmt.Sprint("b", i), IsCluster: oneIn(2), Selects: !oneIn(6), Redacts: oneIn(2), OptOut: oneIn(4),
			Effect:     []bindingsv1beta1.Effect{"", "", "Log", "Amend", "Amend"}[random.IntN(5)],
			Attributes: make(map[string]bool),
		}
		p.ByName = !p.IsCluster && oneIn(2)
		p.HasSink = p.Effect != "Amend" && oneIn(3)
		for range random.IntN(3) {
			p.Attributes[[]string{"cost", "site", "team"}[random.IntN(3)]] = !oneIn(4)
		}
		w.Plans = append(w.Plans, p)
	}
	return w
}

func (p plan) onlyRestricts() bool {
	return p.Redacts && !p.HasSink && len(p.Attributes) == 0
}

func (p plan) amends() bool {
	return p.Effect == "Amend" || (p.Effect == "" && p.IsCluster && p.onlyRestricts())
}

// rank sorts first for the binding that takes precedence.
func (p plan) rank() string {
	switch {
	case p.onlyRestricts() && p.IsCluster:
		return "5" + p.Name
	case p.onlyRestricts():
		return "4" + p.Name
	case p.IsCluster:
		return "1" + p.Name
	case p.ByName:
		return "2" + p.Name
	default:
		return "3" + p.Name
	}
}

func (p plan) restrictions() (restrictions []string) {
	if p.Redacts {
		restrictions = append(restrictions, "field "+p.Name)
	}
	if p.OptOut {
		restrictions = append(restrictions, "header "+p.Name)
	}
	return restrictions
}

// ownLogger is the logger of an InferenceService.
var ownLogger = plan{Name: "own", Attributes: map[string]bool{"team": true}}

// expect follows the promises of selection.Namespace and of the manual.
func (w world) expect() outcome {
	selected := slices.DeleteFunc(slices.Clone(w.Plans), func(p plan) bool {
		if w.IsInferenceService {
			return !p.Selects || (!p.IsCluster && !p.amends()) || (!w.IsOptedIn && !(p.IsCluster && p.amends()))
		}
		return !p.Selects || !w.IsOptedIn
	})
	slices.SortFunc(selected, func(a, b plan) int { return strings.Compare(a.Name, b.Name) })

	logger := ownLogger
	if !w.IsInferenceService {
		loggers := slices.DeleteFunc(slices.Clone(selected), plan.amends)
		if len(loggers) == 0 {
			return outcome{}
		}
		logger = slices.MinFunc(loggers, func(a, b plan) int { return strings.Compare(a.rank(), b.rank()) })
	}
	goesToTeam := !logger.HasSink && (w.DefaultSinkIn == "" || w.DefaultSinkIn == "team")
	yields := func(p plan) bool { return !p.IsCluster && logger.IsCluster && !goesToTeam }

	want := outcome{Logger: logger.Name, Attributes: make(map[string]string)}
	sources := []plan{logger}
	for _, p := range selected {
		if yields(p) {
			want.Overruled = append(want.Overruled, p.restrictions()...)
			continue
		}
		want.Held = append(want.Held, p.restrictions()...)
		if p.amends() {
			sources = append(sources, p)
		}
	}
	isTaken := make(map[string]bool)
	for _, isCluster := range []bool{true, false} {
		for _, p := range sources {
			for name, hasValue := range p.Attributes {
				if p.IsCluster != isCluster || isTaken[name] {
					continue
				}
				isTaken[name] = true
				if hasValue {
					want.Attributes[name] = p.Name
				}
			}
		}
	}
	slices.Sort(want.Held)
	slices.Sort(want.Overruled)
	return want
}

// logger returns the plan's logger, and adds the values of its attributes to the namespace's labels.
func (p plan) logger(namespaceLabels map[string]string) *v1beta1.LoggerSpec {
	logger := new(v1beta1.LoggerSpec)
	if p.HasSink {
		logger.URL = apis.HTTP("audit")
	}
	if p.Redacts {
		logger.Redact = &loggerspec.Redact{Fields: []string{p.Name}}
	}
	if p.OptOut {
		logger.PayloadOptOutHeader = p.Name
	}
	for _, name := range slices.Sorted(maps.Keys(p.Attributes)) {
		key := p.Name + "/" + name
		logger.Metadata = append(logger.Metadata, loggerspec.MetadataSource{Attribute: name, NamespaceLabel: key})
		if p.Attributes[name] {
			namespaceLabels[key] = p.Name
		}
	}
	return logger
}

func (p plan) binding(modelName string, namespaceLabels map[string]string) selection.Binding {
	spec := bindingsv1beta1.CommonSpec{Effect: p.Effect, Logger: p.logger(namespaceLabels)}
	selector := new(metav1.LabelSelector)
	if !p.Selects {
		modelName, selector.MatchLabels = "another", map[string]string{"app": "another"}
	}
	if p.IsCluster {
		b := &bindingsv1beta1.ClusterLoggerBinding{ObjectMeta: metav1.ObjectMeta{Name: p.Name}}
		b.Spec.CommonSpec, b.Spec.Selector = spec, selector
		return selection.FromClusterBinding(b)
	}
	b := &bindingsv1beta1.LoggerBinding{ObjectMeta: metav1.ObjectMeta{Name: p.Name, Namespace: "team"}}
	b.Spec.CommonSpec, b.Spec.Subject.Selector = spec, selector
	if p.ByName {
		b.Spec.Subject.Name, b.Spec.Subject.Selector = modelName, nil
	}
	return selection.FromLoggerBinding(b)
}

// run decides with the tested code, and resolves the sidecar's settings.
func (w world) run(t *testing.T) outcome {
	t.Helper()
	namespace := &metav1.ObjectMeta{Name: "team", Labels: map[string]string{bindings.IncludeLabelKey: fmt.Sprint(w.IsOptedIn)}}
	var all []selection.Binding
	for _, p := range w.Plans {
		all = append(all, p.binding("model", namespace.Labels))
	}
	var defaultSink *duckv1.KReference
	if w.DefaultSinkIn != "url" {
		defaultSink = &duckv1.KReference{Namespace: w.DefaultSinkIn}
	}
	n := selection.NewNamespace(namespace, all, defaultSink)

	model := metav1.ObjectMeta{Name: "model"}
	got, logger := outcome{Logger: ownLogger.Name}, ownLogger.logger(namespace.Labels)
	decision := n.DecideComponent(&v1beta1.InferenceService{ObjectMeta: model}, v1beta1.PredictorComponent)
	if !w.IsInferenceService {
		if decision = n.Decide(&model); decision.Winner == nil {
			return outcome{}
		}
		got.Logger, logger = decision.Winner.Name, decision.Winner.Logger()
	}

	policy := loggerspec.DefaultPolicy()
	policy.Restrictions, policy.Amendments = decision.Restrictions.Union(), decision.Amendments
	settings, problems := loggerspec.Resolve(logger.ToSpec(), metadata.Object{NamespaceLabels: namespace.Labels}, policy)
	if settings == nil {
		t.Fatalf("%+v: got no settings: %v", w, problems)
	}
	got.Held, got.Overruled = list(settings.Restrictions()), list(decision.Overruled.Union())
	got.Attributes = settings.Metadata
	return got
}

func list(restrictions agentconfig.Restrictions) (entries []string) {
	for _, source := range restrictions.Redact {
		for _, field := range source.Fields {
			entries = append(entries, "field "+field)
		}
	}
	for _, header := range restrictions.OptOutHeaders {
		entries = append(entries, "header "+header)
	}
	slices.Sort(entries)
	return entries
}

func TestPromisesHoldForRandomBindings(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 179))
	var logged, overruled, amended int
	for range 1500 {
		w := randomWorld(random)
		got := w.run(t)
		if diff := cmp.Diff(w.expect(), got); diff != "" {
			t.Fatalf("%+v: unexpected outcome (-want, +got): %s", w, diff)
		}

		slices.Reverse(w.Plans)
		if diff := cmp.Diff(got, w.run(t)); diff != "" {
			t.Fatalf("%+v: the outcome depends on the order: %s", w, diff)
		}

		// An amendment only adds.
		w.Plans = slices.DeleteFunc(w.Plans, plan.amends)
		without := w.run(t)
		isLost := func(restriction string) bool { return !slices.Contains(got.Held, restriction) }
		if without.Logger != got.Logger || slices.ContainsFunc(without.Held, isLost) {
			t.Fatalf("%+v: got %+v with the amendments, and %+v without", w, got, without)
		}

		logged += min(1, len(got.Logger))
		overruled += min(1, len(got.Overruled))
		if !maps.Equal(got.Attributes, without.Attributes) {
			amended++
		}
	}
	if min(logged, overruled, amended) < 50 {
		t.Errorf("got %d logged, %d overruled and %d amended models, want at least 50 of each", logged, overruled, amended)
	}
}
