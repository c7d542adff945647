/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// curveDays are the numbers of busy days at which the curve has a point.
var curveDays = []int{1, 3, 10}

// measureCurve measures a table while it grows.
func (b *bench) measureCurve(ctx context.Context) (figures, error) {
	result := figures{}
	dir, err := os.MkdirTemp(b.dir, "curve-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	for days := 1; days <= slices.Max(curveDays); days++ {
		rows := slices.Collect(b.busyDay(days - 1).Exchanges(b.corpus))
		if err := writeDay(ctx, requestsDir(dir), table.RequestFile, rows); err != nil {
			return result, err
		}
		log.Printf("%d busy days have %.0f MB", days, tableMegabytes(dir))
		if !slices.Contains(curveDays, days) {
			continue
		}
		point, err := b.measureBusyDays(ctx, dir, days, curveSuffix(days))
		log.Print(point)
		maps.Copy(result, point)
		if err != nil {
			return result, err
		}
	}
	return result, nil
}

// writeDay writes one file for each team, as a compaction leaves them. It saves the head and the merges, which no
// query of a past day reads, and holds all rows in memory instead.
func writeDay(ctx context.Context, dir string, kind table.FileKind, rows rowset.Rows) error {
	plans, err := block.PlanFlush(ctx, rows, traffic.TeamBy, uuid.NewV7(), time.Time{})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, plans[0].Name.Directory()), 0o700); err != nil {
		return err
	}
	for _, plan := range plans {
		var file bytes.Buffer
		if err := block.Write(ctx, &file, kind, rows, plan.Rows); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, plan.Name.String()), file.Bytes(), 0o600); err != nil {
			return err
		}
	}
	return nil
}
