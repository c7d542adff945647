/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// MaxServices bounds the result of [Detector.Services].
	MaxServices = 200
	// maxGroups bounds the groups of exchanges that are examined, because clients choose the names of models.
	maxGroups = 25 * MaxServices
	// To decide whether a service is predictive, its newest probeExchanges are read, and then about as many from each of
	// its probeKinds most common kinds of request.
	probeExchanges = 20
	probeKinds     = 20
)

// Service is one predictive model of one tenant: a group of exchanges that are expected to share their features. A
// field is empty if the exchanges lack that attribute.
type Service struct {
	Namespace string `json:"namespace,omitempty"`
	// Team is set only with [Detector.TeamBy].
	Team      string `json:"team,omitempty"`
	Name      string `json:"name,omitempty"`
	Component string `json:"component,omitempty"`
	Model     string `json:"model,omitempty"`

	// Exchanges counts the service's exchanges that matched the filter passed to [Detector.Services].
	Exchanges int `json:"-"`
	// Filter is the filter passed to [Detector.Services], narrowed to this service, and without its time range.
	Filter table.Filter `json:"-"`

	teamBy string
	// isOnlyModel is true if Model is the service's only model, so that exchanges without a model name belong to it.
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

// includes reports whether an exchange belongs to the service. Filter alone can match too much: it cannot select an
// empty field, so it excludes only the other values that Services saw.
func (s Service) includes(x *table.Exchange) bool {
	isOfTenant := x.Namespace == s.Namespace && (s.teamBy == "" || x.Metadata[s.teamBy] == s.Team)
	isImplied := x.Model == "" && s.isOnlyModel
	isOfModel := x.Model == s.Model || isImplied
	return isOfTenant && x.Service == s.Name && x.Component == s.Component && isOfModel
}

// existenceFilter selects the exchanges that prove that a model exists: those with a status other than 404, in the
// filter's period or the HistoryDays before. Thus a client's misspelled name creates no model, and a model that has
// begun to answer 404 stays listed.
func existenceFilter(filter table.Filter) table.Filter {
	if !filter.Since.IsZero() {
		filter.Since = filter.Since.AddDate(0, 0, -HistoryDays)
	}
	return filter.Without("status", "404")
}

// lendNames sets the service's newest featurenames attribute on an exchange that lacks the attribute. Otherwise, once
// an owner names the features, all the earlier, unnamed features would seem to have vanished.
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
	// IsTruncated is true if a limit ended the search, so that services may be missing from the list.
	IsTruncated bool
	Unreadable  table.UnreadableFiles
}

// Services returns the predictive models with an exchange that matches the filter. To classify a service, it reads the
// bodies of a few of its exchanges, unless paths or finish reasons already identify an LLM or an AI agent.
func (d *Detector) Services(ctx context.Context, filter table.Filter) (*ServiceList, error) {
	count, err := table.Count(ctx, d.Querier, filter)
	if err != nil {
		return nil, fmt.Errorf("count requests: %w", err)
	}

	all := Service{Exchanges: count.Exchanges, Filter: filter, teamBy: d.TeamBy}
	f := &serviceFinder{querier: d.Querier}
	err = f.find(ctx, all)
	if err == nil && f.isTruncated {
		// Search again with an equal quota per tenant. The first search used none, as quotas can leave capacity unused.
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

// serviceField is a [table.Field] whose values distinguish services.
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

// serviceFinder holds the state of one search for services.
type serviceFinder struct {
	querier table.Querier
	// sharesRoom is true if maxGroups and MaxServices are divided equally among subgroups such as namespaces, so that a
	// tenant with many models cannot crowd out the other tenants.
	sharesRoom bool

	groups      int
	services    []Service
	isTruncated bool
	unreadable  table.UnreadableFiles
}

// quota limits how many groups of exchanges a serviceFinder may examine in total, and how many services it may find.
type quota struct {
	groups, services int
}

func (f *serviceFinder) find(ctx context.Context, all Service) error {
	if all.Exchanges == 0 {
		return nil
	}
	return f.split(ctx, all, serviceFields(all.teamBy), quota{groups: maxGroups, services: MaxServices})
}

// share returns the quota for searching the next subgroup of exchanges, such as one namespace. With sharesRoom, the
// unused part of total is divided equally among the remaining subgroups, whose number is parts. Each gets at least
// enough to find one service, if total allows.
func (f *serviceFinder) share(total quota, parts, fields int) quota {
	if !f.sharesRoom {
		return total
	}
	return quota{
		groups:   min(f.groups+max((total.groups-f.groups)/parts, fields), total.groups),
		services: min(len(f.services)+max((total.services-len(f.services))/parts, 1), total.services),
	}
}

// split searches a group of exchanges for services. It divides the group by the values of fields[0], such as the
// namespace, and recurses into each subgroup with the remaining fields, the largest subgroup first.
func (f *serviceFinder) split(ctx context.Context, group Service, fields []serviceField, limit quota) error {
	hasEnoughServices := f.isTruncated && len(f.services) >= limit.services
	if f.groups >= limit.groups || hasEnoughServices {
		f.isTruncated = true
		return nil
	}
	f.groups++
	// Skip a group with only LLM calls. Test the whole table first, and then each service and each of its models.
	if isWholeTable := f.groups == 1; isWholeTable || len(fields) <= 1 {
		if isLLM, err := f.hasOnlyLLMCalls(ctx, group); err != nil || isLLM {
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
			rest.Filter = rest.Filter.Without(field.name, count.Values[0])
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

// resolveModels returns names without the models that do not exist, as existenceFilter defines it. If the exchanges
// without a model name can belong to only one model, it sets group.Model to that model, and returns no names.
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

	// KServe's logger sends no path, so only a successful response names the model. Failed and unanswered requests thus
	// belong to the only known model, unless a request also succeeded without naming that model.
	model := known.Groups[0].Values[0]
	others := existenceFilter(group.Filter).Without("model", model)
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

// hasOnlyLLMCalls reports whether all of a group's exchanges go to LLMs or AI agents, based on their path or finish
// reason. A call that neither identifies, such as a failure on a custom path, counts as an LLM call if another call to
// the same endpoint and model has a finish reason.
func (f *serviceFinder) hasOnlyLLMCalls(ctx context.Context, group Service) (bool, error) {
	fields := []string{"path", "namespace", "service", "component", "model", "finish_reason"}
	result, err := f.querier.Aggregate(ctx, table.AggregateQuery{Filter: group.Filter, GroupBy: fields})
	f.unreadable.Add(result.Unreadable...)
	if err != nil || len(result.Others) > 0 {
		return false, err
	}
	generates := make(map[[5]string]bool)
	// Iterate backwards, so that an endpoint's calls with a finish reason are seen before its calls without one.
	for _, calls := range slices.Backward(result.Groups) {
		endpoint, namesModel, hasFinished := [5]string(calls.Values), calls.Values[4] != "", calls.Values[5] != ""
		generates[endpoint] = generates[endpoint] || hasFinished
		decoder := payload.ForPath(endpoint[0])
		isGenerationEndpoint := namesModel && generates[endpoint]
		isLLM := decoder.Family() == payload.FamilyLLM || hasFinished || isGenerationEndpoint
		isConversational := isLLM || decoder.Family() == payload.FamilyAIAgent
		if contents.Predicts(decoder) || !isConversational {
			return false, nil
		}
	}
	return true, nil
}

// probe adds the group to the services if one of its exchanges uses a predictive protocol or decodes to rows.
func (f *serviceFinder) probe(ctx context.Context, group Service, maxServices int) error {
	var reader rows.Reader
	for query, err := range f.probeQueries(ctx, existenceFilter(group.Filter)) {
		if err != nil {
			return err
		}
		query.Projection = table.WithoutTexts
		for x, err := range table.SkipUnreadable(f.querier.Select(ctx, query), &f.unreadable) {
			if err != nil {
				return err
			}
			if !group.includes(x) {
				continue
			}
			group.featureNames = cmp.Or(group.featureNames, x.Metadata[table.FeatureNamesAttribute])
			if x.Decoder().Family() == payload.FamilyPredictive || x.Rows(&reader).Count > 0 {
				f.add(group, maxServices)
				return nil
			}
		}
	}
	return nil
}

// probeQueries yields the queries with which probe looks for a prediction, the cheapest first.
func (f *serviceFinder) probeQueries(ctx context.Context, filter table.Filter) iter.Seq2[table.Query, error] {
	return func(yield func(table.Query, error) bool) {
		// Try one exchange first, which usually decides. The query engine reads as many at once as the limit allows.
		for _, limit := range []int{1, probeExchanges} {
			if !yield(table.Query{Filter: filter, Limit: limit}, nil) {
				return
			}
		}

		// Polls, malformed requests and callers that opt out can outnumber the predictions. They differ from predictions
		// in one of these fields, so sample each combination of values separately.
		fields := []string{"path", "failed", "request_omitted"}
		candidates := filter.Without("request_bytes", "0").Without("finish_reason", table.AnyValue)
		kinds, err := f.querier.Aggregate(ctx, table.AggregateQuery{Filter: candidates, GroupBy: fields})
		if err != nil {
			yield(table.Query{}, err)
			return
		}
		f.unreadable.Add(kinds.Unreadable...)
		slices.SortStableFunc(kinds.Groups, func(a, b table.Group) int { return cmp.Compare(b.Exchanges, a.Exchanges) })
		for _, kind := range kinds.Groups[:min(len(kinds.Groups), probeKinds)] {
			query := table.Query{Filter: candidates, Sample: table.Sample{To: min(probeExchanges/float64(kind.Exchanges), 1)}}
			for i, field := range fields {
				if kind.Values[i] == "" {
					query.Filter = query.Filter.Without(field, table.AnyValue)
				} else {
					query.Filter = query.Filter.With(field, kind.Values[i])
				}
			}
			if !yield(query, nil) {
				return
			}
		}
	}
}

func (f *serviceFinder) add(service Service, maxServices int) {
	if len(f.services) >= maxServices {
		f.isTruncated = true
		return
	}
	service.Filter = Period{}.Restrict(service.Filter)
	f.services = append(f.services, service)
}
