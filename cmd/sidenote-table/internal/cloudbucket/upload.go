/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// abortTimeout bounds the abort of a canceled upload, which can delay a shutdown.
const abortTimeout = 5 * time.Second

// upload stores the output of write as an object. It stores nothing if write fails. An error of the cloud matches
// table.ErrUnavailable, even if it reports a failed condition: see [isConditionFailed].
func (b *Bucket) upload(
	ctx context.Context, name string, options *blob.WriterOptions, write func(io.Writer) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	var amazonInput *transfermanager.UploadObjectInput
	streamOptions := *options
	streamOptions.BeforeWrite = func(as func(any) bool) error {
		as(&amazonInput)
		if options.BeforeWrite == nil {
			return nil
		}
		return options.BeforeWrite(as)
	}
	w := &uploadWriter{open: func() (*blob.Writer, error) { return b.client.Load().NewWriter(ctx, name, &streamOptions) }}

	writeErr := write(w)
	if w.stream == nil {
		if writeErr != nil {
			return writeErr
		}
		return writeError(send(ctx, func() error { return b.client.Load().WriteAll(ctx, name, w.buffered, options) }))
	}
	if writeErr != nil {
		cancel() // Close then stores nothing.
	}
	closeErr := w.stream.Close()
	err := cmp.Or(writeErr, writeError(closeErr))
	if unfinished, hasParts := errors.AsType[transfermanager.MultipartUploadError](closeErr); hasParts && ctx.Err() != nil {
		return errors.Join(err, b.abort(ctx, amazonInput, unfinished.UploadID()))
	}
	return err
}

// abort deletes the parts of a canceled upload to S3. They hold rows that no erasure reaches. The SDK tries that too,
// but with the canceled context.
func (b *Bucket) abort(ctx context.Context, upload *transfermanager.UploadObjectInput, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	var client *s3.Client
	b.client.Load().As(&client)
	input := &s3.AbortMultipartUploadInput{Bucket: upload.Bucket, Key: upload.Key, UploadId: &id}
	if _, err := client.AbortMultipartUpload(ctx, input); err != nil && errorCode(err) != "NoSuchUpload" {
		return fmt.Errorf("delete the parts of the canceled upload of %s: %w", *upload.Key, err)
	}
	return nil
}

// uploadWriter buffers a small object, and streams a large one. Google's SDK allocates 16 MiB for each stream.
type uploadWriter struct {
	open     func() (*blob.Writer, error)
	buffered []byte
	stream   *blob.Writer
}

func (w *uploadWriter) Write(p []byte) (n int, err error) {
	if w.stream == nil {
		if len(w.buffered)+len(p) <= objstore.MaxSmallUploadBytes {
			w.buffered = append(w.buffered, p...)
			return len(p), nil
		}
		if w.stream, err = w.open(); err != nil {
			return 0, writeError(err)
		}
		if _, err := w.stream.Write(w.buffered); err != nil {
			return 0, writeError(err)
		}
	}
	n, err = w.stream.Write(p)
	return n, writeError(err)
}
