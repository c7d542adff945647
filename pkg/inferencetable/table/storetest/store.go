/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

func (s *suite) store() wholetable.Erasable {
	return s.querier.(wholetable.Erasable)
}

func (s *suite) checkServerInfo() error {
	var infos []table.ServerInfo
	for _, store := range []wholetable.Erasable{s.store(), s.store(), s.backend.Open(s.t, nil).(wholetable.Erasable)} {
		info, err := store.ServerInfo(s.t.Context())
		if err != nil {
			return err
		}
		infos = append(infos, info)
	}
	first, again, other := infos[0], infos[1], infos[2]
	if first.ID == "" || first.ID == other.ID {
		return fmt.Errorf("two servers have the IDs %q and %q, want unique ones", first.ID, other.ID)
	}
	if first.Shard < 0 || first.Shard >= first.Servers {
		return fmt.Errorf("got shard %d of %d servers", first.Shard, first.Servers)
	}
	return compare("second answer", again, first)
}

func (s *suite) checkCompleteness() error {
	secondDay := firstNoon.Add(12 * time.Hour)
	for _, since := range []time.Time{{}, secondDay.Add(-time.Second), secondDay, secondDay.Add(23 * time.Hour), Now} {
		want := wantCompleteness(s.data, since)
		for _, summary := range want {
			s.cover("a gap", summary.Missing > 0)
			s.cover("a silent agent", summary.Limit == completeness.LimitSilent)
			s.cover("stopped agents", summary.Limit == completeness.LimitStopped)
			s.cover("unnumbered events", summary.Unnumbered)
		}
		if err := s.compareCompleteness(since, want); err != nil {
			return fmt.Errorf("since %s: %w", since, err)
		}
	}
	return s.checkCoverage()
}

func (s *suite) compareCompleteness(since time.Time, want []completeness.Summary) error {
	got, err := s.store().Completeness(s.t.Context(), since)
	if err != nil {
		return err
	}
	return compare("summaries", got, want)
}

// refusedErasures lists invalid requests, which Erase must refuse without deleting anything.
var refusedErasures = []erasure.Request{
	{},
	{Filter: table.Filter{Search: "parcel"}},
	{Filter: table.Filter{Comparisons: []table.Comparison{{Field: "status", Operator: table.NotEqual, Value: "200"}}}},
	{Filter: table.Filter{Comparisons: []table.Comparison{{Field: numberAttribute, Operator: table.Less, Value: "800"}}}},
	{Filter: table.Filter{Where: map[string][]string{"status": {"ok"}}}},
	{Filter: table.Filter{Where: map[string][]string{"namespace": {Namespaces[0], Namespaces[1]}}}},
	{Filter: table.Filter{Text: "parcel"}, Reason: "two\nlines"},
}

func (s *suite) checkErase() error {
	for _, request := range refusedErasures {
		_, err := s.store().Erase(s.t.Context(), request)
		if err := expectInvalid(request, err); err != nil {
			return err
		}
	}

	// Erase by text first, while some rows may still be unflushed. The text also matches the turns that repeat it.
	filter := table.Filter{Text: pick(s.random, words...), Where: map[string][]string{"namespace": {Namespaces[0]}}}
	for range 6 {
		if err := s.tryErase(filter); err != nil {
			return fmt.Errorf("erasure of %s: %w", toJSON(filter), err)
		}
		filter = s.randomErasure()
	}
	if err := s.tryErase(table.Filter{}.With(addressAttribute, "aNN@example.com")); err != nil {
		return fmt.Errorf("erasure of an address: %w", err)
	}

	if s.backend.supports("Completeness") {
		// Check that erased events are not reported as missing.
		if err := s.compareCompleteness(time.Time{}, wantCompleteness(s.data, time.Time{})); err != nil {
			return fmt.Errorf("after the erasures: %w", err)
		}
	}
	return nil
}

func (s *suite) tryErase(filter table.Filter) error {
	// Count before the erasure to fill the caches, so that the count afterwards would reveal a stale entry.
	if err := s.tryCount(filter); err != nil {
		return fmt.Errorf("before: %w", err)
	}
	erased := s.model.matching(filter)
	s.model = s.model.keep(func(r *row) bool { return !slices.Contains(erased, r) })

	// Erase twice. The second run must find nothing.
	for _, want := range []int{len(erased), 0} {
		request := erasure.Request{Filter: filter, AllServers: true, MaxDelete: new(want - 1)}
		_, err := s.store().Erase(s.t.Context(), request)
		if err := expectInvalid(request, err); err != nil {
			return err
		}
		request.MaxDelete = &want
		got, err := s.store().Erase(s.t.Context(), request)
		if err != nil {
			return err
		}
		if got.Exchanges != want || len(got.Remains) > 0 || len(got.Unreadable) > 0 {
			return fmt.Errorf("got %s, want %d exchanges and no remains", toJSON(got), want)
		}
	}
	if err := errors.Join(s.tryCount(filter), s.trySelect(table.Query{WithScores: true})); err != nil {
		return fmt.Errorf("afterwards: %w", err)
	}
	return nil
}
