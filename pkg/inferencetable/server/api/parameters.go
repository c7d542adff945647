/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

const (
	// maxQueryBytes is the longest query string that a client sends in a URL. Proxies allow 8 KiB for the request line.
	maxQueryBytes = 7 << 10
	// maxFormBytes bounds the parameters in a body.
	maxFormBytes = 8 << 20
)

// parameters are the URL parameters of a request: a filter, and the options of the route.
type parameters struct {
	filter  table.Filter
	options url.Values
}

// parseParameters splits a query string into a filter and options. It rejects options that the route does not allow.
func parseParameters(method, rawQuery string, allowedOptions []string) (parameters, error) {
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return parameters{}, table.Invalidf("invalid query string: %w", err)
	}

	parsed := parameters{options: make(url.Values)}
	for name, list := range values {
		isList := name == idParameter || name == derivedFromParameter
		switch {
		case !strings.HasPrefix(name, "_") && name != maxDeleteParameter:
			continue
		case name != allowUnknownParameter && !slices.Contains(allowedOptions, name):
			return parameters{}, table.Invalidf("unknown parameter %q: see %s/openapi.yaml", name, Prefix)
		case !isList && (len(list) != 1 || strings.TrimSpace(list[0]) == ""):
			return parameters{}, table.Invalidf("invalid parameter %q: must appear once, with a value", name)
		}
		parsed.options[name] = list
		delete(values, name)
	}

	parse := table.ParseFilter
	if method == http.MethodDelete {
		parse = erasure.ParseFilter
	}
	parsed.filter, err = parse(values, time.Now().UTC())
	return parsed, err
}

// resolve expands abbreviated IDs in the filter, and checks that the filter's fields exist.
func (p *parameters) resolve(ctx context.Context, querier table.Querier) error {
	if err := p.resolveShortIDs(ctx, querier); err != nil {
		return err
	}
	return p.checkFields(ctx, querier)
}

// resolveShortIDs expands abbreviated IDs, unless the client has already resolved them against all servers.
func (p *parameters) resolveShortIDs(ctx context.Context, querier table.Querier) error {
	isChecked, err := p.flag(allowUnknownParameter)
	if err == nil && !isChecked {
		p.filter, err = table.ResolveShortIDs(ctx, querier, p.filter)
	}
	return err
}

// checkFields refuses a filter with an unknown field, unless the client allows that.
func (p parameters) checkFields(ctx context.Context, querier table.Querier) error {
	isAllowed, err := p.flag(allowUnknownParameter)
	if err != nil || isAllowed {
		return err
	}
	return table.CheckFields(ctx, querier, p.filter)
}

// encodeFilter converts a filter to URL parameters. It fails rather than drop a restriction that a URL cannot express.
func encodeFilter(filter table.Filter) (url.Values, error) {
	if filter.Scope != nil {
		return nil, table.Invalidf("a filter with a scope cannot be sent to a table server")
	}
	if filter.HasIDs() {
		return nil, table.Invalidf("a filter with a list of IDs cannot be sent to a table server")
	}
	conditions := filter.Conditions()
	filter.Where, filter.Comparisons = nil, nil
	values := filter.Values()
	for _, condition := range conditions {
		if field := condition.ParsedField(); field.IsMetadata() {
			condition.Field = table.MetadataField(field.MetadataKey)
		}
		name, value := condition.Parameter()
		if table.ParameterComparison(name, value) != condition {
			return nil, table.Invalidf("invalid condition %.100q: it has more than one operator, or none", condition)
		}
		values.Add(name, value)
		// Skip the server's field check: the caller checks against all servers, and this one may not know the field.
		values.Set(allowUnknownParameter, "true")
	}
	return values, nil
}

var queryOptions = []string{
	afterParameter, limitParameter, oldestFirstParameter, projectionParameter, sampleParameter, skipPendingParameter,
	sortParameter, scoresParameter, idParameter, derivedFromParameter,
}

func encodeQueryOptions(query table.Query) url.Values {
	values := make(url.Values)
	values.Set(limitParameter, strconv.Itoa(query.Limit))
	values.Set(oldestFirstParameter, strconv.FormatBool(query.OldestFirst))
	values.Set(skipPendingParameter, strconv.FormatBool(query.SkipPending))
	if query.WithScores {
		values.Set(scoresParameter, "true")
	}
	if query.Projection != table.AllColumns {
		values.Set(projectionParameter, string(query.Projection))
	}
	if query.Sort != (table.Sort{}) {
		values.Set(sortParameter, query.Sort.String())
	}
	if query.Sample != (table.Sample{}) {
		values.Set(sampleParameter, query.Sample.String())
	}
	if query.After != nil {
		values.Set(afterParameter, query.Sort.FormatPosition(*query.After))
	}
	return values
}

func (p parameters) query() (table.Query, error) {
	query := table.Query{Filter: p.filter, Projection: table.Projection(p.options.Get(projectionParameter))}
	projections := []table.Projection{table.AllColumns, table.WithoutBodies, table.WithoutTexts, table.ShortColumns}
	if !slices.Contains(projections, query.Projection) {
		return table.Query{}, table.Invalidf("invalid %s %q: must be %s, %s or %s",
			projectionParameter, query.Projection, table.WithoutBodies, table.WithoutTexts, table.ShortColumns)
	}

	query.Filter.IDs = p.options[idParameter]
	query.Filter.DerivedFrom = p.options[derivedFromParameter]
	var err error
	if query.Limit, err = p.count(limitParameter, 0); err != nil {
		return table.Query{}, err
	}
	if query.OldestFirst, err = p.flag(oldestFirstParameter); err != nil {
		return table.Query{}, err
	}
	if query.SkipPending, err = p.flag(skipPendingParameter); err != nil {
		return table.Query{}, err
	}
	if query.WithScores, err = p.flag(scoresParameter); err != nil {
		return table.Query{}, err
	}
	if query.Sort, err = table.ParseSort(p.options.Get(sortParameter)); err != nil {
		return table.Query{}, err
	}
	if query.Sample, err = table.ParseSample(p.options.Get(sampleParameter)); err != nil {
		return table.Query{}, err
	}
	if p.options.Has(afterParameter) {
		after, err := query.Sort.ParsePosition(p.options.Get(afterParameter))
		if err != nil {
			return table.Query{}, err
		}
		query.After = &after
	}
	return query, nil
}

var searchOptions = append([]string{includeResentParameter}, queryOptions...)

var aggregateOptions = []string{
	engineParameter, groupByParameter, histogramsParameter, limitParameter, stepParameter, sumsParameter,
	timeZoneParameter, unsearchedParameter, weightedParameter,
}

func encodeAggregateOptions(query table.AggregateQuery) url.Values {
	values := url.Values{
		engineParameter:     {query.Filter.Engine.String()},
		groupByParameter:    {strings.Join(query.GroupBy, ",")},
		stepParameter:       {string(query.Step)},
		timeZoneParameter:   {query.TimeZone},
		sumsParameter:       {strings.Join(query.Sums, ",")},
		histogramsParameter: {strings.Join(query.Histograms, ",")},
		weightedParameter:   {strconv.FormatBool(query.IsWeighted)},
		unsearchedParameter: {strconv.FormatBool(query.CountsUnsearched)},
		limitParameter:      {strconv.Itoa(query.Limit)},
	}
	maps.DeleteFunc(values, func(_ string, list []string) bool { return list[0] == "" })
	return values
}

func (p parameters) aggregateQuery() (table.AggregateQuery, error) {
	query := table.AggregateQuery{
		Filter:     p.filter,
		GroupBy:    p.list(groupByParameter),
		Step:       table.Step(p.options.Get(stepParameter)),
		TimeZone:   p.options.Get(timeZoneParameter),
		Sums:       p.list(sumsParameter),
		Histograms: p.list(histogramsParameter),
	}
	var err error
	if query.Filter.Engine, err = p.engine(); err != nil {
		return table.AggregateQuery{}, err
	}
	if query.IsWeighted, err = p.flag(weightedParameter); err != nil {
		return table.AggregateQuery{}, err
	}
	if query.CountsUnsearched, err = p.flag(unsearchedParameter); err != nil {
		return table.AggregateQuery{}, err
	}
	if query.Limit, err = p.count(limitParameter, 0); err != nil {
		return table.AggregateQuery{}, err
	}
	return query, nil
}

func (p parameters) engine() (engine table.Engine, err error) {
	err = engine.UnmarshalText([]byte(cmp.Or(p.options.Get(engineParameter), table.EngineAuto.String())))
	return engine, err
}

// The URL parameters that an erasure accepts in the public API and in the internal API.
var (
	eraseOptions = []string{
		allServersParameter, allowAnonymousParameter, allowOpaqueParameter, maxDeleteParameter, reasonParameter,
	}
	internalEraseOptions = append([]string{skipCascadeParameter, cascadeIncompleteParameter}, eraseOptions...)
)

// eraseFlags maps the boolean parameters of an erasure to the fields of a request.
func eraseFlags(request *erasure.Request) map[string]*bool {
	return map[string]*bool{
		allServersParameter:        &request.AllServers,
		allowOpaqueParameter:       &request.AllowsOpaqueBodies,
		skipCascadeParameter:       &request.SkipsCascade,
		cascadeIncompleteParameter: &request.IsCascadeIncomplete,
	}
}

func (p parameters) eraseRequest() (erasure.Request, error) {
	request := erasure.Request{Filter: p.filter, Reason: p.options.Get(reasonParameter)}
	request.AllowedAnonymous = p.list(allowAnonymousParameter)
	for name, flag := range eraseFlags(&request) {
		var err error
		if *flag, err = p.flag(name); err != nil {
			return erasure.Request{}, err
		}
	}
	if p.options.Has(maxDeleteParameter) {
		limit, err := p.count(maxDeleteParameter, 0)
		if err != nil {
			return erasure.Request{}, err
		}
		request.MaxDelete = &limit
	}
	return request, cmp.Or(request.Validate(), request.RequireLimit(maxDeleteParameter))
}

func (p parameters) conversationQuery() (table.ConversationQuery, error) {
	const defaultLimit = 50

	limit, err := p.count(limitParameter, defaultLimit)
	if err != nil {
		return table.ConversationQuery{}, err
	}
	query := table.ConversationQuery{Filter: p.filter, Limit: limit}
	if query.WithScores, err = p.flag(scoresParameter); err != nil {
		return table.ConversationQuery{}, err
	}
	if query.Before, err = p.key(beforeParameter); err != nil {
		return table.ConversationQuery{}, err
	}
	if query.AsOf, err = p.key(asOfParameter); err != nil {
		return table.ConversationQuery{}, err
	}
	return query, nil
}

// key parses the named parameter as an exchange key. It returns nil if the parameter is absent.
func (p parameters) key(name string) (*table.Key, error) {
	if !p.options.Has(name) {
		return nil, nil
	}
	key, err := table.ParseKey(p.options.Get(name))
	return &key, err
}

func (p parameters) count(name string, defaultCount int) (int, error) {
	if !p.options.Has(name) {
		return defaultCount, nil
	}
	text := p.options.Get(name)
	count, err := strconv.Atoi(text)
	if err != nil || count < 0 {
		return 0, table.Invalidf("invalid %s %q: must be an integer that is not negative", name, text)
	}
	return count, nil
}

func (p parameters) flag(name string) (bool, error) {
	text := p.options.Get(name)
	if text != "" && text != "true" && text != "false" {
		return false, table.Invalidf("invalid %s %q: must be true or false", name, text)
	}
	return text == "true", nil
}

// list returns the elements of a parameter that are separated by commas.
func (p parameters) list(name string) []string {
	if !p.options.Has(name) {
		return nil
	}
	return strings.Split(p.options.Get(name), ",")
}
