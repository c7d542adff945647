/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package storetest is the conformance suite for implementations of [table.Querier] and [wholetable.Erasable]. It loads a
// random [Dataset] into a [Backend], and compares the answers to random queries with a naive model.
//
// Everything derives from a seed, which is in the name of each subtest. To try more seeds, or to repeat one:
//
//	go test ./pkg/inferencetable/storage/db -run Conformance -storetest.seeds 100
//	go test ./pkg/inferencetable/storage/db -run Conformance/seed=73 -storetest.seeds 100
package storetest

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

var seeds = flag.Uint64("storetest.seeds", 2, "number of random datasets that the conformance suite tries")

// Feature is a method of [wholetable.Erasable], by its name, or [FilterScope].
type Feature string

// FilterScope is the feature of restricting a query to some teams with [table.Filter.Scope].
const FilterScope Feature = "Filter.Scope"

// Backend describes the table implementation under test.
type Backend struct {
	// Open returns the implementation with a dataset in it. If that is a [wholetable.Erasable], its methods are tested
	// too, and its clock must show [Now].
	Open func(t *testing.T, data Dataset) table.Querier
	// View is the teams that the implementation shows. Nil means the whole dataset.
	View *table.Scope
	// Unsupported lists what the implementation must refuse: a method with [errors.ErrUnsupported], and FilterScope with
	// [table.ErrInvalid].
	Unsupported []Feature
}

// check tests one feature. It returns the first error of the implementation, or the first difference from the model.
type check struct {
	feature Feature
	run     func(*suite) error
}

var (
	querierChecks = []check{
		{"Select", (*suite).checkSelect},
		{"Search", (*suite).checkSearch},
		{"Aggregate", (*suite).checkAggregate},
		{"Conversations", (*suite).checkConversations},
		{"MetadataKeys", (*suite).checkMetadataKeys},
		{FilterScope, (*suite).checkScope},
		{"ScoreNames", (*suite).checkScoreNames},
	}
	// These checks apply only to a wholetable.Erasable. Erase changes the data, so it comes last.
	storeChecks = []check{
		{"ServerInfo", (*suite).checkServerInfo},
		{"Completeness", (*suite).checkCompleteness},
		{"Erase", (*suite).checkErase},
	}
)

// Run tests an implementation. With -short, it tries one dataset, and fewer queries.
func Run(t *testing.T, backend Backend) {
	datasets := *seeds
	if testing.Short() {
		datasets = 1
	}
	for seed := range datasets {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runSeed(t, backend, seed) })
	}
}

func runSeed(t *testing.T, backend Backend, seed uint64) {
	querier := backend.Open(t, newDataset(seed))
	checks := querierChecks
	if _, isStore := querier.(wholetable.Erasable); isStore {
		checks = slices.Concat(querierChecks, storeChecks)
	}

	// The model has a dataset of its own, which the implementation cannot have modified.
	data := newDataset(seed)
	all := newModel(data)
	for i, c := range checks {
		t.Run(string(c.feature), func(t *testing.T) {
			s := &suite{
				t: t, backend: backend, querier: querier, data: data, all: all,
				model: all.matching(table.Filter{Scope: backend.View}),
				// Seed each check separately, so that it makes the same queries when it runs alone.
				random: rand.New(rand.NewPCG(seed, uint64(i+1))),
			}
			if err := backend.evaluate(c.feature, c.run(s)); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
	}
}

func (b Backend) supports(feature Feature) bool {
	return !slices.Contains(b.Unsupported, feature)
}

// evaluate turns the result of a feature's check into a test error. For a supported feature, it returns result as is. A
// feature in b.Unsupported passes only if result is the error that rejects it, such as [errors.ErrUnsupported].
func (b Backend) evaluate(feature Feature, result error) error {
	refusal := errors.ErrUnsupported
	if feature == FilterScope {
		refusal = table.ErrInvalid
	}
	switch {
	case b.supports(feature):
		return result
	case errors.Is(result, refusal):
		return nil
	default:
		mismatch := fmt.Errorf("%s is declared unsupported, so it must fail with %q", feature, refusal.Error())
		return errors.Join(mismatch, result)
	}
}

type suite struct {
	t       *testing.T
	backend Backend
	querier table.Querier
	data    Dataset
	// all holds every row of the dataset, and model only the rows that the implementation should show.
	all, model model
	random     *rand.Rand
	// covered counts, by name, how many queries exercised each case that the test must reach: see suite.cover.
	covered map[string]int
}

// queriesPerCheck is how many random queries a check makes. Each can have several pages.
const (
	queriesPerCheck      = 60
	shortQueriesPerCheck = 10
)

// repeat calls try with random queries. It also fails if the queries miss a case that the test must reach.
func repeat[Q any](s *suite, newQuery func() Q, try func(Q) error) error {
	queries := queriesPerCheck
	if testing.Short() {
		queries = shortQueriesPerCheck
	}
	for range queries {
		query := newQuery()
		if err := try(query); err != nil {
			return fmt.Errorf("query %s: %w", toJSON(query), err)
		}
	}
	if testing.Short() {
		return nil // So few queries do not meet every situation.
	}
	if count := s.covered[selective]; count < queriesPerCheck/3 {
		return fmt.Errorf("weak test: only %d of %d queries had %s", count, queriesPerCheck, selective)
	}
	return s.checkCoverage()
}

// selective names the coverage case that at least a third of the random queries must reach.
const selective = "a result that is neither empty nor the whole table"

// cover records whether a query exercised a named case. checkCoverage fails for a case that no query exercised.
func (s *suite) cover(situation string, isMet bool) {
	if s.covered == nil {
		s.covered = make(map[string]int)
	}
	count := s.covered[situation]
	if isMet {
		count++
	}
	s.covered[situation] = count
}

// coverRows records which cases a query's expected rows exercise, such as equal times or several tenants.
func (s *suite) coverRows(rows model) {
	times := make(map[table.Timestamp]bool)
	tenants := make(map[[2]string]bool)
	for _, r := range rows {
		times[r.Time] = true
		tenants[[2]string{r.Namespace, r.Metadata[TeamAttribute]}] = true
	}
	s.cover(selective, len(rows) > 0 && len(rows) < len(s.model))
	s.cover("a tie in time", len(times) < len(rows))
	s.cover("several tenants", len(tenants) > 1)
	s.cover("a pending event", slices.ContainsFunc(rows, func(r *row) bool { return r.isPending }))
}

func (s *suite) checkCoverage() error {
	for situation, count := range s.covered {
		if count == 0 {
			return fmt.Errorf("weak test: no query had %s", situation)
		}
	}
	return nil
}

// expectInvalid returns an error unless the implementation has refused an argument.
func expectInvalid(argument any, err error) error {
	if errors.Is(err, table.ErrInvalid) {
		return nil
	}
	return errors.Join(fmt.Errorf("%s must fail with ErrInvalid", toJSON(argument)), err)
}

// compare returns an error that shows the difference, if there is one. An empty slice or map equals nil.
func compare[T any](what string, got, want T) error {
	// DeepEqual is many times faster than Diff.
	if reflect.DeepEqual(got, want) {
		return nil
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		return fmt.Errorf("wrong %s (-want +got):\n%s", what, diff)
	}
	return nil
}

func toJSON(value any) string {
	encoded, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(encoded)
}

func pick[T any](random *rand.Rand, choices ...T) T {
	return choices[random.IntN(len(choices))]
}

// oneIn is true once in n calls, on average.
func oneIn(random *rand.Rand, n int) bool {
	return random.IntN(n) == 0
}
