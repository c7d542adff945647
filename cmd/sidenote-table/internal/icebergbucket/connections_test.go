/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	icebergio "github.com/apache/iceberg-go/io"
	"github.com/apache/iceberg-go/io/gocloud/blobfs"
	"gocloud.dev/blob"
	"golang.org/x/sync/errgroup"
)

func TestS3ClientsKeepTheirConnections(t *testing.T) {
	const parallelRequests = 96
	openFileIO := func(w *warehouse) *blob.Bucket {
		fileIO, err := icebergio.LoadFS(w.t.Context(), w.s3Properties("id"), warehouseURL)
		must(w.t, err)
		return fileIO.(*blobfs.FileIO).Bucket
	}
	for name, open := range map[string]func(*warehouse) *blob.Bucket{
		"bucket": func(w *warehouse) *blob.Bucket {
			client, err := blob.OpenBucket(w.t.Context(), w.s3.URL())
			must(w.t, err)
			return client
		},
		"Iceberg table": openFileIO,
		"Iceberg table with a private CA": func(w *warehouse) *blob.Bucket {
			w.t.Setenv("AWS_CA_BUNDLE", writeCABundle(w.t))
			return openFileIO(w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			w.putObject("key", "content")
			client := open(w)
			for range 3 {
				w.s3.AwaitParallel(parallelRequests)
				var group errgroup.Group
				for range parallelRequests {
					group.Go(func() error {
						_, err := client.ReadAll(t.Context(), "key")
						return err
					})
				}
				must(t, group.Wait())
			}
			// On a busy machine, net/http can discard a connection whose writing goroutine is late.
			if got := w.s3.Connections.Load(); got >= 2*parallelRequests {
				t.Errorf("got %d connections, want about %d", got, parallelRequests)
			}
		})
	}
}

func writeCABundle(t testing.TB) string {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	path := filepath.Join(t.TempDir(), "ca.pem")
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(path, bundle, 0o600))
	return path
}
