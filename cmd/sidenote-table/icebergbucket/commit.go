/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	icebergtable "github.com/apache/iceberg-go/table"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
)

const (
	maxCommitAttempts = 10
	// snapshotRetention is how long a query of another engine can still read a file that was replaced or deleted.
	snapshotRetention = time.Hour
)

// errOutcomeUnknown marks a commit that may have taken effect, or still may.
var errOutcomeUnknown = errors.New("the outcome of the commit is unknown")

// change moves a name from a version to the location of a data file. from is empty for a creation, and to for a
// deletion.
type change struct {
	name     block.Name
	from, to string
}

// put uploads a data file, and commits a change to it.
func (b *Bucket) put(ctx context.Context, team *teamTable, c change, write func(io.Writer) error) error {
	if team.currentVersion(c.name) != c.from {
		return conflictError(c.name)
	}
	// PurgeVersions relies on this deadline to tell an abandoned upload from one that is about to be committed.
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	team, err := b.upgradeTable(ctx, team)
	if err != nil {
		return err
	}
	if c.to, err = team.uploadLocation(c.name, b.now()); err != nil {
		return err
	}

	if err := team.storage.Put(ctx, objectKey(c.to), write); err != nil {
		return err
	}

	err = b.commit(ctx, team, c)
	if err != nil && !errors.Is(err, errOutcomeUnknown) {
		if err := team.storage.DeleteCurrent(ctx, objectKey(c.to)); err != nil {
			b.logger.Warn("failed to delete an uncommitted data file", zap.String("location", c.to), zap.Error(err))
		}
	}
	return err
}

// commit applies a change, and tries again while other processes commit first. Afterwards List shows the result.
func (b *Bucket) commit(ctx context.Context, team *teamTable, c change) error {
	isCommitted := false
	for attempt := 1; !isCommitted && team.currentLocation(c.name) != c.to; attempt++ {
		if team.currentVersion(c.name) != c.from {
			return conflictError(c.name)
		}
		if attempt > maxCommitAttempts {
			return unavailable(fmt.Errorf("commit to Iceberg table %s: too many concurrent commits", team.name))
		}
		transaction, err := b.prepareCommit(ctx, team, c)
		if err != nil {
			return err
		}

		_, commitErr := transaction.Commit(ctx)
		base := team.snapshotID()
		if team, err = b.tables.load(ctx, team.name); err != nil {
			return b.outcomeUnknown(c, errors.Join(commitErr, err))
		}
		// Once the table has another snapshot, even a request that is still on its way cannot succeed.
		isSettled := commitErr == nil || errors.Is(commitErr, icebergtable.ErrCommitFailed) || team.snapshotID() != base
		if !isSettled {
			return b.outcomeUnknown(c, commitErr)
		}
		isCommitted = commitErr == nil
	}
	if c.to == "" && !isCommitted && team.hasCompactedFiles() {
		return conflictError(c.name)
	}

	// The change is durable, so this is no error for the caller. The next commit tries again.
	if err := expireSnapshots(ctx, team, snapshotRetention); err != nil {
		b.logger.Warn("failed to expire old snapshots; they still use space in the bucket",
			zap.String("table", team.name), zap.Error(err))
	}
	return nil
}

func (b *Bucket) outcomeUnknown(c change, cause error) error {
	b.tables.invalidate()
	return unavailable(fmt.Errorf("%s: %w: %w", c.name, errOutcomeUnknown, cause))
}

// prepareCommit writes the manifests of a change.
func (b *Bucket) prepareCommit(ctx context.Context, team *teamTable, c change) (*icebergtable.Transaction, error) {
	var removed, added []string
	if c.from != "" {
		removed = append(removed, team.currentLocation(c.name))
	}
	if c.to != "" {
		added = append(added, c.to)
		// The schema may have changed since the upload began.
		if _, err := missingFields(team.Schema(), team.Metadata().LastColumnID(), b.schema); err != nil {
			return nil, fmt.Errorf("the schema of Iceberg table %s has changed: %w", team.name, err)
		}
	}

	transaction := team.NewTransaction()
	// Otherwise a table property can make iceberg-go replay the change on a newer snapshot, which may have the name
	// already.
	err := transaction.AssertRefSnapshotID(icebergtable.MainBranch)
	if err == nil {
		err = transaction.ReplaceDataFiles(ctx, removed, added, nil)
	}
	if err != nil {
		return nil, unavailable(fmt.Errorf("prepare a commit to Iceberg table %s: %w", team.name, err))
	}
	return transaction, nil
}

// expireSnapshots removes the snapshots that are older than maxAge, except the current one, and deletes the data files
// that only they refer to.
func expireSnapshots(ctx context.Context, team *teamTable, maxAge time.Duration) error {
	transaction := team.NewTransaction()
	if err := transaction.ExpireSnapshots(icebergtable.WithOlderThan(maxAge), icebergtable.WithRetainLast(1)); err != nil {
		return err
	}
	_, err := transaction.Commit(ctx)
	return err
}
