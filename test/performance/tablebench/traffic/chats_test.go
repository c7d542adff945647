/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package traffic

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// The reference says what the body retention leaves of a file with these chats.
func TestExpiredChatsTakeAFifth(t *testing.T) {
	corpus, err := ReadCorpus(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2026, time.November, 1, 0, 0, 0, 0, time.UTC)
	chats := Chats{Count: 1000, Start: start, Interval: time.Minute, Teams: 1}
	rows := rowset.Rows(slices.Collect(chats.Exchanges(corpus)))

	var whole, expired bytes.Buffer
	if err := block.Write(t.Context(), &whole, table.RequestFile, rows, rowset.AllRows(rows)); err != nil {
		t.Fatal(err)
	}
	const name = "chats.parquet"
	bucket := objstore.NewDirectory(t.TempDir(), fsync.None{})
	if err := bucket.Create(t.Context(), name, objstore.WriteBytes(whole.Bytes())); err != nil {
		t.Fatal(err)
	}
	opened, err := block.Open(t.Context(), bucket, objstoretest.MustFind(t, bucket, name))
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	if err := block.WriteExpired(t.Context(), &expired, table.RequestFile, opened, rowset.AllRows(opened)); err != nil {
		t.Fatal(err)
	}
	if 5*expired.Len() > whole.Len() {
		t.Errorf("got %d of %d bytes, want at most a fifth", expired.Len(), whole.Len())
	}
}
