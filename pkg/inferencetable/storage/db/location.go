/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const (
	// locationName is the file that says where the flushed rows are, unless they are on the volume. It holds nothing else,
	// so that an operator can delete it.
	locationName = "location.json"
	// movedFiles lists, for error messages, the files that an operator must move to change a table's location.
	movedFiles = "requests, scores/month=* and _journal"
)

var (
	// ErrOwned means that the bucket belongs to another table.
	ErrOwned = errors.New("the files are owned by another table server")
	// ErrMoved means that [Options.Location] lacks rows that the volume has flushed.
	ErrMoved = errors.New("this storage would hide flushed rows from queries, retention and erasure")
)

// ownerName returns the name under which this table owns its bucket. Servers that share a catalog use its URL.
func (s state) ownerName(location objstore.Location) string {
	if location.Catalog != "" && location.Bucket != "" {
		return "the servers of the catalog " + location.Catalog
	}
	return s.Owner
}

// checkLocation returns [ErrMoved] unless the rows of the recorded location are also at the configured one. It must
// precede the first flush.
func (db *DB) checkLocation() error {
	ctx := context.Background() // A bucket has its own deadlines.
	saved := db.exchanges.state.get()
	path := filepath.Join(db.options.Dir, locationName)
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &db.location)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w. If the storage has not changed, delete that file", path, err)
	}

	from, to := db.location, db.options.Location
	switch {
	case from.Catalog != "" && from.Catalog != to.Catalog:
		return fmt.Errorf("%w: they are in the catalog %s. Start with that --catalog. "+
			"If only its URL has changed, or to leave the rows behind, delete %s", ErrMoved, from.Catalog, path)
	case from.Bucket == to.Bucket:
		return nil
	case from.Bucket == "":
		return db.checkVolumeIsMoved(ctx)
	}

	// The bucket has changed. Accept the new one only if the operator has moved the sidenote-owner file there. The old
	// bucket cannot be checked, because the server lacks its credentials.
	owner, err := db.options.Bucket.TransferOwnership(ctx, saved.ownerName(from), saved.ownerName(to))
	if err != nil {
		return fmt.Errorf("check that the files of %s have been moved: %w", from.Bucket, err)
	}
	// Require data files too, because an earlier start at this location may have created the owner file.
	months, err := db.exchanges.files.months(ctx)
	if err != nil {
		return err
	}
	if owner != saved.ownerName(to) || len(months) == 0 {
		return fmt.Errorf("%w: they are in %s. Start with that --bucket, or move %s, and then %s, from there to %s. "+
			"To leave the rows behind, delete %s",
			ErrMoved, from.Bucket, movedFiles, objstore.OwnerName, cmp.Or(to.Bucket, db.options.Dir), path)
	}
	return db.recordLocation()
}

// checkVolumeIsMoved checks a move from the local volume to a bucket. It fails while the table's files remain on the
// volume, even if they were copied to the bucket, because erasures would miss the local files.
func (db *DB) checkVolumeIsMoved(ctx context.Context) error {
	volume := objstore.NewDirectory(db.options.Dir, db.options.Syncer)
	blocks, blocksErr := volume.List(ctx, block.MonthPrefix)
	scores, scoresErr := volume.Scores().List(ctx, block.MonthPrefix)
	journal, journalErr := volume.Journal().List(ctx, "")
	if err := errors.Join(blocksErr, scoresErr, journalErr); err != nil {
		return fmt.Errorf("list the files in %s: %w", db.options.Dir, err)
	}
	// Ignore servers/, which is written even by a table that never received an event.
	journal = slices.DeleteFunc(journal, func(o objstore.Object) bool { return strings.HasPrefix(o.Name, serversDir) })
	if len(blocks)+len(scores)+len(journal) > 0 {
		return fmt.Errorf("%w: they are in %s. Start without --bucket, or copy %s from there to %s, "+
			"and then delete the originals", ErrMoved, db.options.Dir, movedFiles, db.options.Location.Bucket)
	}
	return nil
}

func (db *DB) recordLocation() error {
	db.locationMu.Lock()
	defer db.locationMu.Unlock()
	if db.options.Location.Bucket != "" {
		// Delete the volume's owner file, or checkLocation would later accept a move back to the empty volume.
		err := os.Remove(filepath.Join(db.options.Dir, objstore.OwnerName))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("release the volume: %w", err)
		}
	}
	if err := saveJSON(db.options.Syncer, filepath.Join(db.options.Dir, locationName), db.options.Location); err != nil {
		return err
	}
	db.location = db.options.Location
	return nil
}

// AcquireOwnership makes this table the owner of its bucket. The error matches [ErrOwned] if another table owns it.
// With two owners, one could flush rows that the other has erased.
//
// A new location is recorded only once it is reachable and rows exist. Until then, a mistyped URL can be corrected.
func (db *DB) AcquireOwnership(ctx context.Context) error {
	saved := db.exchanges.state.get()
	db.locationMu.Lock()
	isRecorded := db.location == db.options.Location
	db.locationMu.Unlock()
	if isRecorded {
		return db.acquireBucket(ctx, saved)
	}
	months, err := db.exchanges.files.months(ctx)
	if err != nil {
		return err
	}
	if err := db.acquireBucket(ctx, saved); err != nil {
		return err
	}
	if len(months) == 0 && db.exchanges.head.Stats().UnflushedRows == 0 {
		return nil
	}
	return db.recordLocation()
}

func (db *DB) acquireBucket(ctx context.Context, saved state) error {
	candidate := saved.ownerName(db.options.Location)
	owner, err := db.options.Bucket.AcquireOwnership(ctx, candidate)
	if err == nil && owner != candidate && owner == saved.Owner {
		// The bucket still names this volume as its owner, but the table now uses a catalog. Transfer it to the catalog.
		owner, err = db.options.Bucket.TransferOwnership(ctx, owner, candidate)
	}
	if err != nil {
		return fmt.Errorf("acquire ownership of the bucket: %w", err)
	}
	if owner != candidate {
		return fmt.Errorf("%w (%.200s): give each table server its own bucket or prefix. "+
			"If the other one no longer exists, delete the object %s", ErrOwned, owner, objstore.OwnerName)
	}
	return nil
}
