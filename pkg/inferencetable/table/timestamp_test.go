/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestKeysAreOrderedAndSurviveAsText(t *testing.T) {
	ascending := []table.Key{
		{}, {Time: 9, CorrelationID: "z"}, {Time: 10, CorrelationID: "-a-"}, {Time: 10, CorrelationID: "b"},
		{Time: table.MaxTimestamp},
	}
	for i, key := range ascending {
		if parsed, err := table.ParseKey(key.String()); err != nil || parsed != key {
			t.Errorf("%s: got %s, %v", key, parsed, err)
		}
		for j, other := range ascending {
			if got := key.Compare(other); got != cmp.Compare(i, j) {
				t.Errorf("%s compared with %s: got %d", key, other, got)
			}
		}
	}
	for _, text := range []string{"", "1", "-1-a", "a-1", "9223372036854775807-a"} {
		if _, err := table.ParseKey(text); !errors.Is(err, table.ErrInvalid) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestTimestampInJSON(t *testing.T) {
	var timestamp table.Timestamp
	if err := json.Unmarshal([]byte(`"2026-12-21T13:00:00.123456789+01:00"`), &timestamp); err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(timestamp); err != nil || string(got) != `"2026-12-21T12:00:00.123456Z"` {
		t.Errorf("got %s, %v", got, err)
	}
}
