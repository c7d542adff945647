/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"io"

	"gocloud.dev/gcerrors"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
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
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	isVersioned := object.Version != ""
	response, err := b.client.Load().NewRangeReader(ctx, object.Name, offset, int64(len(buffer)), nil)
	if gcerrors.Code(err) == gcerrors.NotFound {
		return readError(err)
	}
	if err != nil {
		// The read may have failed because a shorter object replaced this version. Each cloud reports an out-of-range read
		// differently, so detect that case by comparing the sizes.
		if current, err := b.stat(ctx, object.Name); err == nil && current.size != object.Size {
			return replacedError(object.Name)
		}
		return unavailable(err)
	}
	defer response.Close()
	if response.Size() != object.Size || isVersioned && !parseVersion(object).describes(response) {
		return replacedError(object.Name)
	}
	if _, err := io.ReadFull(response, buffer); err != nil {
		return unavailable(err)
	}
	return nil
}
