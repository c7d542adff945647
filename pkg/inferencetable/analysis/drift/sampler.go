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
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// These constants bound the exchanges that are read from a period. Rows of one request tend to be correlated, so a
// sample should span many exchanges.
const (
	// minExchanges is the size of the pilot sample, which estimates the rows and bytes per exchange.
	minExchanges = 20
	// spreadExchanges is how many exchanges are read even if fewer would yield MaxRows rows. maxDecodedRows and
	// maxDecodedBytes take precedence.
	spreadExchanges = 200
	maxDecodedRows  = 20 * MaxRows
	// maxReadExchanges includes the exchanges that thinning drops.
	maxReadExchanges = 20 * MaxRows
	// maxDecodedBytes bounds the bytes read when requests are large for their number of rows, as images are.
	maxDecodedBytes = 128 << 20
)

// sampler reads the exchanges of one service, and counts what it cannot read.
type sampler struct {
	querier table.Querier
	service Service
	reader  rows.Reader
	memory  reservation

	problems   map[rows.Problem]int
	unreadable table.UnreadableFiles
	// omitted counts the exchanges in which a column could not be read. Its keys are "NAME (PROBLEM)".
	omitted map[string]int
	// withoutRows counts the exchanges that decoded to no rows, and responses those that got a response or failed.
	withoutRows, responses int
	// traffic sums the sampling weights of the exchanges that were read. thinnedTraffic sums only the dropped ones.
	traffic, thinnedTraffic float64
	// bias is thinning.bias of the period that was visited last.
	bias float64
	// unsampled counts the exchanges of that period whose bodies the logger has not sampled, even if a condition has
	// kept them. The sampler skips them.
	unsampled int
	// successWeight is how many exchanges of that period a success with bodies stands for, besides its sampling weight.
	// Failures always keep their bodies, and would otherwise fill the sample.
	successWeight float64
}

func (d *Detector) newSampler(service Service) *sampler {
	return &sampler{
		querier:  d.Querier,
		service:  service,
		reader:   rows.Reader{FeatureNames: d.FeatureNames},
		problems: make(map[rows.Problem]int),
		omitted:  make(map[string]int),
	}
}

// progress counts what has been read from a period so far.
type progress struct {
	// exchanges includes the dropped exchanges, which thinning has removed from the sample.
	exchanges, dropped, rows int
	bytes                    int64
}

// wantedExchanges estimates how many exchanges make a full sample.
func (p progress) wantedExchanges() float64 {
	if p.exchanges == 0 {
		return minExchanges
	}
	// Read more exchanges to replace the dropped ones.
	keptShare := float64(max(p.exchanges-p.dropped, 1)) / float64(p.exchanges)
	wanted := spreadExchanges / keptShare
	if p.rows > 0 {
		rowsEach := float64(p.rows) / float64(p.exchanges)
		wanted = min(max(wanted, MaxRows/rowsEach), MaxRows/keptShare, maxDecodedRows/rowsEach)
	}
	bytesEach := float64(p.bytes) / float64(p.exchanges)
	return max(min(wanted, maxReadExchanges, maxDecodedBytes/bytesEach), minExchanges)
}

// visitor receives an exchange and its rows. The batch is valid only during the call.
type visitor func(*table.Exchange, *rows.Batch) error

// fill returns a visitor that adds to r within the memory budget.
func (s *sampler) fill(ctx context.Context, r *reservoir) visitor {
	return func(x *table.Exchange, batch *rows.Batch) error {
		err := s.memory.reserveFor(ctx, r, batch)
		if err == nil {
			r.addExchange(x, batch)
		}
		return err
	}
}

// visit calls add for each readable exchange in the sample of a period. It returns the number of exchanges in the
// period, apart from the unsampled ones, and the number in the sample.
//
// The table does not record the rows per exchange, so the sample grows in steps. Each step samples the whole period.
func (s *sampler) visit(ctx context.Context, period Period, add visitor) (total, sampled int, err error) {
	// A sample that reaches this share of the wanted size is not worth another pass over the files.
	const enough = 0.8

	if err := period.validate(); err != nil {
		return 0, 0, err
	}
	query := table.Query{Filter: period.Restrict(s.service.Filter), Projection: table.WithoutTexts}
	total, thinning, err := s.countWeights(ctx, query.Filter)
	if err != nil {
		return 0, 0, fmt.Errorf("count requests: %w", err)
	}
	s.bias, query.Filter = thinning.bias, query.Filter.WithoutUnsampled().WithoutKept()

	var read progress
	for total > 0 && query.Sample.To < 1 {
		missing := read.wantedExchanges() - float64(read.exchanges)
		if missing <= (1-enough)*read.wantedExchanges() {
			break
		}
		query.Sample.From = query.Sample.To
		query.Sample.To = min(query.Sample.From+missing/float64(total), 1)
		// If the sample would cover most exchanges, read them all: users expect a small period to be read in full.
		if query.Sample.To > enough {
			query.Sample.To = 1
		}
		if err := s.readStep(ctx, query, thinning, &read, add); err != nil {
			return 0, 0, err
		}
	}
	return max(total, read.exchanges), read.exchanges - read.dropped, nil
}

// countWeights returns the number of matching exchanges apart from the unsampled ones, and the thinning that their
// weights call for. It sets s.unsampled and s.successWeight.
func (s *sampler) countWeights(ctx context.Context, filter table.Filter) (total int, _ thinning, _ error) {
	fields := []string{"sampled_rate", "failed", "request_omitted", "response_omitted", table.KeptColumn.Name}
	result, err := s.querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, GroupBy: fields})
	if err != nil {
		return 0, thinning{}, err
	}
	s.unreadable.Add(result.Unreadable...)
	s.unsampled = 0
	successes := 0
	var sampled []table.Group
	for _, group := range result.Groups {
		if slices.Contains(group.Values[2:4], table.OmittedSampling) || group.Values[4] == "true" {
			s.unsampled += group.Exchanges
			continue
		}
		if group.Values[1] != "true" {
			successes += group.Exchanges
		}
		sampled = append(sampled, group)
	}
	s.successWeight = 1 + float64(s.unsampled)/float64(max(successes, 1))

	counts := make(map[float64]int)
	for _, group := range sampled {
		weight, _ := strconv.ParseFloat(group.Values[0], 64) // The column is an integer.
		if weight = max(weight, 1); group.Values[1] != "true" {
			weight *= s.successWeight
		}
		counts[weight] += group.Exchanges
	}
	for _, group := range slices.Concat(sampled, result.Others) {
		total += group.Exchanges
	}
	return total, newThinning(counts), nil
}

func (s *sampler) readStep(
	ctx context.Context, query table.Query, thinning thinning, read *progress, add visitor,
) error {
	for x, err := range table.SkipUnreadable(s.querier.Select(ctx, query), &s.unreadable) {
		if err != nil {
			return fmt.Errorf("sample requests: %w", err)
		}
		read.exchanges++
		read.bytes += x.SizeBytes()
		weight := float64(*cmp.Or(x.SampledRate, new(int64(1))))
		if !x.HasFailed() {
			weight *= s.successWeight
		}
		s.traffic += weight
		if !thinning.keeps(x.Key().Hash(thinningSeed), weight) {
			s.thinnedTraffic += weight
			read.dropped++
			continue
		}
		if !s.service.includes(x) {
			continue
		}

		s.service.lendNames(x)
		batch := x.Rows(&s.reader)
		s.countProblems(x, batch)
		if batch.Count > 0 {
			read.rows += batch.Count
			if err := add(x, batch); err != nil {
				return err
			}
		} else {
			s.withoutRows++
		}
		if x.Failed != nil {
			s.responses++
		}
	}
	return nil
}

func (s *sampler) countProblems(x *table.Exchange, batch *rows.Batch) {
	// Do not count missing outputs as a problem if only the request was logged, as with logger.mode: request. x.Failed
	// is nil in that case.
	hasNoResponse := batch.Count > 0 && x.Failed == nil
	if batch.Outputs.Problem != rows.ProblemNone && !hasNoResponse {
		s.problems[batch.Outputs.Problem]++
	}
	if batch.Count > 0 && batch.Features.Problem != rows.ProblemNone {
		s.problems[batch.Features.Problem]++
	}
	if batch.NamesProblem != rows.ProblemNone {
		s.problems[batch.NamesProblem]++
	}
	for _, column := range slices.Concat(batch.Features.Omitted, batch.Outputs.Omitted) {
		label := fmt.Sprintf("%s (%s)", strutil.Clip(column.Name, maxNameBytes), column.Problem)
		if s.omitted[label] > 0 || len(s.omitted) < maxFindings {
			s.omitted[label]++
		}
	}
}
