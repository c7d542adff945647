/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// measureLabels imports shuffled labels by response ID into a year of 100 teams. At full size, those are 100,000 labels
// for 730,000 chats. The figures include the flushes of the segments that the import fills.
func (b *bench) measureLabels(ctx context.Context) (figures, error) {
	const days = 365

	perDay := b.rows / 500
	chats := traffic.Chats{
		Count:    days * perDay,
		Start:    firstDay.AddDate(0, 0, -days),
		Interval: day / time.Duration(perDay),
		Teams:    traffic.MaxTeams,
	}
	count := b.rows / 10
	if b.name == baseline {
		count /= 10 // Some commits take 20 minutes for all labels.
	}

	year, err := b.ensureTable(ctx, "labels", chats, "-open", unmergedTime.String())
	if err != nil {
		return nil, err
	}
	dir, err := b.copyTable(ctx, year)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(b.dir, "labels.csv")
	if err := os.WriteFile(file, []byte(b.chooseLabels(chats, count)), 0o600); err != nil {
		return nil, err
	}

	used, err := b.measureQuery(ctx, dir, func(s *server) error {
		// The command fails unless every label is attached.
		if _, _, err := execute(ctx, b.program("sidenote"), "score", "--file", file, "--from", s.uiURL); err != nil {
			return err
		}
		return s.waitUntilIdle(ctx)
	})
	if err != nil {
		return nil, err
	}
	return figures{
		labelsCount:  float64(count),
		labelsCPU:    float64(used.cpu.Microseconds()) / float64(count),
		labelsMemory: used.peakMebibytes(),
	}, nil
}

// chooseLabels returns a CSV file with labels for count random chats, in random order.
func (b *bench) chooseLabels(chats traffic.Chats, count int) string {
	var ids []string
	for x := range chats.Exchanges(b.corpus) {
		ids = append(ids, x.ResponseID)
	}
	var file strings.Builder
	file.WriteString("exchange,name,value\n")
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(len(ids))[:count] {
		fmt.Fprintf(&file, "%s,truth,%d\n", ids[i], i%2)
	}
	return file.String()
}
