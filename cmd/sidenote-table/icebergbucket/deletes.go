/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"
	"github.com/apache/iceberg-go/table/dv"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// maskedReader implements objstore.MaskedReader.
type maskedReader struct {
	objstore.Reader
	deleted *dv.RoaringPositionBitmap
}

func (r maskedReader) IsDeleted(row int) bool {
	return r.deleted.Contains(uint64(row))
}

// filePathFieldID is the column file_path of a position delete file.
const filePathFieldID = 2147483546

// deleteFile is a delete file or a deletion vector in a table.
type deleteFile struct {
	iceberg.DataFile
	days           dayRange
	sequenceNumber int64
}

// mayApplyTo follows https://iceberg.apache.org/spec/#scan-planning.
func (d deleteFile) mayApplyTo(file dataFile) bool {
	switch {
	case !d.days.overlaps(file.days):
		return false
	case d.ContentType() == iceberg.EntryContentEqDeletes:
		return d.sequenceNumber > file.sequenceNumber
	case d.sequenceNumber < file.sequenceNumber:
		return false
	case d.ReferencedDataFile() != nil:
		return *d.ReferencedDataFile() == file.location
	}
	lower, upper := d.LowerBoundValues()[filePathFieldID], d.UpperBoundValues()[filePathFieldID]
	return string(lower) <= file.location && (upper == nil || file.location <= string(upper))
}

// listDeletes returns the delete files of the current snapshot that can apply to some days.
func (t *teamTable) listDeletes(ctx context.Context, days dayRange) ([]deleteFile, error) {
	var deletes []deleteFile
	for _, m := range t.manifests {
		if !m.hasDeletes() || !m.days.overlaps(days) {
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return nil, err
		}
		deletes = append(deletes, content.deletes...)
	}
	return deletes, nil
}

// addDeletes fills in the deletes of data files.
func (t *teamTable) addDeletes(ctx context.Context, files []dataFile) error {
	for i, file := range files {
		candidates, err := t.listDeletes(ctx, file.days)
		if err != nil {
			return err
		}
		for _, deletes := range candidates {
			if deletes.mayApplyTo(file) {
				files[i].deletes = append(files[i].deletes, deletes.DataFile)
			}
		}
	}
	return nil
}

// version changes with the delete files, so that cached results expire, and a rewrite that has not seen one conflicts.
// It is empty if the file does not exist.
func (f dataFile) version() string {
	if !f.exists() {
		return ""
	}
	var paths []string
	for _, deletes := range f.deletes {
		paths = append(paths, deletes.FilePath())
	}
	if len(paths) == 0 {
		return versionPrefix + f.location
	}
	slices.Sort(paths)
	return fmt.Sprintf("%s%s#%x", versionPrefix, f.location, sha256.Sum256([]byte(strings.Join(paths, "\n"))))
}

// readDeletes returns the rows of a data file that are marked as deleted. It fails unless it can apply every delete
// file.
func (t *teamTable) readDeletes(ctx context.Context, data dataFile) (*dv.RoaringPositionBitmap, error) {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	deleted := dv.NewRoaringPositionBitmap()
	for _, deletes := range data.deletes {
		var err error
		switch {
		case deletes.ContentType() == iceberg.EntryContentEqDeletes:
			err = errors.New("equality deletes are not supported: compact the table with the engine that wrote them")
		case icebergtable.IsDeletionVector(deletes):
			err = t.readDeletionVector(ctx, deletes, deleted)
		default:
			err = t.readPositions(ctx, deletes, func(path []byte, position uint64) {
				if string(path) == data.location {
					deleted.Set(position)
				}
			})
		}
		if err != nil {
			return nil, fmt.Errorf("cannot apply the delete file %s: %w", deletes.FilePath(), err)
		}
	}
	return deleted, nil
}

func (t *teamTable) readDeletionVector(
	ctx context.Context, vector iceberg.DataFile, deleted *dv.RoaringPositionBitmap,
) error {
	fileIO, err := t.FS(ctx)
	if err != nil {
		return err
	}
	positions, err := dv.ReadDV(fileIO, vector)
	if err != nil {
		return err
	}
	deleted.Or(positions)
	return nil
}

// readPositions visits the entries of a position delete file.
func (t *teamTable) readPositions(
	ctx context.Context, deletes iceberg.DataFile, visit func(path []byte, position uint64),
) error {
	if deletes.FileFormat() != iceberg.ParquetFile {
		return fmt.Errorf("the format %s is not supported: compact the table", deletes.FileFormat())
	}
	content, err := t.storage.OpenCurrent(ctx, objectKey(deletes.FilePath()))
	if err != nil {
		return err
	}
	defer content.Close()
	positions, err := block.OpenPositionDeletes(content)
	if err != nil {
		return err
	}
	return positions.Read(ctx, deletes.Count(), visit)
}
