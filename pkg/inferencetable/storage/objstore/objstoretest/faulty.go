/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstoretest

import (
	"context"
	"io"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// Op is a method of a bucket or of its readers.
type Op string

// The operations that a [FaultyBucket] intercepts.
const (
	OpList             Op = "List"
	OpListDirectories  Op = "ListDirectories"
	OpOpen             Op = "Open"
	OpRead             Op = "ReadAt"
	OpCreate           Op = "Create"
	OpReplace          Op = "Replace"
	OpDelete           Op = "Delete"
	OpPurgeVersions    Op = "PurgeVersions"
	OpAcquireOwnership Op = "AcquireOwnership"
)

// Hook returns the error that a call fails with, or nil. name is the object's name, the prefix of List, or the
// candidate of AcquireOwnership. A hook may block, and may call the bucket.
type Hook func(op Op, name string) error

// FaultyBucket wraps a bucket to count calls and to inject failures. It is safe for concurrent use.
type FaultyBucket struct {
	storage objstore.Storage
	bucket  objstore.Bucket
	scores  *FaultyBucket

	mu            sync.Mutex
	before, after Hook
	calls         map[Op]int
	openReaders   int
}

var _ objstore.Storage = (*FaultyBucket)(nil)

// NewFaultyBucket returns a wrapper that injects nothing yet.
func NewFaultyBucket(storage objstore.Storage) *FaultyBucket {
	scores := &FaultyBucket{storage: storage, bucket: storage.Scores(), calls: map[Op]int{}}
	return &FaultyBucket{storage: storage, bucket: storage, scores: scores, calls: map[Op]int{}}
}

// Path implements objstore.Bucket.
func (b *FaultyBucket) Path(object objstore.Object) string {
	return b.bucket.Path(object)
}

// Scores implements objstore.Storage. It returns a FaultyBucket with hooks and counts of its own.
func (b *FaultyBucket) Scores() objstore.Bucket {
	return b.scores
}

// Fail returns a hook that fails every call of op with err.
func Fail(op Op, err error) Hook {
	return func(called Op, _ string) error {
		if called == op {
			return err
		}
		return nil
	}
}

// Before sets the hook that runs before each call. If it fails, the call has no effect. nil removes the hook.
func (b *FaultyBucket) Before(hook Hook) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.before = hook
}

// After sets the hook that runs after each successful call. If it fails, the call has taken effect but returns the
// error, as when a response is lost. nil removes the hook.
func (b *FaultyBucket) After(hook Hook) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.after = hook
}

// Calls returns the number of calls of op so far, including those that failed.
func (b *FaultyBucket) Calls(op Op) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.calls[op]
}

// OpenReaders returns the number of readers that have not been closed.
func (b *FaultyBucket) OpenReaders() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.openReaders
}

// List implements objstore.Bucket.
func (b *FaultyBucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	var objects []objstore.Object
	err := b.intercept(OpList, prefix, func() (err error) {
		objects, err = b.bucket.List(ctx, prefix)
		return err
	})
	if err != nil {
		return nil, err
	}
	return objects, nil
}

// ListDirectories implements objstore.Bucket.
func (b *FaultyBucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	var directories []string
	err := b.intercept(OpListDirectories, prefix, func() (err error) {
		directories, err = b.bucket.ListDirectories(ctx, prefix)
		return err
	})
	if err != nil {
		return nil, err
	}
	return directories, nil
}

// Open implements objstore.Bucket.
func (b *FaultyBucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	var reader objstore.Reader
	err := b.intercept(OpOpen, object.Name, func() (err error) {
		reader, err = b.bucket.Open(ctx, object)
		return err
	})
	if err != nil {
		if reader != nil {
			reader.Close()
		}
		return nil, err
	}
	b.addOpenReaders(1)
	return &faultyReader{Reader: reader, bucket: b, name: object.Name}, nil
}

// Create implements objstore.Bucket.
func (b *FaultyBucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return b.intercept(OpCreate, name, func() error { return b.bucket.Create(ctx, name, write) })
}

// Replace implements objstore.Bucket.
func (b *FaultyBucket) Replace(ctx context.Context, object objstore.Object, write func(io.Writer) error) error {
	return b.intercept(OpReplace, object.Name, func() error { return b.bucket.Replace(ctx, object, write) })
}

// Delete implements objstore.Bucket.
func (b *FaultyBucket) Delete(ctx context.Context, object objstore.Object) error {
	return b.intercept(OpDelete, object.Name, func() error { return b.bucket.Delete(ctx, object) })
}

// PurgeVersions implements objstore.Bucket.
func (b *FaultyBucket) PurgeVersions(ctx context.Context, name string) error {
	return b.intercept(OpPurgeVersions, name, func() error { return b.bucket.PurgeVersions(ctx, name) })
}

// AcquireOwnership implements objstore.Storage.
func (b *FaultyBucket) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	var owner string
	err := b.intercept(OpAcquireOwnership, candidate, func() (err error) {
		owner, err = b.storage.AcquireOwnership(ctx, candidate)
		return err
	})
	if err != nil {
		return "", err
	}
	return owner, nil
}

// TransferOwnership implements objstore.Storage. Hooks see it as [OpAcquireOwnership].
func (b *FaultyBucket) TransferOwnership(ctx context.Context, from, to string) (owner string, err error) {
	err = b.intercept(OpAcquireOwnership, to, func() (err error) {
		owner, err = b.storage.TransferOwnership(ctx, from, to)
		return err
	})
	return owner, err
}

func (b *FaultyBucket) intercept(op Op, name string, call func() error) error {
	b.mu.Lock()
	b.calls[op]++
	before, after := b.before, b.after
	b.mu.Unlock()

	if before != nil {
		if err := before(op, name); err != nil {
			return err
		}
	}
	if err := call(); err != nil || after == nil {
		return err
	}
	return after(op, name)
}

func (b *FaultyBucket) addOpenReaders(delta int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.openReaders += delta
}

type faultyReader struct {
	objstore.Reader
	bucket *FaultyBucket
	name   string
}

func (r *faultyReader) ReadAt(p []byte, offset int64) (int, error) {
	var n int
	err := r.bucket.intercept(OpRead, r.name, func() (err error) {
		n, err = r.Reader.ReadAt(p, offset)
		return err
	})
	return n, err
}

func (r *faultyReader) Close() error {
	r.bucket.addOpenReaders(-1)
	return r.Reader.Close()
}
