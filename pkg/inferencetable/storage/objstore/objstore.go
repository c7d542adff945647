/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package objstore defines where the files of an inference table are stored, and implements that for a local directory.
// Cloud buckets and Iceberg catalogs implement it in the module cmd/sidenote-table.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"
)

// Extension ends the name of every object. Other files are not objects.
const Extension = ".parquet"

// MaxQueryDuration is how long compaction lets a query of another engine read a snapshot of a [Catalog].
const MaxQueryDuration = 5 * time.Minute

// Bucket stores Parquet files under names that use slashes as separators. It is safe for concurrent use, and
// every implementation passes the test suite in objstoretest.
//
// Any method can return an error that matches table.ErrUnavailable. No call blocks without a deadline.
type Bucket interface {
	// List returns the objects whose names begin with prefix and end in [Extension], sorted by name. It reflects all
	// changes made through this Bucket. The changes of other processes may show only after [Catalog.Invalidate], or
	// after they have made a call fail, so list again after table.ErrNotFound and table.ErrConflict. If ctx comes from
	// [ListingCache.Attach], the result can be as old as that cache allows.
	//
	// The error matches [ErrLayout] if a listing would miss files, also for ListDirectories.
	//
	// A listing is no snapshot. But if another process creates an object and then deletes one that sorts before it in the
	// same directory, a listing has at least one of the two.
	List(ctx context.Context, prefix string) ([]Object, error)
	// ListDirectories returns the sorted top-level directories and objects that begin with prefix, such as
	// "month=2026-12/". A directory may be empty, and its content does not affect the cost. prefix must not contain a
	// slash.
	ListDirectories(ctx context.Context, prefix string) ([]string, error)
	// Path returns the name by which a user finds an object, such as "requests/month=2026-12/a.parquet". It does no I/O.
	Path(object Object) string
	// Open opens an object for reading. The error matches table.ErrNotFound if this version no longer exists. It is a
	// table.UnreadableError if the object is listed but missing. The reader outlives ctx.
	Open(ctx context.Context, object Object) (Reader, error)
	// Create stores a new object, completely or not at all. It is durable when Create returns. The error matches
	// table.ErrConflict if the name is taken. That object is then durable too, so a retry may treat this as success.
	// write may be called again, with another writer, after a failure.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Replace atomically replaces an object, as erasure and retention do. The error matches table.ErrConflict if the object
	// no longer has this version. write may read the object.
	Replace(ctx context.Context, object Object, write func(io.Writer) error) error
	// Delete deletes an object. It returns nil if the name does not exist, and an error that matches table.ErrConflict if
	// the object has another version.
	Delete(ctx context.Context, object Object) error
	// PurgeVersions deletes all data of a name except its current version, such as noncurrent versions, old snapshots and
	// interrupted writes. The error says what remains and why. It is an [UnsupportedPurgeError] if no retry can help.
	PurgeVersions(ctx context.Context, name string) error
}

// FilteredLister is a [Bucket] for which each listed object has a cost of its own, such as a system call.
type FilteredLister interface {
	// ListFiltered is like [Bucket.List], but only for the names that keep accepts.
	ListFiltered(ctx context.Context, prefix string, keep func(name string) bool) ([]Object, error)
}

// UnsupportedPurgeError is a permanent failure of [Bucket.PurgeVersions]. Its text gives the reason and the remedy, but
// no file name, so that an erasure of many files reports it only once. It matches errors.ErrUnsupported.
type UnsupportedPurgeError string

func (e UnsupportedPurgeError) Error() string { return string(e) }

func (UnsupportedPurgeError) Unwrap() error { return errors.ErrUnsupported }

// Change adds objects, and removes the objects that they replace.
type Change struct {
	Added   []Upload
	Removed []Object
}

// Upload holds the arguments of [Bucket.Create].
type Upload struct {
	Name  string
	Write func(io.Writer) error
	// Content holds the bytes that Write writes, if those are in memory already.
	Content []byte
	// OnStored, unless nil, is called once the object is durable. Calls are not concurrent. After a failure of the
	// change, it tells which uploads a retry must skip.
	OnStored func()
}

// MaxSmallUploadBytes is the size up to which an upload to a cloud takes memory in proportion to its size. For a larger
// upload, an SDK allocates buffers of up to 64 MiB.
const MaxSmallUploadBytes = 1 << 20

// IsLarge reports whether the upload may exceed [MaxSmallUploadBytes].
func (u Upload) IsLarge() bool {
	return u.Content == nil || len(u.Content) > MaxSmallUploadBytes
}

// Versioned is a [Bucket] that can retain deleted rows in noncurrent versions, old snapshots and abandoned uploads.
// PurgeVersions alone cannot remove them all, because it needs the name of each file.
type Versioned interface {
	// FinishPurge expires old snapshots and deletes Sidenote's abandoned uploads. It returns an error for each place where
	// old data remains or cannot be checked. It reads no rows, and skips the files and the tables of a [Catalog] that
	// mayMatch rules out by name. Calls of mayMatch can be concurrent.
	FinishPurge(ctx context.Context, mayMatch func(name string) bool) []error
}

// Catalog is a [Bucket] that stores its blocks in Iceberg tables, which other engines can read and servers can share.
// It changes several objects in one step, and caches its listing.
type Catalog interface {
	// Commit applies a change with one commit for each table. One table's failure does not stop the others.
	//
	// Without Removed, an upload whose name is taken is skipped, as a retry of Create may do. With Removed, there must be
	// one upload, and the error matches table.ErrConflict if its name is taken, or if one of Removed has another version
	// or is gone. Nothing has changed then.
	Commit(ctx context.Context, change Change) error
	// UpgradeColumns gives the tables of an earlier release the current columns, so that a query can name them in a table
	// that gets no new rows. One table's failure does not stop the others.
	UpgradeColumns(ctx context.Context) error
	// Invalidate makes the next List show what other processes have changed.
	Invalidate()
	// Reload makes the next List show the current state of one table, or show it as unreadable if loading fails.
	Reload(ctx context.Context, tableName string)
	// Identifier returns the Iceberg identifier (namespace levels, then name) of the table that stores a block. It returns
	// nil for a block outside the catalog.
	Identifier(object Object) []string
	// ListOutside returns the blocks that are stored outside the tables, where other engines cannot see them.
	ListOutside(ctx context.Context) ([]Object, error)
	// Diverted returns how many blocks were stored outside the catalog because their Iceberg table kept failing.
	Diverted() uint64
	// PurgeVersionsAfter is like [Bucket.PurgeVersions] for each name, and returns the error of each. It expires a table's
	// snapshots once, and keeps those that were current within the last grace period, to let other engines' running
	// queries finish. The files must not have changed in that period.
	PurgeVersionsAfter(ctx context.Context, names []string, grace time.Duration) map[string]error
}

// Remote is a [Bucket] for which each call is a request. Its callers read in large chunks, cache the chunks, and
// upload several objects at once.
type Remote interface {
	// Download fills buffer with a range of a listed object whose Size is set. It sends one request, and repeats it if
	// it stalls or breaks off. The range must be within the object. The errors are as for [Bucket.Open]. One that matches
	// neither table.ErrNotFound nor table.ErrUnavailable means that this object is refused for good.
	Download(ctx context.Context, object Object, offset int64, buffer []byte) error
}

// Object is one version of a stored file.
type Object struct {
	Name string
	// Version is opaque, and changes whenever the object is replaced.
	Version string
	// Size is the length in bytes of an object that [Remote.Download] can read, and otherwise 0.
	Size int64
}

// Reader reads one version of an object. It is safe for concurrent use. If the object is replaced or deleted, ReadAt
// either still returns the old bytes, or an error that matches table.ErrNotFound. It never returns the new bytes.
type Reader interface {
	io.ReaderAt
	io.Closer
	// Size returns the length of the object in bytes.
	Size() int64
}

// ValidateName returns an error unless name is a clean relative path that ends in [Extension].
func ValidateName(name string) error {
	if !fs.ValidPath(name) || !filepath.IsLocal(name) || !strings.HasSuffix(name, Extension) {
		return fmt.Errorf("invalid object name %q: must be a relative path that ends in %s", name, Extension)
	}
	return nil
}

// WriteBytes returns a write callback for [Bucket.Create] or [Upload] that writes content.
func WriteBytes(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}
