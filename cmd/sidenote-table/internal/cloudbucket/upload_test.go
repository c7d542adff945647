/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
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
