//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// TestDeletionsWorkOnAFullVolume fills a real file system with requests that do not compress.
func TestDeletionsWorkOnAFullVolume(t *testing.T) {
	for name, tc := range map[string]struct {
		options db.Options
		remove  func(context.Context, *db.DB) error
	}{
		"erasure": {remove: func(ctx context.Context, tables *db.DB) error {
			_, err := tables.Erase(ctx, erasure.Request{Filter: table.Filter{Until: volumeCutoff}})
			return err
		}},
		"retention":      {options: db.Options{RetentionDays: 100}, remove: runRetention},
		"body retention": {options: db.Options{BodyRetentionDays: 100}, remove: runRetention},
	} {
		t.Run(name, func(t *testing.T) {
			options := tc.options
			options.Dir = t.TempDir()
			if err := syscall.Mount("tmpfs", options.Dir, "tmpfs", 0, "size=64m"); err != nil {
				t.Skipf("cannot mount a tmpfs: %v", err)
			}
			defer func() { _ = syscall.Unmount(options.Dir, syscall.MNT_DETACH) }()
			options.Now = func() time.Time { return volumeNow }
			tableServer, err := embedded.Open(embedded.Options{DB: options})
			if err != nil {
				t.Fatal(err)
			}
			defer tableServer.Close()
			ctx, tables := t.Context(), tableServer.DB

			// The first 30 requests become one monthly file, of which most days have expired.
			for n := 0; err == nil; n++ {
				at := volumeNow
				if n < 30 {
					at = volumeCutoff.AddDate(0, 0, n%10-9)
				}
				err = appendRandomExchange(ctx, tableServer, n, at)
				if n == 30 {
					err = errors.Join(err, tables.Flush(ctx), tables.Compact(ctx))
					time.Sleep(time.Second) // The size of the largest file is remembered for so long.
				}
			}
			if merged, _ := filepath.Glob(options.Dir + "/requests/month=2026-09/*.m*.parquet"); len(merged) != 1 {
				t.Fatalf("got the merged files %q, want one", merged)
			}
			if !strings.Contains(err.Error(), "volume is full") {
				t.Fatalf("got the error %v, want a refusal before the last byte is used", err)
			}
			page := httptest.NewRecorder()
			tableServer.UIHandler(access.Guard{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "http://localhost/", nil))
			if !strings.Contains(page.Body.String(), "Expand the volume") {
				t.Error("the list of requests does not say what to do about the full volume")
			}

			if err := tc.remove(ctx, tables); err != nil {
				t.Fatal(err)
			}
			for x, err := range tables.Select(ctx, table.Query{Filter: table.Filter{Until: volumeCutoff}}) {
				if err != nil || x.Request != "" {
					t.Fatalf("got an expired body, or the error %v", err)
				}
			}
			if err := appendRandomExchange(ctx, tableServer, -1, volumeNow); err != nil {
				t.Errorf("got the error %v after the deletion, want room for events", err)
			}
		})
	}
}

var (
	volumeCutoff = time.Date(2026, 9, 15, 0, 0, 0, 0, time.UTC)
	volumeNow    = volumeCutoff.AddDate(0, 0, 100).Add(time.Hour)
)

func runRetention(ctx context.Context, tables *db.DB) error {
	return tables.Tick(ctx, 0)
}

func appendRandomExchange(ctx context.Context, tableServer *embedded.Server, n int, at time.Time) error {
	body := make([]byte, 60_000)
	_, _ = rand.Read(body)
	id := strconv.Itoa(n)
	for _, kind := range []string{"request", "response"} {
		event := cloudevents.New()
		event.SetID(id + "-" + kind)
		event.SetSource("model")
		event.SetType("io.kubeflow.serving.inference." + kind)
		event.SetTime(at)
		event.SetExtension("correlationid", id)
		event.SetExtension("namespace", "models")
		event.SetExtension("inferenceservicename", "model")
		if kind == "request" {
			event.DataEncoded = base64.StdEncoding.AppendEncode(nil, body)
		} else {
			event.DataEncoded = []byte("{}")
		}
		if err := tableServer.Ingest.Ingest(ctx, &event); err != nil {
			return err
		}
	}
	return nil
}
