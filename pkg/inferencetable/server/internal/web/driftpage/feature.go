/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package driftpage

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// featureParameter or outputParameter names the column to show.
	featureParameter = "_feature"
	outputParameter  = "_output"
	// binParameter is the URL parameter with the index of the histogram bin whose requests are listed. By default, the
	// page lists the requests that caused the drift finding.
	binParameter = "_bin"

	maxFeatureRequests = 100
	maxValueBytes      = 200
)

func columnParameter(column drift.Column) string {
	if column.Output {
		return outputParameter
	}
	return featureParameter
}

// featureView is the page of one feature or output.
type featureView struct {
	Line             featureLine
	Service, BackURL string
	Periods          driftPeriods
	Notes            []string
	Bins             []binRow
	// Values describes the feature values of the listed requests. IsBin is true if the user selected a histogram bin.
	Values string
	IsBin  bool

	Requests []featureRequest
	// First and Last are the positions of Requests among all matches, from 1. The URLs lead to other pages, if any.
	First, Last         int
	LatestURL, OlderURL string
	// Exchanges counts the exchanges in the period, Sampled those that were examined, and Total the matches among them.
	Total, Sampled, Exchanges int
	Unreadable                site.UnreadableView
}

type binRow struct {
	Link           site.Link
	Current, Usual string
}

type featureRequest struct {
	URL string
	// Exchange has only the time and the status.
	Exchange           *table.Exchange
	MatchingRows, Rows int
	// Value is the feature's value in the first matching row, whose index is Row.
	Value site.CellView
	Row   int
}

func (s *pages) handleFeature(w http.ResponseWriter, r *site.Request) error {
	var view featureView
	err := s.withDrift(r, func(ctx context.Context, page *driftPage) (err error) {
		view, err = loadFeatureView(ctx, r, page)
		return err
	})
	if err != nil {
		return err
	}
	s.RenderPage(w, r, http.StatusOK, "Feature", "feature.html", view)
	return nil
}

func loadFeatureView(ctx context.Context, r *site.Request, page *driftPage) (featureView, error) {
	if page.invalid != nil {
		return featureView{}, page.invalid
	}
	if !page.hasService {
		return featureView{}, fmt.Errorf("service %w", table.ErrNotFound)
	}
	parameters := r.URL.Query()
	index := slices.IndexFunc(page.result.Findings, func(finding drift.Finding) bool {
		return parameters.Get(columnParameter(finding.Column)) == finding.Name
	})
	if index < 0 {
		return featureView{}, fmt.Errorf("feature %w in this period", table.ErrNotFound)
	}
	finding := page.result.Findings[index]

	periods := page.periods
	if finding.Period != nil {
		periods.Current = *finding.Period
	}
	view := featureView{
		Line:    newFeatureLine(finding),
		Service: page.service.String(),
		BackURL: page.url(r.Filter, site.FeaturesPath),
		Periods: periods,
		Notes:   page.result.Notes,
	}
	view.Line.URL = page.url(r.Filter, featurePath, columnParameter(finding.Column), finding.Name)
	query := drift.MatchQuery{
		Service:   page.service,
		Period:    periods.Current,
		Column:    finding.Column,
		Condition: drift.Condition{Operator: drift.IsPresent},
		Limit:     maxFeatureRequests,
	}
	if finding.Condition != nil {
		query.Condition = *finding.Condition
	}
	view.Values = describeCondition(query.Condition)
	listURL := view.Line.URL
	for i, bin := range labelBins(finding.Histogram) {
		number := strconv.Itoa(i)
		row := binRow{
			Link:    site.Link{Label: bin.Label, URL: view.Line.URL + "&" + binParameter + "=" + number},
			Current: format.Percent(bin.Current),
			Usual:   format.Percent(bin.Usual),
		}
		if parameters.Get(binParameter) == number {
			row.Link.IsCurrent = true
			view.Values, view.IsBin = bin.Label, true
			query.Condition, listURL = bin.Condition, row.Link.URL
		}
		view.Bins = append(view.Bins, row)
	}

	before, err := r.KeyParameter(site.BeforeParameter)
	if err != nil {
		return featureView{}, err
	}
	query.Before = before
	matches, err := page.detector.Matches(ctx, query)
	if err != nil {
		return featureView{}, err
	}
	view.First, view.Last = matches.Skipped+1, matches.Skipped+len(matches.Matches)
	if before != nil {
		view.LatestURL = listURL
	}
	if view.Last < matches.Total {
		last := matches.Matches[len(matches.Matches)-1].Exchange.Key()
		view.OlderURL = listURL + "&" + url.Values{site.BeforeParameter: {last.String()}}.Encode()
	}
	view.Total, view.Sampled, view.Exchanges = matches.Total, matches.SampledExchanges, matches.Exchanges
	view.Unreadable = site.NewUnreadableView(slices.Concat(page.result.Unreadable, matches.Unreadable))
	for _, match := range matches.Matches {
		x := match.Exchange
		readlog.Add(r.Context(), x)
		view.Requests = append(view.Requests, featureRequest{
			URL: site.CellURL(r.Filter.WithoutConditions(), x.Key(), match.FirstRow, match.Column, finding.Output),
			Exchange: &table.Exchange{
				Time: x.Time, Status: x.Status, GRPCStatus: x.GRPCStatus, Failed: x.Failed,
				Cancelled: strings.Clone(x.Cancelled),
			},
			MatchingRows: match.MatchingRows,
			Rows:         match.Rows,
			Value:        site.NewCellView(match.FirstValue, finding.Output),
			Row:          match.FirstRow,
		})
	}
	return view, nil
}

// describeCondition describes a condition in words, such as "below 3 or above 7". Numbers are rounded to seven digits.
func describeCondition(condition drift.Condition) string {
	format := func(number *float64) string { return strconv.FormatFloat(*number, 'g', 7, 64) }
	low, high := condition.Min, condition.Max
	switch operator := condition.Operator; {
	case operator == drift.IsMissing:
		return "missing"
	case operator == drift.IsPresent:
		return "any value"
	case operator == drift.IsCategory:
		return listCategories(condition.Categories)
	case operator == drift.IsOther && len(condition.Categories) == 0:
		return "any text"
	case operator == drift.IsOther:
		return "other than " + listCategories(condition.Categories)
	case low == nil && high == nil:
		return "any number"
	case operator == drift.OutOfRange && low == nil:
		return "above " + format(high)
	case operator == drift.OutOfRange && high == nil:
		return "below " + format(low)
	case operator == drift.OutOfRange:
		return "below " + format(low) + " or above " + format(high)
	case low == nil:
		return "up to " + format(high)
	case high == nil:
		return format(low) + " or more"
	case *low == *high:
		return format(low)
	default:
		return format(low) + " to " + format(high)
	}
}

func listCategories(categories []string) string {
	texts := make([]string, len(categories))
	for i, category := range categories {
		texts[i] = site.FormatCategory(category)
	}
	return strutil.Truncate(strings.Join(texts, ", "), maxValueBytes)
}
