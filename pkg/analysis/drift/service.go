/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// MaxServices bounds the result of [Detector.Services].
	MaxServices = 200
	// maxGroups bounds the groups of exchanges that are examined, because clients choose the names of models.
	maxGroups = 25 * MaxServices
	// probeExchanges is how many of its newest exchanges tell whether a service is predictive.
	probeExchanges = 20
)

// Service is one predictive model of one tenant: the exchanges that have the same features. A field is empty if the
// exchanges have no such value.
type Service struct {
	Namespace string `json:"namespace,omitempty"`
	// Team is set only with [Detector.TeamBy].
	Team      string `json:"team,omitempty"`
	Name      string `json:"name,omitempty"`
	Component string `json:"component,omitempty"`
	Model     string `json:"model,omitempty"`

	// Exchanges counts those that matched the filter of [Detector.Services].
	Exchanges int `json:"-"`
	// Filter is that filter, narrowed to this service, and without its period.
	Filter table.Filter `json:"-"`

	teamBy string
	// isOnlyModel is true if the exchanges that name no model belong to this one.
	isOnlyModel bool
	// featureNames is the newest value of the attribute featurenames.
	featureNames string
}

// String returns a name for people, such as "shop/churn (transformer, model v2)".
func (s Service) String() string {
	name := cmp.Or(s.Name, "unnamed service")
	if s.Namespace != "" {
		name = s.Namespace + "/" + name
	}
	var details []string
	if s.Component != "" && s.Component != "predictor" {
		details = append(details, s.Component)
	}
	if s.Model != "" && s.Model != s.Name {
		details = append(details, "model "+s.Model)
	}
	if s.Team != "" {
		details = append(details, "team "+s.Team)
	}
	if len(details) == 0 {
		return name
	}
	return name + " (" + strings.Join(details, ", ") + ")"
}

// includes is exact where Filter is not: a filter cannot ask for NULL, and only excludes the values that were seen.
func (s Service) includes(x *table.Exchange) bool {
	isOfTenant := x.Namespace == s.Namespace && (s.teamBy == "" || x.Metadata[s.teamBy] == s.Team)
	isOfModel := x.Model == s.Model || x.Model == "" && s.isOnlyModel
	return isOfTenant && x.Service == s.Name && x.Component == s.Component && isOfModel
}

// existenceFilter selects the exchanges that prove that a model exists, in the filter's period or its history. A client
// that misspells a name must not create a model, and a model that has begun to answer 404 must not vanish.
func existenceFilter(filter table.Filter) table.Filter {
	if !filter.Since.IsZero() {
		filter.Since = filter.Since.AddDate(0, 0, -HistoryDays)
	}
	return withComparison(filter, "status", table.NotEqual, "404")
}

func withComparison(filter table.Filter, field string, operator table.Operator, value string) table.Filter {
	comparison := table.Comparison{Field: field, Operator: operator, Value: value}
	filter.Comparisons = append(slices.Clone(filter.Comparisons), comparison)
	return filter
}

// lendNames names the features of an exchange from before the attribute was set. They would all seem to have vanished.
func (s Service) lendNames(x *table.Exchange) {
	if s.featureNames == "" || x.Metadata[table.FeatureNamesAttribute] != "" {
		return
	}
	if x.Metadata == nil {
		x.Metadata = make(map[string]string)
	}
	x.Metadata[table.FeatureNamesAttribute] = s.featureNames
}

// ServiceList is the result of [Detector.Services].
type ServiceList struct {
	// Services are in ascending order of namespace, team, name, component and model.
	Services []Service
	// IsTruncated is true if there may be more.
	IsTruncated bool
	Unreadable  table.UnreadableFiles
}

// Services returns the predictive models that have a matching exchange. It reads no body of an LLM or an agent at a
// known path, and the newest few of any other service.
func (d *Detector) Services(ctx context.Context, filter table.Filter) (*ServiceList, error) {
	count, err := table.Count(ctx, d.Querier, filter)
	if err != nil {
		return nil, fmt.Errorf("count requests: %w", err)
	}

	all := Service{Exchanges: count.Exchanges, Filter: filter, teamBy: d.TeamBy}
	f := &serviceFinder{querier: d.Querier}
	err = f.find(ctx, all)
	if err == nil && f.isTruncated {
		// Equal shares can leave room unused, so they apply only if there is not enough for all.
		f = &serviceFinder{querier: d.Querier, sharesRoom: true}
		err = f.find(ctx, all)
	}
	if err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}
	f.unreadable.Add(count.Unreadable...)
	slices.SortFunc(f.services, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Team, b.Team), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Component, b.Component), cmp.Compare(a.Model, b.Model))
	})
	return &ServiceList{Services: f.services, IsTruncated: f.isTruncated, Unreadable: f.unreadable}, nil
}

// serviceField is a [table.Field] that tells services apart.
type serviceField struct {
	name string
	set  func(*Service, string)
}

func serviceFields(teamBy string) []serviceField {
	fields := []serviceField{{"namespace", func(s *Service, value string) { s.Namespace = value }}}
	if teamBy != "" {
		fields = append(fields, serviceField{table.MetadataField(teamBy), func(s *Service, value string) { s.Team = value }})
	}
	return append(fields,
		serviceField{"service", func(s *Service, value string) { s.Name = value }},
		serviceField{"component", func(s *Service, value string) { s.Component = value }},
		serviceField{"model", func(s *Service, value string) { s.Model = value }},
	)
}

// serviceFinder is the progress of a call to Services.
type serviceFinder struct {
	querier table.Querier
	// sharesRoom keeps a tenant with many models from crowding out the others.
	sharesRoom bool

	groups      int
	services    []Service
	isTruncated bool
	unreadable  table.UnreadableFiles
}

// quota is the totals of groups and services at which the search of a group ends.
type quota struct {
	groups, services int
}

func (f *serviceFinder) find(ctx context.Context, all Service) error {
	if all.Exchanges == 0 {
		return nil
	}
	return f.split(ctx, all, serviceFields(all.teamBy), quota{groups: maxGroups, services: MaxServices})
}

// share returns the quota of the next of some parts. It suffices for one service, which takes a group per field.
func (f *serviceFinder) share(total quota, parts, fields int) quota {
	if !f.sharesRoom {
		return total
	}
	return quota{
		groups:   min(f.groups+max((total.groups-f.groups)/parts, fields), total.groups),
		services: min(len(f.services)+max((total.services-len(f.services))/parts, 1), total.services),
	}
}

// split divides a group of exchanges by the first field, the largest part first, and each part by the other fields.
func (f *serviceFinder) split(ctx context.Context, group Service, fields []serviceField, limit quota) error {
	if f.groups >= limit.groups || f.isTruncated && len(f.services) >= limit.services {
		f.isTruncated = true
		return nil
	}
	f.groups++
	if len(fields) <= 1 { // Before and after the models are told apart.
		if isLLM, err := f.hasOnlyLLMPaths(ctx, group); err != nil || isLLM {
			return err
		}
	}
	if len(fields) == 0 {
		return f.probe(ctx, group, limit.services)
	}

	field := fields[0]
	counts, err := f.values(ctx, group.Filter, field.name)
	if err != nil {
		return err
	}
	f.isTruncated = f.isTruncated || len(counts.Others) > 0
	if len(fields) == 1 {
		if counts.Groups, err = f.resolveModels(ctx, &group, counts.Groups); err != nil {
			return err
		}
	}
	rest := group
	for i, count := range counts.Groups {
		parts := len(counts.Groups) - i
		if rest.Exchanges > count.Exchanges {
			parts++ // Some exchanges may lack the field.
		}
		part := group
		part.Exchanges = count.Exchanges
		part.Filter = group.Filter.With(field.name, count.Values[0])
		field.set(&part, count.Values[0])
		if err := f.split(ctx, part, fields[1:], f.share(limit, parts, len(fields))); err != nil {
			return err
		}
		rest.Exchanges -= count.Exchanges
		if len(counts.Groups) <= MaxServices {
			rest.Filter = withComparison(rest.Filter, field.name, table.NotEqual, count.Values[0])
		}
	}
	if rest.Exchanges <= 0 {
		return nil
	}
	if len(counts.Groups) > MaxServices {
		f.isTruncated = true
		return nil
	}
	return f.split(ctx, rest, fields[1:], limit)
}

// resolveModels drops the names of models that do not exist. If the group is one model, it names it and returns none.
func (f *serviceFinder) resolveModels(ctx context.Context, group *Service, names []table.Group) ([]table.Group, error) {
	known, err := f.values(ctx, existenceFilter(group.Filter), "model")
	if err != nil {
		return nil, err
	}
	f.isTruncated = f.isTruncated || len(known.Others) > 0
	unnamed := group.Exchanges
	names = slices.DeleteFunc(names, func(name table.Group) bool {
		unnamed -= name.Exchanges
		isKnown := slices.ContainsFunc(known.Groups, func(g table.Group) bool { return g.Values[0] == name.Values[0] })
		if !isKnown {
			group.Exchanges -= name.Exchanges
		}
		return !isKnown
	})
	if unnamed == 0 || len(known.Groups) != 1 {
		return names, nil
	}

	// KServe's logger sends no path, so only a response names the model. An error does not, or is not even sent.
	model := known.Groups[0].Values[0]
	others := withComparison(existenceFilter(group.Filter), "model", table.NotEqual, model)
	outcomes, err := f.values(ctx, others, "failed")
	hasSucceeded := func(outcome table.Group) bool { return outcome.Values[0] == "false" }
	if slices.ContainsFunc(outcomes.Groups, hasSucceeded) {
		return names, err
	}
	group.Model, group.isOnlyModel = model, true
	return nil, err
}

func (f *serviceFinder) values(ctx context.Context, filter table.Filter, field string) (table.Aggregation, error) {
	counts, err := table.CountBy(ctx, f.querier, filter, field)
	f.unreadable.Add(counts.Unreadable...)
	return counts, err
}

func (f *serviceFinder) hasOnlyLLMPaths(ctx context.Context, group Service) (bool, error) {
	paths, err := f.values(ctx, group.Filter, "path")
	others := group.Exchanges
	for _, path := range paths.Groups {
		decoder := payload.ForPath(path.Values[0])
		if decoder.Family() == payload.FamilyLLM && !decoder.Predicts() || decoder.Family() == payload.FamilyAgent {
			others -= path.Exchanges
		}
	}
	return others <= 0, err
}

// probe adds the group to the services if one of its newest exchanges is predictive, even if that has no rows.
func (f *serviceFinder) probe(ctx context.Context, group Service, maxServices int) error {
	var reader rows.Reader
	// The engine reads as many exchanges at once as the limit allows, and the first one mostly decides.
	for _, limit := range []int{1, probeExchanges} {
		query := table.Query{Filter: existenceFilter(group.Filter), Projection: table.WithoutTexts, Limit: limit}
		for x, err := range table.SkipUnreadable(f.querier.Select(ctx, query), &f.unreadable) {
			if err != nil {
				return err
			}
			if group.includes(x) && (x.Decoder().Family() == payload.FamilyPredictive || x.Rows(&reader).Count > 0) {
				group.featureNames = x.Metadata[table.FeatureNamesAttribute]
				f.add(group, maxServices)
				return nil
			}
		}
	}
	return nil
}

func (f *serviceFinder) add(service Service, maxServices int) {
	if len(f.services) >= maxServices {
		f.isTruncated = true
		return
	}
	service.Filter = Period{}.Restrict(service.Filter)
	f.services = append(f.services, service)
}
