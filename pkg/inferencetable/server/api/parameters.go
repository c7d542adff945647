/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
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

// idParameters belong to the filter, and are the only options that may be repeated.
var idParameters = []string{idParameter, derivedFromParameter}

// parameters are the URL parameters of a request: a filter, and the options of the route.
type parameters struct {
	filter        table.Filter
	options       url.Values
	allowsUnknown bool
}

// parseParameters splits a query string into a filter and options. It rejects options that the route does not allow.
func parseParameters(method, rawQuery string, allowedOptions []string) (parameters, error) {
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return parameters{}, table.Invalidf("invalid query string: %w", err)
	}

	parsed := parameters{options: make(url.Values)}
	for name, list := range values {
		isList := slices.Contains(idParameters, name)
		switch {
		case name == table.WithoutParameter, !strings.HasPrefix(name, "_") && name != maxDeleteParameter:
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
	parsed.filter.IDs, parsed.filter.DerivedFrom = parsed.options[idParameter], parsed.options[derivedFromParameter]
	return parsed, cmp.Or(err, options{flagOption(allowUnknownParameter, &parsed.allowsUnknown)}.decode(parsed.options))
}

// resolve expands abbreviated IDs in the filter, and checks that the filter's fields exist.
func (p *parameters) resolve(ctx context.Context, querier table.Querier) error {
	if err := p.resolveShortIDs(ctx, querier); err != nil {
		return err
	}
	return p.checkFields(ctx, querier)
}

// resolveShortIDs expands abbreviated IDs, unless the client has already resolved them against all servers.
func (p *parameters) resolveShortIDs(ctx context.Context, querier table.Querier) (err error) {
	if !p.allowsUnknown {
		p.filter, err = table.ResolveShortIDs(ctx, querier, p.filter)
	}
	return err
}

// checkFields refuses a filter with an unknown field, unless the client allows that.
func (p parameters) checkFields(ctx context.Context, querier table.Querier) error {
	if p.allowsUnknown {
		return nil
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
	}
	if len(conditions)+len(filter.Exclusions) > 0 {
		// Skip the server's field check: the caller checks against all servers, and this one may not know the field.
		values.Set(allowUnknownParameter, "true")
	}
	return values, nil
}
