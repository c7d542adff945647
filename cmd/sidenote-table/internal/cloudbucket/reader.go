/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// reader reads one version of an object, with one request for each read. It holds no connection.
type reader struct {
	bucket *Bucket
	object objstore.Object
}

func (r reader) Size() int64 { return r.object.Size }

func (r reader) Close() error { return nil }

func (r reader) ReadAt(buffer []byte, offset int64) (int, error) {
	if offset >= r.Size() {
		return 0, io.EOF
	}
	available := buffer[:min(int64(len(buffer)), r.Size()-offset)]
	if err := r.bucket.Download(context.Background(), r.object, offset, available); err != nil {
		return 0, err
	}
	if len(available) < len(buffer) {
		return len(available), io.EOF
	}
	return len(buffer), nil
}

// Download implements objstore.Remote. The object's Version may be empty if its name is never used twice.
func (b *Bucket) Download(ctx context.Context, object objstore.Object, offset int64, buffer []byte) error {
	isVersioned := object.Version != ""
	isReplaced := false
	err := b.download(ctx, object.Name, offset, int64(len(buffer)), func(response *blob.Reader) error {
		hasOtherVersion := isVersioned && !parseVersion(object).describes(response)
		isReplaced = response.Size() != object.Size || hasOtherVersion
		if isReplaced {
			return nil
		}
		_, err := io.ReadFull(response, buffer)
		return err
	})
	if reason, isRefused := lastingRefusals[errorCode(err)]; isRefused {
		return fmt.Errorf("the bucket rejects the file with %s, because %s", errorCode(err), reason)
	}
	if err != nil && !isNotFound(err) && !errors.Is(err, context.DeadlineExceeded) {
		// The read may have failed because a shorter object replaced this version. Each cloud reports an out-of-range read
		// differently, so detect that case by comparing the sizes.
		current, statErr := b.stat(ctx, object.Name)
		isReplaced = statErr == nil && current.size != object.Size
	}
	switch {
	case isReplaced:
		return replacedError(object.Name)
	case err != nil:
		return readError(err)
	default:
		return nil
	}
}

// ReadAll downloads a small object with one request.
func (b *Bucket) ReadAll(ctx context.Context, name string) (content []byte, err error) {
	const wholeObject = -1
	err = b.download(ctx, name, 0, wholeObject, func(response *blob.Reader) (err error) {
		content, err = io.ReadAll(response)
		return err
	})
	if err != nil {
		return nil, readError(err)
	}
	return content, nil
}

// download requests a range of an object, and passes the response to read. It starts over if read fails.
func (b *Bucket) download(ctx context.Context, name string, offset, length int64, read func(*blob.Reader) error) error {
	return repeatIfInterrupted(ctx, func(ctx context.Context) error {
		response, err := b.client.Load().NewRangeReader(ctx, name, offset, length, nil)
		if err != nil {
			return err
		}
		defer response.Close()
		if err := read(response); err != nil {
			return fmt.Errorf("%w: %w", errBrokenBody, err)
		}
		return nil
	})
}

// attemptTimeouts bound the attempts at a read. They grow, so that a stall costs little, and a slow link still succeeds.
var attemptTimeouts = []time.Duration{5 * time.Second, 15 * time.Second, RequestTimeout}

var errBrokenBody = errors.New("the response broke off")

// repeatIfInterrupted repeats a request that only reads, if it stalls or its response breaks off. The SDKs repeat a
// request after an error response or a failed connection, but not always in these two cases.
func repeatIfInterrupted(ctx context.Context, request func(context.Context) error) (err error) {
	for _, timeout := range attemptTimeouts {
		var hasStalled bool
		hasStalled, err = Send(ctx, func() (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			err := request(ctx)
			return ctx.Err() != nil, err
		})
		isInterrupted := hasStalled || errors.Is(err, errBrokenBody) || errors.Is(err, io.ErrUnexpectedEOF)
		if err == nil || !isInterrupted || ctx.Err() != nil {
			break
		}
	}
	return err
}
