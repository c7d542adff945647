/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// hashReadBytes is how much of a file [ReadFile] reads at once. Most files then take one request beyond their footer.
const hashReadBytes = 8 << 20

// unthrottledBytes is the memory for pages that a verification takes without regard to requests.
const unthrottledBytes = 96 << 20

// FileReport is what [ReadFile] has found out about a file as a whole.
type FileReport struct {
	SHA256 [sha256.Size]byte
	// IsMisnamed means that a row lacks the time, the namespace or the team that the name claims, so a query can skip it.
	IsMisnamed bool
}

// ReadFile calls visit with each live row of an object, without sanitizing it, and stops at the first error of visit.
// The row is valid only during the call. Unlike [Block.Read], it relies on no statistics, and holds only one page of
// each column.
func ReadFile(
	ctx context.Context, bucket objstore.Bucket, object objstore.Object, visit func(*table.Exchange) error,
) (FileReport, error) {
	name, err := ParseName(object.Name)
	if err != nil {
		return FileReport{}, err
	}
	b, err := Open(ctx, bucket, object)
	if err != nil {
		return FileReport{}, err
	}
	defer b.Close()

	var report FileReport
	src := &source{ctx: ctx, block: b, splitsPages: true}
	// A file with huge pages holds a part of the server's budget from the first of them to its end.
	var release func()
	src.budget.Reserve = func(ctx context.Context, totalBytes int64) error {
		if release == nil && totalBytes > unthrottledBytes {
			release = membudget.Throttle(ctx, totalBytes)
		}
		return nil
	}
	defer func() {
		if release != nil {
			release()
		}
	}()
	if report.SHA256, err = b.hashAndExtendTail(src); err != nil {
		return FileReport{}, err
	}
	check := nameCheck{name: name}
	for _, group := range b.rowGroups {
		err := b.eachRowInGroup(src, group, func(x *table.Exchange) error {
			report.IsMisnamed = report.IsMisnamed || !check.admits(x)
			return visit(x)
		})
		if err != nil {
			return FileReport{}, err
		}
	}
	return report, nil
}

// hashAndExtendTail keeps the last part that it has read as the block's tail, so the block must not be shared.
func (b *Block) hashAndExtendTail(src *source) ([sha256.Size]byte, error) {
	hash := sha256.New()
	buffer := make([]byte, min(b.size, hashReadBytes))
	var part []byte
	for offset := int64(0); offset < b.size; offset += int64(len(part)) {
		part = buffer[:min(b.size-offset, hashReadBytes)]
		err := src.decode(func() error {
			_, err := src.ReadAt(part, offset)
			return err
		})
		if err != nil {
			return [sha256.Size]byte{}, err
		}
		hash.Write(part)
	}
	b.tail = part
	return [sha256.Size]byte(hash.Sum(nil)), nil
}

func (b *Block) eachRowInGroup(src *source, group rowGroup, visit func(*table.Exchange) error) error {
	var readers []*columnReader
	for _, column := range table.Columns {
		if leaves := b.layout[column]; leaves != nil {
			reader, err := newColumnReader(src, column, group, leaves)
			if err != nil {
				return err
			}
			defer reader.close()
			readers = append(readers, reader)
		}
	}

	var x table.Exchange
	metadata := make(map[string]string)
	for row := group.firstRow; row < group.firstRow+group.numRows; row++ {
		if _, isDeleted := slices.BinarySearch(b.deleted, row); isDeleted {
			continue
		}
		clear(metadata)
		x = table.Exchange{Metadata: metadata}
		for _, reader := range readers {
			if err := reader.readInto(&x, row); err != nil {
				return err
			}
		}
		if err := visit(&x); err != nil {
			return err
		}
	}
	return nil
}

// readInto sets the reader's column of x.
func (r *columnReader) readInto(x *table.Exchange, row int) error {
	return r.each(table.Selection{row}, func(_ int, at position) {
		value := r.value(at)
		if r.keys != nil {
			// The row's next entry can be in another page.
			value.Key = strings.Clone(value.Key)
			value.Text = strings.Clone(value.Text)
		}
		r.column.Set(x, value)
	})
}

// nameCheck compares rows with the name of their file.
type nameCheck struct {
	name Name
	// admitted has the namespace and the team that have matched last, which saves computing their slugs for each row.
	admitted *Partition
}

func (c *nameCheck) admits(x *table.Exchange) bool {
	name := &c.name
	if x.Time < name.times.Min || x.Time > name.times.Max {
		return false
	}
	if !name.IsPartitioned() {
		return true
	}
	if last := c.admitted; last != nil && x.Namespace == last.Namespace {
		if name.teamBy == "" || last.Team != "" && x.Metadata[last.TeamBy] == last.Team {
			return true
		}
	}

	partition := Partition{Namespace: strings.Clone(x.Namespace)}
	for attribute, value := range x.Metadata {
		if name.teamBy != "" && slug(attribute) == name.teamBy {
			partition.TeamBy = attribute
			partition.Team = value
		}
	}
	if !name.hasNamespace(x.Namespace) || name.teamBy != "" && name.team != teamSlug(partition.Team) {
		return false
	}
	c.admitted = &partition
	return true
}
