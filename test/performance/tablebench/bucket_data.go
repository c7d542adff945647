/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	// bucketName is where the catalog of storesScript has its warehouse.
	bucketName = "fixture"

	chatsPerTeamAndDay = 100
	// unmergedTime is the end of the month and of the year, which has a file for each team and hour.
	unmergedTime = 6 * time.Hour
	// maxMonthAge keeps the unmerged files within the 24 hours that a live tab shows.
	maxMonthAge = day - unmergedTime
)

func (s *bucketSuite) path(name string) string {
	return filepath.Join(s.dir, name)
}

// minioDir returns where MinIO keeps a prefix. An object is a directory that does not record its own key, and whose
// files MinIO never changes in place. So hard links copy a table.
func (s *bucketSuite) minioDir(prefix string) string {
	return filepath.Join(s.dir, "stores", "minio", bucketName, prefix)
}

func bucketFlag(minio, prefix string) string {
	return fmt.Sprintf("--bucket=s3://%s/%s?region=us-east-1&use_path_style=true&endpoint=http://%s",
		bucketName, prefix, minio)
}

func (t *bucketTurn) catalogFlag(catalog, minio string) string {
	return fmt.Sprintf("--catalog=http://%s?s3.endpoint=http://%s&namespace=%s", catalog, minio, t.tableName())
}

// monthEnd returns the hour in which the data was first needed, or the zero time if there is no data.
func (s *bucketSuite) monthEnd() time.Time {
	saved, _ := os.ReadFile(s.path("month.end"))
	end, _ := time.Parse(time.RFC3339, string(saved))
	return end
}

func (s *bucketSuite) discardOldData() error {
	if time.Since(s.monthEnd()) < maxMonthAge {
		return nil
	}
	if err := errors.Join(os.RemoveAll(s.dir), os.MkdirAll(s.dir, 0o700)); err != nil {
		return err
	}
	end := time.Now().UTC().Truncate(time.Hour)
	return os.WriteFile(s.path("month.end"), []byte(end.Format(time.RFC3339)), 0o600)
}

// month returns the chats of the last 30 days.
func (s *bucketSuite) month() traffic.Chats {
	return s.chatsUntil(s.monthEnd(), 30)
}

// year returns the chats of the 365 days until the middle of the previous month. A table has the most files at the end
// of a month, and the fewest at its start.
func (s *bucketSuite) year() traffic.Chats {
	year, month, _ := s.monthEnd().Date()
	return s.chatsUntil(time.Date(year, month-1, 16, 12, 0, 0, 0, time.UTC), 365)
}

func (s *bucketSuite) chatsUntil(end time.Time, days int) traffic.Chats {
	perDay := s.teams * chatsPerTeamAndDay
	return traffic.Chats{
		Count: days * perDay, Start: end.AddDate(0, 0, -days), Interval: day / time.Duration(perDay), Teams: s.teams,
	}
}

// tableName names the turn's table as a directory, as a prefix in the bucket, and as a namespace in the catalog.
func (t *bucketTurn) tableName() string {
	return t.period + "_" + t.id()
}

func (t *bucketTurn) tableDir() string {
	return t.path(t.tableName())
}

// upload copies the table to a kind of storage, unless an earlier turn has.
func (t *bucketTurn) upload(ctx context.Context, kind string, flags ...string) error {
	marker := t.tableDir() + "." + kind
	if exists(marker) {
		return nil
	}
	if !exists(t.minioDir("")) {
		_, _, err := execute(ctx, "curl", "--silent", "--fail-with-body", "--noproxy", "*", "--request", "PUT",
			"--aws-sigv4", "aws:amz:us-east-1:s3", "--header", "X-Amz-Content-Sha256: UNSIGNED-PAYLOAD",
			"--user", os.ExpandEnv("$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY"), "http://"+minioAddress+"/"+bucketName)
		if err != nil {
			return err
		}
	}
	log.Printf("uploading %s to the %s", t.tableName(), kind)
	if _, _, err := execute(ctx, t.program("upload"), append(flags, "--dir", t.tableDir())...); err != nil {
		return err
	}
	return os.WriteFile(marker, nil, 0o600)
}

// storage provides a table that no server owns yet, and returns the flags for its server.
type storage func(context.Context) (flags []string, err error)

func (s *bucketSuite) resetStorage(ctx context.Context, newStorage storage) ([]string, error) {
	if err := errors.Join(os.RemoveAll(s.path("volume")), os.RemoveAll(s.minioDir("copy"))); err != nil {
		return nil, err
	}
	return newStorage(ctx)
}

func (t *bucketTurn) inDirectory(ctx context.Context) ([]string, error) {
	if err := os.Mkdir(t.path("volume"), 0o700); err != nil {
		return nil, err
	}
	return nil, errors.Join(
		linkTree(ctx, requestsDir(t.tableDir()), t.path("volume")),
		linkTree(ctx, filepath.Join(t.tableDir(), objstore.JournalName), t.path("volume")),
	)
}

func (t *bucketTurn) inBucket(ctx context.Context) ([]string, error) {
	if err := t.upload(ctx, "bucket", bucketFlag(minioAddress, t.tableName())); err != nil {
		return nil, err
	}
	return []string{bucketFlag(slowMinioAddress, "copy")}, linkTree(ctx, t.minioDir(t.tableName()), t.minioDir("copy"))
}

// inCatalog copies only the journal, so its server must only read.
func (t *bucketTurn) inCatalog(ctx context.Context) ([]string, error) {
	outside := t.tableName() + "_outside"
	err := t.upload(ctx, "catalog", bucketFlag(minioAddress, outside), t.catalogFlag(catalogAddress, minioAddress))
	if err != nil {
		return nil, err
	}
	flags := []string{bucketFlag(slowMinioAddress, "copy"), t.catalogFlag(slowCatalogAddress, slowMinioAddress)}
	return flags, linkTree(ctx, t.minioDir(outside), t.minioDir("copy"))
}

func linkTree(ctx context.Context, source, target string) error {
	_, _, err := execute(ctx, "cp", "-Rl", source, target)
	return err
}
