/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package bucket keeps the files of an inference table in a bucket.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

const (
	// Objects are read in blocks, because each read is a request. The columns that a filter needs are side by
	// side, and mostly in one block.
	blockBytes = 1 << 20
	// maxBlocks bounds the blocks that are remembered.
	maxBlocks = 128
	// readWithin and writeWithin end requests that a bucket doesn't answer.
	readWithin, writeWithin = time.Minute, 10 * time.Minute
)

type files struct {
	*blob.Bucket
	blocks *Blocks
	// url is that of the bucket.
	url *url.URL
}

// Blocks are parts of objects that were read last. Several buckets may share them.
type Blocks = lru.Cache[block, []byte]

// NewBlocks remembers 128 MiB at most.
func NewBlocks() *Blocks {
	blocks, _ := lru.New[block, []byte](maxBlocks) // It fails without room.
	return blocks
}

// block names a part of an object.
type block struct {
	bucket string
	object
	offset int64
}

// Open opens the bucket of a URL as gocloud.dev/blob has it, such as s3://my-bucket?region=eu-central-1. The
// program imports what it needs of gocloud.dev/blob's packages for clouds.
func Open(ctx context.Context, address string) (table.Files, error) {
	bucket, err := blob.OpenBucket(ctx, address)
	if err != nil {
		return nil, err
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	return New(bucket, parsed, NewBlocks()), nil
}

// New returns the files in an open bucket. Its URL says where it is.
func New(bucket *blob.Bucket, address *url.URL, blocks *Blocks) table.Files {
	return files{bucket, blocks, address}
}

// ownerName is the object that says whose the files are.
const ownerName = "sidenote-owner"

// Claim implements table.Files.
func (f files) Claim(ctx context.Context, owner string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	known, err := f.ReadAll(ctx, ownerName)
	if gcerrors.Code(err) != gcerrors.NotFound {
		return string(known), err
	}
	// Another table may write at the same time. So the one that is there in the end counts.
	err = f.WriteAll(ctx, ownerName, []byte(owner), &blob.WriterOptions{ContentType: "text/plain", IfNotExist: true})
	if err != nil && gcerrors.Code(err) != gcerrors.FailedPrecondition {
		return "", err
	}
	known, err = f.ReadAll(ctx, ownerName)
	return string(known), err
}

// List implements table.Files.
func (f files) List(ctx context.Context, prefix string) (found []table.File, err error) {
	objects := f.Bucket.List(&blob.ListOptions{Prefix: prefix})
	next := func() (*blob.ListObject, error) {
		ctx, cancel := context.WithTimeout(ctx, readWithin)
		defer cancel()
		return objects.Next(ctx)
	}
	for {
		object, err := next()
		if errors.Is(err, io.EOF) {
			return found, nil
		}
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(object.Key, ".parquet") {
			found = append(found, table.File{Name: object.Key, Version: fmt.Sprint(object.ModTime, object.Size)})
		}
	}
}

// Write implements table.Files.
func (f files) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	// An upload whose context is done before Close leaves nothing.
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	writer, err := f.NewWriter(ctx, file.Name, &blob.WriterOptions{ContentType: "application/vnd.apache.parquet"})
	if err != nil {
		return err
	}
	if err := write(writer); err != nil {
		cancel()
		return errors.Join(err, writer.Close())
	}
	return writer.Close()
}

// Open implements table.Files.
func (f files) Open(ctx context.Context, name string) (io.ReaderAt, int64, error) {
	about, err := f.Attributes(ctx, name)
	if err != nil {
		return nil, 0, away(err)
	}
	return reader{f, object{name, about.Size, about.ModTime.UnixNano()}}, about.Size, nil
}

// away returns the error of a request, which says nothing about the file but that there may be none.
func away(err error) error {
	if gcerrors.Code(err) == gcerrors.NotFound {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return fmt.Errorf("%w: %w", table.ErrAway, err)
}

// Delete implements table.Files.
func (f files) Delete(ctx context.Context, file table.File) error {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	if err := f.Bucket.Delete(ctx, file.Name); err != nil && gcerrors.Code(err) != gcerrors.NotFound {
		return err
	}
	return nil
}

// object is an object as it was written at a time.
type object struct {
	name      string
	size      int64
	writtenAt int64
}

type reader struct {
	files
	object
}

// ReadAt implements io.ReaderAt.
func (r reader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) && offset < r.size {
		within := offset % blockBytes
		content, err := r.read(block{r.url.Host, r.object, offset - within})
		if err != nil {
			return n, err
		}
		copied := copy(p[n:], content[within:])
		n, offset = n+copied, offset+int64(copied)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (r reader) read(b block) ([]byte, error) {
	if content, known := r.blocks.Get(b); known {
		return content, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	from, err := r.NewRangeReader(ctx, b.name, b.offset, blockBytes, nil)
	if err != nil {
		return nil, away(err)
	}
	defer from.Close()
	if from.Size() != b.size || from.ModTime().UnixNano() != b.writtenAt {
		return nil, away(fmt.Errorf("%s was overwritten", b.name))
	}
	content := make([]byte, min(blockBytes, b.size-b.offset))
	if _, err := io.ReadFull(from, content); err != nil {
		return nil, away(err)
	}
	r.blocks.Add(b, content)
	return content, nil
}
