/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// nextID is the ID of the next column that Sidenote will add.
func nextID() int {
	id := table.MetadataValueID
	for _, column := range table.RequestFile.Columns() {
		id = max(id, column.ID)
	}
	return id + 1
}

// withColumns returns the columns of a later version, which has put new ones in front of the others.
func withColumns(ids map[string]int) []*table.Column {
	var columns []*table.Column
	for name, id := range ids {
		columns = append(columns, &table.Column{Name: name, ID: id, Type: table.TypeString})
	}
	return append(columns, table.RequestFile.Columns()...)
}

func (w *warehouse) createManagedTable(fields ...iceberg.NestedField) {
	w.createPartitionedTable(iceberg.MonthTransform{}, fields...)
}

func (w *warehouse) createPartitionedTable(transform iceberg.Transform, fields ...iceberg.NestedField) {
	must(w.t, w.CreateNamespace(w.t.Context(), namespace, nil))
	spec := iceberg.NewPartitionSpec(iceberg.PartitionField{
		SourceIDs: []int{timeField.ID}, FieldID: iceberg.PartitionDataIDStart, Name: "period", Transform: transform,
	})
	properties := catalog.WithProperties(iceberg.Properties{"sidenote": "inference table"})
	_, err := w.CreateTable(w.t.Context(), riskTable, iceberg.NewSchema(0, fields...), properties,
		catalog.WithPartitionSpec(&spec))
	must(w.t, err)
}

var timeField = iceberg.NestedField{ID: 1, Name: "time", Type: iceberg.PrimitiveTypes.TimestampTz, Required: true}

func TestTableHasTheFieldIDsOfTheFiles(t *testing.T) {
	currentTable := func(w *warehouse) { create(w.t, w.newBucket(), 1, "one") }
	tests := []struct {
		name       string
		prepare    func(*warehouse)
		newColumns map[string]int
		want       string
	}{
		{name: "new table", want: "two"},
		{name: "new table, later columns", newColumns: map[string]int{"a": nextID() + 1, "b": nextID()}, want: "two"},
		{name: "new table, skipped ID", newColumns: map[string]int{"a": nextID() + 1}, want: "two"},
		{
			name:       "existing table, later column",
			prepare:    currentTable,
			newColumns: map[string]int{"a": nextID()},
			want:       "one two",
		},
		{
			name:       "existing table, skipped ID",
			prepare:    currentTable,
			newColumns: map[string]int{"a": nextID() + 1},
			want:       "one two",
		},
		{
			name: "column with its former name",
			prepare: func(w *warehouse) {
				currentTable(w)
				w.alter(func(tx *icebergtable.Transaction) error {
					return tx.UpdateSchema(true, false).RenameColumn([]string{"agent_instance"}, "agent").Commit()
				})
			},
			want: "one two",
		},
		{name: "table with only the time", prepare: func(w *warehouse) { w.createManagedTable(timeField) }, want: "two"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			if tc.prepare != nil {
				tc.prepare(w)
			}
			bucket := w.newBucket()
			bucket.SetColumns(withColumns(tc.newColumns))
			create(t, bucket, 2, "two")
			w.wantRequests("risk", tc.want)

			want := fieldIDs(t, blockSchema(t))
			maps.Copy(want, tc.newColumns)
			loaded := w.load(riskTable)
			if got := fieldIDs(t, loaded.Schema()); !maps.Equal(got, want) {
				t.Errorf("got field IDs %v, want %v", got, want)
			}
			if got, want := len(loaded.NameMapping()), loaded.Schema().NumFields(); got != want {
				t.Errorf("got %d names in the mapping, want %d", got, want)
			}

			// A server of the previous version can still commit.
			create(t, w.newBucket(), 3, "three")
		})
	}
}

func TestColumnIsRenamedWithoutAWrite(t *testing.T) {
	w := newWarehouse(t)
	create(t, w.newBucket(), 1, "one")
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.UpdateSchema(true, false).RenameColumn([]string{"agent_instance"}, "agent").Commit()
	})

	must(t, w.newBucket().UpgradeColumns(t.Context()))
	renamed := w.load(riskTable)
	if got, want := fieldIDs(t, renamed.Schema()), fieldIDs(t, blockSchema(t)); !maps.Equal(got, want) {
		t.Errorf("got field IDs %v, want %v", got, want)
	}
	w.wantRequests("risk", "one")

	must(t, w.newBucket().UpgradeColumns(t.Context()))
	if w.load(riskTable).MetadataLocation() != renamed.MetadataLocation() {
		t.Error("got a commit to a table that has the current names, want none")
	}
}

// Trino fails a query that names a column which one of its tables lacks.
func TestColumnIsAddedWithoutAWrite(t *testing.T) {
	w := newWarehouse(t)
	w.createManagedTable(timeField)

	must(t, w.newBucket().UpgradeColumns(t.Context()))
	if got, want := fieldIDs(t, w.load(riskTable).Schema()), fieldIDs(t, blockSchema(t)); !maps.Equal(got, want) {
		t.Errorf("got field IDs %v, want %v", got, want)
	}
}

func TestConflictingSchemaIsRefused(t *testing.T) {
	alter := func(change func(*icebergtable.UpdateSchema) *icebergtable.UpdateSchema) func(*warehouse) {
		return func(w *warehouse) {
			create(w.t, w.newBucket(), 1, "one")
			w.alter(func(tx *icebergtable.Transaction) error { return change(tx.UpdateSchema(true, false)).Commit() })
		}
	}
	text := iceberg.PrimitiveTypes.String
	tests := []struct {
		name    string
		prepare func(*warehouse)
		wantErr string
	}{
		{
			name: "other order",
			prepare: func(w *warehouse) {
				w.createManagedTable(timeField, iceberg.NestedField{ID: 2, Name: "status", Type: iceberg.PrimitiveTypes.Int64})
			},
			wantErr: "field ID 2 is column status, but must be column duration_ms",
		},
		{
			name: "other type",
			prepare: func(w *warehouse) {
				w.createManagedTable(timeField, iceberg.NestedField{ID: 2, Name: "duration_ms", Type: text})
			},
			wantErr: "column duration_ms has another type",
		},
		{
			name: "an analyst's column has taken the next ID",
			prepare: alter(func(u *icebergtable.UpdateSchema) *icebergtable.UpdateSchema {
				return u.AddColumn([]string{"notes"}, text, "", false, nil)
			}),
			wantErr: "is column notes, but must be column later",
		},
		{
			name: "dropped column",
			prepare: alter(func(u *icebergtable.UpdateSchema) *icebergtable.UpdateSchema {
				return u.DeleteColumn([]string{"user_id"})
			}),
			wantErr: "belonged to a dropped column, but must be column user_id",
		},
		{
			name: "dropped and added again",
			prepare: alter(func(u *icebergtable.UpdateSchema) *icebergtable.UpdateSchema {
				return u.DeleteColumn([]string{"user_id"}).AddColumn([]string{"user_id"}, text, "", false, nil)
			}),
			wantErr: "column user_id has field ID",
		},
		{
			name: "not partitioned",
			prepare: func(w *warehouse) {
				create(w.t, w.newBucket(), 1, "one")
				w.alter(func(tx *icebergtable.Transaction) error {
					return tx.UpdateSpec(true).RemoveField("time_month").Commit()
				})
			},
			wantErr: "must be partitioned by month(time)",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			tc.prepare(w)
			before := w.s3.CountVersions("")
			bucket := w.newBucket()
			bucket.SetColumns(withColumns(map[string]int{"later": nextID()}))
			wantMessage(t, bucket.Create(t.Context(), blockName(2), writeBlock(t, "two")), tc.wantErr)
			if added := w.s3.CountVersions("") - before; added != 0 {
				t.Errorf("got %d new objects, want none", added)
			}
		})
	}
}

func TestNewTableTellsOtherEnginesHowToWrite(t *testing.T) {
	w := newWarehouse(t)
	create(t, w.newBucket(), 1, "one")
	got := w.load(riskTable).Properties()
	for key, want := range map[string]string{
		"write.parquet.compression-codec": "zstd",
		"write.parquet.compression-level": "9",
		"write.parquet.page-size-bytes":   "16777216",
	} {
		if got[key] != want {
			t.Errorf("got %s=%q, want %q", key, got[key], want)
		}
	}
}

// A manifest keeps the entry of a replaced file, so bounds there would outlive an erasure.
func TestManifestsHaveBoundsOnlyForTime(t *testing.T) {
	for _, exists := range []bool{false, true} {
		w := newWarehouse(t)
		if exists {
			w.createManagedTable(timeField)
		}
		bucket := w.newBucket()
		must(t, bucket.Replace(t.Context(), create(t, bucket, 1, "erased", "kept"), writeBlock(t, "kept")))

		loaded := w.load(riskTable)
		fileIO, err := loaded.FS(t.Context())
		must(t, err)
		manifests, err := loaded.CurrentSnapshot().Manifests(fileIO)
		must(t, err)
		var bounded []int
		for _, manifest := range manifests {
			for entry, err := range manifest.Entries(fileIO, false) {
				must(t, err)
				bounded = slices.AppendSeq(bounded, maps.Keys(entry.DataFile().LowerBoundValues()))
				bounded = slices.AppendSeq(bounded, maps.Keys(entry.DataFile().UpperBoundValues()))
			}
		}
		if want := slices.Repeat([]int{table.TimeColumn.ID}, 4); !slices.Equal(bounded, want) {
			t.Errorf("existing table %t: got bounds for the fields %v, want %v", exists, bounded, want)
		}
	}
}

// blockSchema returns the schema that a reader of Iceberg finds in a block.
func blockSchema(t *testing.T) *iceberg.Schema {
	t.Helper()
	reader, err := file.NewParquetReader(bytes.NewReader(blockContent(t, "one")))
	must(t, err)
	defer reader.Close()
	columns, err := pqarrow.FromParquet(reader.MetaData().Schema, nil, nil)
	must(t, err)
	schema, err := icebergtable.ArrowSchemaToIceberg(columns, false, nil)
	must(t, err)
	return schema
}

func fieldIDs(t *testing.T, schema *iceberg.Schema) map[string]int {
	t.Helper()
	ids, err := iceberg.IndexByName(schema)
	must(t, err)
	return ids
}

func TestTableWithOtherPartitionsTakesNoFile(t *testing.T) {
	w := newWarehouse(t)
	w.createPartitionedTable(iceberg.DayTransform{}, timeField)
	err := w.newBucket().Create(t.Context(), blockName(1), writeBlock(t, "one"))
	wantMessage(t, err, "must be partitioned by month(time)")
}
