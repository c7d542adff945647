/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// option binds a URL parameter to a field of a query. The client and the server share each list of options.
type option struct {
	name string
	// text is the value that the client sends. A blank one is left out.
	text string
	// set parses a value into the field.
	set func(text string) error
}

type options []option

func queryOptions(query *table.Query) options {
	// The position depends on the sort, which is therefore parsed first.
	parsePosition := func(text string) (table.Position, error) { return query.Sort.ParsePosition(text) }
	return options{
		projectionOption(&query.Projection),
		countOption(limitParameter, &query.Limit),
		flagOption(oldestFirstParameter, &query.OldestFirst),
		flagOption(skipPendingParameter, &query.SkipPending),
		flagOption(scoresParameter, &query.WithScores),
		valueOption(sortParameter, &query.Sort, table.Sort.String, table.ParseSort),
		valueOption(sampleParameter, &query.Sample, table.Sample.String, table.ParseSample),
		pointerOption(afterParameter, &query.After, query.Sort.FormatPosition, parsePosition),
	}
}

func searchOptions(query *table.SearchQuery) options {
	return append(queryOptions(&query.Query), flagOption(includeResentParameter, &query.IncludeResent))
}

func aggregateOptions(query *table.AggregateQuery) options {
	return options{
		engineOption(&query.Filter.Engine),
		listOption(groupByParameter, &query.GroupBy),
		textOption(stepParameter, &query.Step),
		textOption(timeZoneParameter, &query.TimeZone),
		listOption(sumsParameter, &query.Sums),
		listOption(histogramsParameter, &query.Histograms),
		flagOption(weightedParameter, &query.IsWeighted),
		flagOption(unsearchedParameter, &query.CountsUnsearched),
		flagOption(checkIDsParameter, &query.ChecksIDs),
		countOption(limitParameter, &query.Limit),
	}
}

func conversationOptions(query *table.ConversationQuery) options {
	return options{
		countOption(limitParameter, &query.Limit),
		flagOption(scoresParameter, &query.WithScores),
		pointerOption(beforeParameter, &query.Before, table.Key.String, table.ParseKey),
		pointerOption(asOfParameter, &query.AsOf, table.Key.String, table.ParseKey),
	}
}

func eraseOptions(request *erasure.Request) options {
	parseLimit := func(text string) (int, error) { return parseCount(maxDeleteParameter, text) }
	return options{
		textOption(reasonParameter, &request.Reason),
		flagOption(allServersParameter, &request.AllServers),
		listOption(allowAnonymousParameter, &request.AllowedAnonymous),
		flagOption(allowLinkedParameter, &request.AllowsLinked),
		listOption(allowMissingKeyParameter, &request.AllowedMissingKeys),
		flagOption(allowOpaqueParameter, &request.AllowsOpaqueBodies),
		pointerOption(maxDeleteParameter, &request.MaxDelete, strconv.Itoa, parseLimit),
	}
}

func internalEraseOptions(request *erasure.Request) options {
	return append(eraseOptions(request),
		flagOption(skipCascadeParameter, &request.SkipsCascade),
		flagOption(cascadeIncompleteParameter, &request.IsCascadeIncomplete))
}

// names returns the names of the options, and some more.
func (o options) names(more ...string) []string {
	for _, option := range o {
		more = append(more, option.name)
	}
	return more
}

func (o options) encode() url.Values {
	values := make(url.Values)
	for _, option := range o {
		if strings.TrimSpace(option.text) != "" {
			values.Set(option.name, option.text)
		}
	}
	return values
}

// decode sets the fields whose parameters are present. The others keep their values.
func (o options) decode(values url.Values) error {
	for _, option := range o {
		if values.Has(option.name) {
			if err := option.set(values.Get(option.name)); err != nil {
				return err
			}
		}
	}
	return nil
}

func newOption[T any](name string, field *T, text string, parse func(string) (T, error)) option {
	return option{name: name, text: text, set: func(text string) (err error) {
		*field, err = parse(text)
		return err
	}}
}

// valueOption binds a field that is not sent if it is zero.
func valueOption[T comparable](name string, field *T, format func(T) string, parse func(string) (T, error)) option {
	if *field == *new(T) {
		return newOption(name, field, "", parse)
	}
	return newOption(name, field, format(*field), parse)
}

// pointerOption binds a field that is nil without the parameter.
func pointerOption[T any](name string, field **T, format func(T) string, parse func(string) (T, error)) option {
	return valueOption(name, field, func(value *T) string { return format(*value) }, func(text string) (*T, error) {
		value, err := parse(text)
		return &value, err
	})
}

func textOption[T ~string](name string, field *T) option {
	return newOption(name, field, string(*field), func(text string) (T, error) { return T(text), nil })
}

func listOption(name string, field *[]string) option {
	split := func(text string) ([]string, error) { return strings.Split(text, ","), nil }
	return newOption(name, field, strings.Join(*field, ","), split)
}

func flagOption(name string, field *bool) option {
	return valueOption(name, field, strconv.FormatBool, func(text string) (bool, error) {
		if text != "true" && text != "false" {
			return false, table.Invalidf("invalid %s %q: must be true or false", name, text)
		}
		return text == "true", nil
	})
}

func countOption(name string, field *int) option {
	return newOption(name, field, strconv.Itoa(*field), func(text string) (int, error) { return parseCount(name, text) })
}

func parseCount(name, text string) (int, error) {
	count, err := strconv.Atoi(text)
	if err != nil || count < 0 {
		return 0, table.Invalidf("invalid %s %q: must be an integer that is not negative", name, text)
	}
	return count, nil
}

func engineOption(field *table.Engine) option {
	return option{engineParameter, field.String(), func(text string) error { return field.UnmarshalText([]byte(text)) }}
}

func projectionOption(field *table.Projection) option {
	return newOption(projectionParameter, field, string(*field), func(text string) (table.Projection, error) {
		known := []table.Projection{table.WithoutBodies, table.WithoutTexts, table.ShortColumns}
		if !slices.Contains(known, table.Projection(text)) {
			return "", table.Invalidf("invalid %s %q: must be %s, %s or %s",
				projectionParameter, text, known[0], known[1], known[2])
		}
		return table.Projection(text), nil
	})
}
