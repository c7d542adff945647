/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestCheckFields(t *testing.T) {
	engine := query.NewExecutor(querytest.RowsSource(rowset.Rows{
		{Namespace: "a", Metadata: map[string]string{"team": "risk"}},
		{Namespace: "a", Time: table.NewTimestamp(table.MinPlausibleTime), Metadata: map[string]string{"tier": "gold"}},
		{Namespace: "b", Metadata: map[string]string{"secret": "x"}},
	}))
	for name, wantAdvice := range map[string]string{
		"team": "", "tier": "", "metadata.team": "", "service": "",
		"user": "use user_id", "taem": "use team", "TEAM": "use team", "servce": "use service",
		"input": "use input:x", "tol": "use tool", "prediction": "use one of", "revis": "use one of",
		"metadata.service": "use service", "secret": "use ", "zzz": "use one of team, tier, agent_instance, ",
	} {
		filter := table.Filter{Where: map[string][]string{name: {"x"}}, Scope: &table.Scope{Teams: []string{"a"}}}
		err := table.CheckFields(t.Context(), engine, filter)
		isRight := err == nil
		if wantAdvice != "" {
			isRight = errors.Is(err, table.ErrInvalid) && strings.Contains(err.Error(), wantAdvice)
		}
		if !isRight {
			t.Errorf("%s: got %v, want %q", name, err, wantAdvice)
		}
	}
}

func TestComparisonOfAnUnknownName(t *testing.T) {
	engine := query.NewExecutor(querytest.RowsSource(rowset.Rows{{Metadata: map[string]string{"permille": "90"}}}))
	for name, want := range map[string]string{
		"duration": "use duration_ms", "permile": "use permille", "income": "sidenote export --format rows",
	} {
		filter := table.Filter{Comparisons: []table.Comparison{{Field: name, Operator: table.Greater, Value: "5"}}}
		if err := table.CheckFields(t.Context(), engine, filter); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
