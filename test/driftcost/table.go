/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	features       = 30
	shiftedFeature = 7
	// A server flushes every hour, and at maxFileBytes.
	maxFileBytes = 64 << 20
)

var lastDay = time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC)

// writeTable writes the files that a server would, without the time that it takes to ingest the events.
func writeTable(ctx context.Context, opts options) error {
	random := rand.New(rand.NewPCG(1, 2))
	requests := opts.rows / opts.batchRows
	for _, side := range []struct {
		start time.Time
		days  int
		shift float64
	}{
		{lastDay.AddDate(0, 0, -opts.days), opts.days, 0},
		{lastDay, 1, 0.5},
	} {
		interval := time.Duration(side.days) * 24 * time.Hour / time.Duration(requests)
		var segment table.Rows
		var segmentBytes int64
		for i := range requests {
			x := newExchange(random, opts.batchRows, side.shift)
			x.Time = table.NewTimestamp(side.start.Add(time.Duration(i) * interval))
			segment = append(segment, x)
			segmentBytes += x.SizeBytes()
			if time.Duration(len(segment))*interval >= time.Hour || segmentBytes >= maxFileBytes || i == requests-1 {
				if err := flushSegment(ctx, segment, opts.writeDir); err != nil {
					return err
				}
				segment, segmentBytes = nil, 0
			}
		}
	}
	return nil
}

// newExchange returns a call to a classifier in KServe's V1 protocol, with normally distributed features.
func newExchange(random *rand.Rand, rows int, shift float64) *table.Exchange {
	request, response := []byte(`{"instances":[`), []byte(`{"predictions":[`)
	for range rows {
		request = append(request, '[')
		for feature := range features {
			value := random.NormFloat64()
			if feature == shiftedFeature {
				value += shift
			}
			request = append(strconv.AppendFloat(request, value, 'f', 4, 64), ',')
		}
		request = append(request[:len(request)-1], "],"...)
		response = append(strconv.AppendInt(response, random.Int64N(2), 10), ',')
	}
	request = append(request[:len(request)-1], "]}"...)
	response = append(response[:len(response)-1], "]}"...)

	x := &table.Exchange{
		Namespace: "shop", Service: "churn", Source: "churn-predictor", Component: "predictor",
		Method: http.MethodPost, Path: "/v1/models/churn:predict", Status: http.StatusOK, Failed: new(false),
		CorrelationID: fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()),
		Salt:          fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()),
		RequestType:   "application/json", RequestBytes: new(int64(len(request))),
		ResponseType: "application/json", ResponseBytes: new(int64(len(response))),
	}
	x.SetRequestBody(request)
	x.SetResponseBody(response)
	x.DecodeBodies()
	return x
}

func flushSegment(ctx context.Context, segment table.Rows, dir string) error {
	plans, err := block.PlanFlush(ctx, segment, "", uuid.Must(uuid.NewV7()))
	if err != nil {
		return err
	}
	for _, plan := range plans {
		var file bytes.Buffer
		if err := block.Write(ctx, &file, segment, plan.Rows, nil); err != nil {
			return err
		}
		path := filepath.Join(dir, plan.Name.String())
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
			return err
		}
	}
	return nil
}
