/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestAddUploadsInParallel(t *testing.T) {
	server := s3test.Start(t)
	uploads := make([]objstore.Upload, 40)
	for n := range uploads {
		content := []byte{byte(n)}
		write := objstore.WriteBytes(content)
		uploads[n] = objstore.Upload{Name: fmt.Sprint(n, ".parquet"), Content: content, Write: write}
	}
	server.AwaitParallel(16)
	must(t, objstore.Add(t.Context(), openBucket(t, server.URL()), uploads))
	if got := len(server.Objects("")); got != len(uploads) {
		t.Errorf("got %d objects, want %d", got, len(uploads))
	}
}

func TestUploadOfAnySizeIsCompleteOrAbsent(t *testing.T) {
	for _, size := range []int{1, objstore.MaxSmallUploadBytes, objstore.MaxSmallUploadBytes + 1} {
		server := s3test.Start(t)
		bucket := openBucket(t, server.URL())
		content := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		for _, failure := range []error{errors.New("corrupt row"), nil} {
			err := bucket.Create(t.Context(), name, func(w io.Writer) error {
				_, firstErr := w.Write(content[:size/2])
				_, secondErr := w.Write(content[size/2:])
				return errors.Join(firstErr, secondErr, failure)
			})
			if !errors.Is(err, failure) {
				t.Errorf("%d bytes: got error %v, want %v", size, err, failure)
			}
		}
		if !bytes.Equal(server.Objects(name)["requests/"+name], content) {
			t.Errorf("%d bytes: the stored content differs", size)
		}
	}
}

func TestRefusedUploadIsNotStored(t *testing.T) {
	for status, code := range map[int]string{409: "ConditionalRequestConflict", 412: "PreconditionFailed"} {
		server := s3test.Start(t)
		server.Intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPut {
				return false
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return true
		}))
		upload := objstore.Upload{Name: name, Write: objstore.WriteBytes([]byte("rows"))}
		upload.OnStored = func() { t.Errorf("%s: the upload counts as stored", code) }
		bucket := openBucket(t, server.URL())
		for _, err := range []error{
			objstore.Add(t.Context(), bucket, []objstore.Upload{upload}),
			bucket.Journal().Put(t.Context(), "entry", []byte("receipts")),
		} {
			if !errors.Is(err, table.ErrUnavailable) || errors.Is(err, table.ErrConflict) {
				t.Errorf("%s: got the error %v, want only %v", code, err, table.ErrUnavailable)
			}
		}
	}
}

func TestUnfinishedUploadLeavesNoParts(t *testing.T) {
	for _, writeErr := range []error{nil, errors.New("corrupt row")} {
		server := s3test.Start(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var isAborted atomic.Bool
		server.Intercept.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.Method == http.MethodDelete && r.URL.Query().Has("uploadId"):
				isAborted.Store(r.URL.Path == "/"+s3test.BucketName+"/requests/"+name)
			case r.URL.Query().Has("partNumber") && writeErr == nil:
				cancel()
			}
			return false
		}))
		err := openBucket(t, server.URL()).Create(ctx, name, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 20<<20))
			return errors.Join(err, writeErr)
		})
		if err == nil || !isAborted.Load() || len(server.Objects(name)) > 0 {
			t.Errorf("write error %v: got the error %v and aborted = %t, want an abort", writeErr, err, isAborted.Load())
		}
	}
}
