/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

// The files are more than the executor opens at once, and their rows are in no order.
func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		random := rand.New(rand.NewPCG(1, 1))
		s, executor := newStorage(t)
		for _, part := range data.Split(20) {
			rows, _ := part.Rows()
			random.Shuffle(len(rows), reflect.Swapper(rows))
			s.add(rows...)
		}
		// The versions of a score are in different files, of which the last is like the head.
		scores, _ := newStorage(t)
		executor.Scores = scores
		for rows := range slices.Chunk(data.ScoreRows(), 7) {
			scores.add(rows...)
		}
		scores.files[len(scores.files)-1].isPending = true
		_, pending := data.Rows()
		s.add(pending...)
		s.files[len(s.files)-1].isPending = true
		return executor
	}})
}
