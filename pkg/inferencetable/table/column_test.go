/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func columnValues(column *table.Column, x *table.Exchange) (values []table.Value) {
	column.Values(x, func(value table.Value) { values = append(values, value) })
	return values
}

func TestEachColumnStoresItsOwnValue(t *testing.T) {
	samples := map[table.Type]table.Value{
		table.TypeTimestamp: {Int: 7},
		table.TypeInt:       {Int: math.MinInt64},
		table.TypeFloat:     {Int: int64(math.Float64bits(0.5))},
		table.TypeBool:      {Int: 1},
		table.TypeString:    {Text: "text"},
		table.TypeBytes:     {Text: "\x00\xff"},
		table.TypeMap:       {Key: "key", Text: "text"},
	}
	if len(table.Columns) < 55 {
		t.Fatalf("got %d columns", len(table.Columns))
	}
	for _, column := range table.Columns {
		var x table.Exchange
		column.Set(&x, samples[column.Type])
		for _, other := range table.Columns {
			var want []table.Value
			switch {
			case other == column:
				want = []table.Value{samples[column.Type]}
			case other == table.TimeColumn || other.HasDefault:
				want = []table.Value{other.Default}
			}
			if got := columnValues(other, &x); !cmp.Equal(got, want) {
				t.Errorf("after setting %s, %s has %v, want %v", column.Name, other.Name, got, want)
			}
		}
	}
}

func TestZeroIsNullUnlessTheFieldIsAPointerOrABool(t *testing.T) {
	for name, wantSet := range map[string]bool{
		"duration_ms": true, "grpc_status": true, "failed": true, "status": false, "redacted": true, "service": false,
	} {
		var x table.Exchange
		table.MustColumn(name).Set(&x, table.Value{})
		if _, isSet := table.MustColumn(name).Get(&x); isSet != wantSet {
			t.Errorf("%s is set: %t", name, isSet)
		}
	}
}

func TestRowsReadReturnsCopies(t *testing.T) {
	original := func() *table.Exchange {
		return &table.Exchange{
			DurationMS: new(int64(1)), SampledRate: new(int64(2)), RequestBinary: []byte{1},
			Metadata: map[string]string{"a": "b"},
		}
	}
	rows := rowset.Rows{{}, original()}
	read, err := rows.Read(t.Context(), rowset.Selection{1}, table.AllColumns)
	if err != nil || !cmp.Equal(read, []*table.Exchange{original()}) {
		t.Fatalf("got %v, %v", read, err)
	}

	*read[0].DurationMS, read[0].RequestBinary[0], read[0].Metadata["a"] = 2, 2, "c"
	if diff := cmp.Diff(original(), rows[1]); diff != "" {
		t.Errorf("the stored row changed:\n%s", diff)
	}
}

func TestColumnsOfOtherFilesDoNotHideAttributes(t *testing.T) {
	for name, want := range map[string]bool{"outcome": true, "score_name": true, "source": false} {
		if got := table.ParseField(name).IsMetadata(); got != want {
			t.Errorf("%s is an attribute: got %t, want %t", name, got, want)
		}
	}
}
