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

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	uploader = "./internal/stores/upload"
	// bucketName is where the catalog of storesScript has its warehouse.
	bucketName = "fixture"

	monthLength  = 30 * day
	chatsPerTeam = 3000
	// unmergedTime is the end of the month, which has a file for each team and hour. Other days have one for each team.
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

func catalogFlag(catalog, minio string) string {
	return fmt.Sprintf("--catalog=http://%s?s3.endpoint=http://%s", catalog, minio)
}

// readMonthEnd returns the zero time unless an earlier run has prepared the month.
func (s *bucketSuite) readMonthEnd() time.Time {
	saved, _ := os.ReadFile(s.path("month.end"))
	end, _ := time.Parse(time.RFC3339, string(saved))
	return end
}

func (s *bucketSuite) hasRecentMonth() bool {
	return time.Since(s.readMonthEnd()) < maxMonthAge
}

// prepare puts the last 30 days into a directory, the bucket and the catalog, unless an earlier run has.
func (s *bucketSuite) prepare(ctx context.Context) (err error) {
	if s.corpus, err = traffic.ReadCorpus(ctx); err != nil {
		return err
	}
	s.month.Count = s.month.Teams * chatsPerTeam
	s.month.Interval = monthLength / time.Duration(s.month.Count)
	if end := s.readMonthEnd(); !end.IsZero() {
		s.month.Start = end.Add(-monthLength)
		return nil
	}
	end := time.Now().UTC().Truncate(time.Hour)
	s.month.Start = end.Add(-monthLength)

	log.Printf("generating %d chats in %s", s.month.Count, s.dir)
	dir := requestsDir(s.path("month"))
	if err := s.writeMonth(ctx, dir); err != nil {
		return err
	}
	_, _, err = execute(ctx, "curl", "--silent", "--fail-with-body", "--noproxy", "*", "--request", "PUT",
		"--aws-sigv4", "aws:amz:us-east-1:s3", "--header", "X-Amz-Content-Sha256: UNSIGNED-PAYLOAD",
		"--user", os.ExpandEnv("$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY"), "http://"+minioAddress+"/"+bucketName)
	if err != nil {
		return err
	}
	for _, flags := range [][]string{
		{bucketFlag(minioAddress, "month")},
		{bucketFlag(minioAddress, "copy"), catalogFlag(catalogAddress, minioAddress)},
	} {
		log.Printf("uploading to %s", flags)
		if _, _, err := execute(ctx, s.path("upload"), append(flags, "--dir", dir)...); err != nil {
			return err
		}
	}
	return os.WriteFile(s.path("month.end"), []byte(end.Format(time.RFC3339)), 0o600)
}

func (s *bucketSuite) writeMonth(ctx context.Context, dir string) error {
	periodStart := func(x *table.Exchange) time.Time {
		if s.month.End().Sub(x.Time.Time()) <= unmergedTime {
			return x.Time.Time().Truncate(time.Hour)
		}
		return x.Time.Time().Truncate(day)
	}
	var rows rowset.Rows
	for x := range s.month.Exchanges(s.corpus) {
		if len(rows) > 0 && periodStart(x).After(periodStart(rows[0])) {
			if err := writeDay(ctx, dir, rows); err != nil {
				return err
			}
			rows = nil
		}
		rows = append(rows, x)
	}
	return writeDay(ctx, dir, rows)
}

// storage provides a table that no server owns yet, and returns the flags for its server.
type storage func(context.Context) (flags []string, err error)

func (s *bucketSuite) resetStorage(ctx context.Context, newStorage storage) ([]string, error) {
	if err := errors.Join(os.RemoveAll(s.path("volume")), os.RemoveAll(s.minioDir("copy"))); err != nil {
		return nil, err
	}
	return newStorage(ctx)
}

func (s *bucketSuite) monthInDirectory(ctx context.Context) ([]string, error) {
	return nil, linkTree(ctx, s.path("month"), s.path("volume"))
}

func (s *bucketSuite) monthInBucket(ctx context.Context) ([]string, error) {
	return []string{bucketFlag(slowMinioAddress, "copy")}, linkTree(ctx, s.minioDir("month"), s.minioDir("copy"))
}

// monthInCatalog makes no copy, so its server must only read.
func (s *bucketSuite) monthInCatalog(context.Context) ([]string, error) {
	return []string{bucketFlag(slowMinioAddress, "copy"), catalogFlag(slowCatalogAddress, slowMinioAddress)}, nil
}

// yearInBucket repeats the month's whole, merged days before the month. The repeated rows keep their times.
func (s *bucketSuite) yearInBucket(ctx context.Context) ([]string, error) {
	flags, err := s.monthInBucket(ctx)
	if err != nil {
		return nil, err
	}
	dir := requestsDir(s.minioDir("copy"))
	days := glob(dir, "day=*")
	merged := days[1 : len(days)-2]
	for i := range 365 - len(days) {
		if err := linkTree(ctx, merged[i%len(merged)], dayDir(dir, s.month.Start.AddDate(0, 0, -1-i))); err != nil {
			return nil, err
		}
	}
	return flags, nil
}

func linkTree(ctx context.Context, source, target string) error {
	_, _, err := execute(ctx, "cp", "-Rl", source, target)
	return err
}
