/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package wholetable joins queries, scores, completeness and erasure into the interfaces of a whole inference table.
package wholetable

import (
	"context"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// Table is a whole inference table, as its operator sees it. [Erasable] adds the methods that delete.
type Table interface {
	table.Querier
	table.Scorer
	table.RemovalLister

	// Completeness returns a summary for each service and UTC day since a time, the latest day first.
	Completeness(ctx context.Context, since time.Time) ([]completeness.Summary, error)
	// ServerInfo says which server this is, and how many servers an erasure has to reach.
	ServerInfo(ctx context.Context) (table.ServerInfo, error)
	// Models returns the models whose URLs the table knows. These are the ones that "sidenote dev" has run.
	Models(ctx context.Context) ([]table.Model, error)
}

// Erasable is an inference table that can erase.
type Erasable interface {
	Table
	erasure.Server

	// Erase permanently deletes the matching exchanges, and the rows linked to them on this server: see
	// [erasure.Table.Erase]. The filter must have a condition. After an error or a crash, the same call finishes the work.
	Erase(ctx context.Context, request erasure.Request) (erasure.Result, error)
}
