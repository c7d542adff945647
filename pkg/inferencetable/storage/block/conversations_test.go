/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"fmt"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// detachedFilter returns a file's filter after closing the file.
func detachedFilter(t *testing.T, content []byte) *ConversationFilter {
	t.Helper()
	b, _ := openBytes(t, content)
	filter, err := b.ConversationFilter(t.Context())
	check(t, err)
	check(t, b.Close())
	return filter
}

func TestConversationFilter(t *testing.T) {
	const numConversations = 2000
	const rowsPerConversation = 3
	var rows rowset.Rows
	for i := range numConversations * rowsPerConversation {
		rows = append(rows, &table.Exchange{ConversationID: fmt.Sprint("present-", i/rowsPerConversation)})
	}
	groupBytes := int64(len(rows)/2) * rows[0].SizeBytes()
	// The third row group has no conversation.
	filter := detachedFilter(t, appendRows(t, append(rows, &table.Exchange{}), groupBytes))

	for _, x := range rows {
		if !filter.MayContain(x.ConversationID) {
			t.Fatalf("%s is missing", x.ConversationID)
		}
	}
	const numAbsent = 100_000
	falsePositives := 0
	for i := range numAbsent {
		if filter.MayContain(fmt.Sprint("absent-", i)) {
			falsePositives++
		}
	}
	if falsePositives > 2*numAbsent/1000 {
		t.Errorf("got %d false positives in %d", falsePositives, numAbsent)
	}
	if size := filter.SizeBytes(); size < 2*numConversations || size > 5*numConversations {
		t.Errorf("got %d bytes for %d conversations", size, numConversations)
	}
}

func TestConversationFilterWithoutBloomFilter(t *testing.T) {
	type foreignRow struct {
		Time           int64   `parquet:"time"`
		ConversationID *string `parquet:"conversation_id"`
	}
	tests := []struct {
		name    string
		content []byte
		want    bool
	}{
		{"no rows", writeRows(t, rowset.Rows{}), false},
		{"all NULL", writeRows(t, rowset.Rows{{Time: noon}}), false},
		{"no such column", foreignFile(t, []olderRow{{}}), false},
		{"another writer", foreignFile(t, []foreignRow{{ConversationID: new("present")}}), true},
	}
	for _, test := range tests {
		filter := detachedFilter(t, test.content)
		if got := filter.MayContain("absent"); got != test.want || filter.SizeBytes() > 100 {
			t.Errorf("%s: got %t with %d bytes, want %t", test.name, got, filter.SizeBytes(), test.want)
		}
	}
}
