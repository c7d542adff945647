/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// wantRemains erases a text, and checks that Remains has one entry that contains want, or none if want is empty.
func wantRemains(t *testing.T, database *db.DB, text, want string) {
	t.Helper()
	result, err := database.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: text}})
	must(t, err)
	if len(result.Remains) != min(len(want), 1) || !strings.Contains(strings.Join(result.Remains, ""), want) {
		t.Errorf("erase %q: got remains %q, want %q", text, result.Remains, want)
	}
}

func TestErasureReportsVersionsThatOthersLeft(t *testing.T) {
	server := s3test.Start(t)
	server.EnableVersioning()
	bucket := openBucket(t, server.URL()+"&prefix=sidenote/")
	database := openTable(t, t.TempDir(), bucket)
	addRows(t, database, "one", "two")
	must(t, database.Flush(t.Context()))
	object := objstoretest.MustFind(t, bucket, block.MonthPrefix)
	must(t, bucket.Delete(t.Context(), object))

	for range 2 {
		wantRemains(t, database, "one", "1 noncurrent versions may contain it, such as one of "+bucket.Path(object))
	}
	must(t, bucket.PurgeVersions(t.Context(), object.Name))
	wantRemains(t, database, "one", "")
}

func TestErasureReportsThatListingVersionsIsDenied(t *testing.T) {
	server := s3test.Start(t)
	database := openTable(t, t.TempDir(), openBucket(t, server.URL()))
	server.HidesVersions.Store(true)
	// Two files change, and the refusal is reported once.
	for _, request := range []string{"one", "one more"} {
		addRows(t, database, request)
		must(t, database.Flush(t.Context()))
	}
	wantRemains(t, database, "one", "cannot list noncurrent versions: AccessDenied")
}

// The second erasure cannot find the score by its exchange, and still has to delete the old version of its file.
func TestErasureOfScoresUnderObjectLock(t *testing.T) {
	server := s3test.Start(t)
	server.EnableVersioning()
	database := openTable(t, t.TempDir(), openBucket(t, server.URL()))
	addRows(t, database, "one")
	score := table.Score{Exchange: "one", Name: "helpful", Label: "no", ID: "judge"}
	_, err := database.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	must(t, err)
	must(t, database.Flush(t.Context()))

	for _, isLocked := range []bool{true, true, false} {
		server.Locked.Store(isLocked)
		result, err := database.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "one"}})
		must(t, err)
		isReported := strings.Contains(strings.Join(result.Remains, ""), "scores/")
		if versions := server.CountVersions("scores/" + block.MonthPrefix); isReported != isLocked || versions > 0 != isLocked {
			t.Errorf("locked = %t: got %+v and %d versions", isLocked, result, versions)
		}
	}
}

func TestErasureInStoreWithoutVersions(t *testing.T) {
	server := s3test.Start(t)
	server.LacksVersions.Store(true)
	database := openTable(t, t.TempDir(), openBucket(t, server.URL()))
	addRows(t, database, "one", "two")
	wantRemains(t, database, "one", "")
}

// The second erasure finds no row, but the versions that the first could not check are still there.
func TestErasureAlwaysSaysThatOtherCloudsAreNotChecked(t *testing.T) {
	database := openTable(t, t.TempDir(), openBucket(t, "mem://"))
	addRows(t, database, "one", "two")
	for range 2 {
		wantRemains(t, database, "one", "cannot check the bucket")
	}
}
