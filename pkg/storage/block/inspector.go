/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// inspectedTailBytes is how much of a file an Inspector reads at once. Most files then take one more request.
const inspectedTailBytes = 8 << 20

// lineageColumns are what an engine adds when it compacts a table of Iceberg's version 3.
var lineageColumns = []string{"_row_id", "_last_updated_sequence_number"}

// Inspector reads a file without relying on what lets a query skip rows: its name, statistics, page indexes and bloom
// filters. It checks these against the values instead. It is not safe for concurrent use.
type Inspector struct {
	block *Block
	name  nameCheck
	// forgery describes the first claim that the values contradict.
	forgery string
}

// NewInspector opens an object of a bucket, which must have a valid name. The caller must close the Inspector.
func NewInspector(ctx context.Context, bucket objstore.Bucket, object objstore.Object) (*Inspector, error) {
	name, err := ParseName(object.Name)
	if err != nil {
		return nil, err
	}
	b, err := Open(ctx, bucket, object)
	if err != nil {
		return nil, err
	}
	i := &Inspector{block: b, name: nameCheck{Name: name}}
	src := &source{ctx: ctx, block: b}
	if err := src.decode(func() error { return i.inspectFooter(src) }); err != nil {
		_ = b.Close() // Nothing was written, and the first error is the one that helps.
		return nil, err
	}
	return i, nil
}

// Close closes the file.
func (i *Inspector) Close() error {
	return i.block.Close()
}

// Forgery describes why a query could miss or misread a row, or is empty. It is final after [Inspector.Scan]. It
// contains no values from the file.
func (i *Inspector) Forgery() string {
	return i.forgery
}

func (i *Inspector) report(format string, args ...any) {
	if i.forgery == "" {
		i.forgery = fmt.Sprintf(format, args...)
	}
}

// Scan calls visit with each row as it is stored, without sanitizing it, unless it is marked as deleted. The row is
// valid only during the call. Scan holds one page of each column in memory, and stops at the first error of visit.
func (i *Inspector) Scan(ctx context.Context, visit func(*table.Exchange) error) error {
	for _, group := range i.block.rowGroups {
		if err := i.scanGroup(&source{ctx: ctx, block: i.block}, group, visit); err != nil {
			return err
		}
	}
	return nil
}

func (i *Inspector) scanGroup(src *source, group rowGroup, visit func(*table.Exchange) error) error {
	var readers []*columnReader
	for _, column := range table.Columns {
		leaves := i.block.layout[column]
		if leaves == nil {
			continue
		}
		reader := newColumnReader(src, column, group, leaves)
		defer reader.close()
		for _, c := range reader.cursors() {
			if err := src.decode(c.beginCheck); err != nil {
				return err
			}
		}
		readers = append(readers, reader)
	}

	var x table.Exchange
	metadata := make(map[string]string)
	for row := group.firstRow; row < group.firstRow+group.numRows; row++ {
		clear(metadata)
		x = table.Exchange{Metadata: metadata}
		for _, reader := range readers {
			if err := i.readColumn(reader, row, &x); err != nil {
				return err
			}
		}
		if _, isDeleted := slices.BinarySearch(i.block.deleted, row); isDeleted {
			continue
		}
		if !i.name.admits(&x) {
			i.report("the file's name does not match its rows")
		}
		if err := visit(&x); err != nil {
			return err
		}
	}

	for _, reader := range readers {
		for _, c := range reader.cursors() {
			if forged := c.check.finish(c); forged != "" {
				i.report("column %s does not match its %s", reader.column.Name, forged)
			}
			if c.hasNullMap {
				i.report("column %s has NULL in place of an empty map", reader.column.Name)
			}
		}
	}
	return nil
}

func (r *columnReader) cursors() []*cursor {
	if r.keys == nil {
		return []*cursor{r.values}
	}
	return []*cursor{r.keys, r.values}
}

// readColumn sets one column of x. It reports the values that x cannot hold, because its hash would not show them.
func (i *Inspector) readColumn(reader *columnReader, row int, x *table.Exchange) error {
	if reader.keys != nil {
		return reader.eachEntry(table.Selection{row}, func(_ int, at position) {
			entry := reader.value(at)
			if _, exists := x.Metadata[entry.Key]; exists {
				i.report("column %s has a key twice", reader.column.Name)
			}
			// The row's next entry can be in another page.
			x.Metadata[strings.Clone(entry.Key)] = strings.Clone(entry.Text)
		})
	}

	if err := reader.values.seek(row); err != nil {
		return err
	}
	index, isSet := reader.values.valueIn(row)
	if !isSet {
		return nil
	}
	value := reader.value(position{value: index})
	if reader.column.Type == table.TypeTimestamp {
		value.Int = reader.values.vector.ints[index]
	}
	reader.column.Set(x, value)
	if value == (table.Value{}) {
		if _, isKept := reader.column.Get(x); !isKept {
			i.report("column %s has an empty value in place of NULL", reader.column.Name)
		}
	}
	return nil
}

// inspectFooter checks what does not belong to one of table.Columns.
func (i *Inspector) inspectFooter(src *source) error {
	b := i.block
	if length := min(b.size, inspectedTailBytes); length > int64(len(b.tail)) {
		tail := make([]byte, length)
		if _, err := src.ReadAt(tail, b.size-length); err != nil {
			return err
		}
		b.tail = tail
	}

	metadata := b.file.Metadata()
	if metadata.NumRows != int64(b.numRows) {
		i.report("the footer has the wrong number of rows")
	}
	for _, group := range metadata.RowGroups {
		for _, chunk := range group.Columns {
			if chunk.FilePath != "" || group.NumRows == 0 && chunk.MetaData.NumValues != 0 {
				i.report("the file has values outside its rows")
			}
		}
	}

	if err := i.findNullCounts(src); err != nil {
		return err
	}
	return i.inspectSchema(src)
}

// findNullCounts decodes the footer again, because parquet-go returns 0 for a chunk that has no null count.
func (i *Inspector) findNullCounts(src *source) error {
	var footer struct {
		RowGroups []struct {
			Columns []struct {
				Metadata struct {
					Statistics struct {
						NullCount *int64 `thrift:"3,optional"`
					} `thrift:"12,optional"`
				} `thrift:"3,optional"`
			} `thrift:"1"`
			NumRows int64 `thrift:"3"`
		} `thrift:"4"`
	}
	if err := i.block.decodeFooter(src, &footer); err != nil {
		return err
	}
	groups := i.block.rowGroups
	for _, group := range footer.RowGroups {
		if group.NumRows == 0 {
			continue
		}
		for leaf, column := range group.Columns {
			groups[0].chunks[leaf].hasNullCount = column.Metadata.Statistics.NullCount != nil
		}
		groups = groups[1:]
	}
	return nil
}

func (i *Inspector) inspectSchema(src *source) error {
	isSeen := make(map[string]bool)
	for _, field := range i.block.file.Root().Columns() {
		column, isKnown := table.LookupColumn(strings.ToLower(field.Name()))
		switch {
		case isDayColumn(field) && !isSeen[field.Name()]:
			if err := i.inspectDay(src, field); err != nil {
				return err
			}
		case !isKnown:
			if err := i.inspectUnknown(src, field); err != nil {
				return err
			}
		case isSeen[column.Name] || field.Name() != column.Name:
			// SQL engines ignore the case.
			i.report("the file has a second column %s", column.Name)
		case field.ID() != 0 && field.ID() != column.ID:
			i.report("column %s has the wrong field ID", column.Name)
		case !hasPlainMeaning(column, field):
			i.report("column %s has the wrong logical type", column.Name)
		}
		isSeen[field.Name()] = true
	}
	return nil
}

// hasPlainMeaning reports whether other readers see the same values. As a DECIMAL, 200 could become 2.00.
func hasPlainMeaning(column *table.Column, field *parquet.Column) bool {
	if column.Type == table.TypeMap {
		entry := field.Columns()[0].Columns()
		return len(field.Columns()) == 1 && len(entry) == 2 && entry[0].Name() == "key" &&
			slices.Contains([]int{0, table.MetadataKeyID}, entry[0].ID()) &&
			slices.Contains([]int{0, table.MetadataValueID}, entry[1].ID())
	}
	logicalType := field.Type().LogicalType()
	if logicalType == nil {
		return true
	}
	switch annotation := logicalType.Value.(type) {
	case *format.IntType:
		return annotation.IsSigned && column.Type == table.TypeInt
	case *format.TimestampType:
		return column.Type == table.TypeTimestamp
	case *format.StringType, nil:
		return true
	default:
		return false
	}
}

// isDayColumn reports whether a field is what DuckDB and Polars make of the name of a day= directory.
func isDayColumn(field *parquet.Column) bool {
	if field.Name()+"=" != DayPrefix || !field.Leaf() || field.Repeated() || field.ID() != 0 {
		return false
	}
	logicalType := field.Type().LogicalType()
	if logicalType == nil || field.Type().Kind() != parquet.Int32 {
		return false
	}
	_, isDate := logicalType.Value.(*format.DateType)
	return isDate
}

// inspectDay accepts a column that only repeats the day in the file's name. No seal covers it, but the times imply it.
func (i *Inspector) inspectDay(src *source, field *parquet.Column) error {
	midnight, hasDay := i.name.Day()
	if !hasDay {
		return i.inspectUnknown(src, field)
	}
	date := int32(table.NewTimestamp(midnight) / day)
	for _, group := range i.block.rowGroups {
		isConstant, err := group.chunks[field.Index()].hasOnlyDate(src, group.numRows, date)
		if err != nil {
			return err
		}
		if !isConstant {
			i.report("column day does not match the file's directory")
		}
	}
	return nil
}

// hasOnlyDate reports whether every row, and the chunk's statistics, have a date, which is in days since 1970.
func (c chunk) hasOnlyDate(src *source, numRows int, date int32) (bool, error) {
	least, greatest, hasBounds := c.Bounds()
	if c.NullCount() != 0 || hasBounds && (least.Int32() != date || greatest.Int32() != date) {
		return false, nil
	}
	pages := c.PagesFrom(src)
	defer pages.Close()
	for unread := max(c.NumValues(), int64(numRows)); unread > 0; {
		page, err := pages.ReadPage()
		if err != nil {
			return false, err
		}
		// These bounds are computed from the values.
		least, greatest, hasBounds = page.Bounds()
		isConstant := hasBounds && page.NumNulls() == 0 && least.Int32() == date && greatest.Int32() == date
		unread -= page.NumValues()
		parquet.Release(page)
		if !isConstant {
			return false, nil
		}
	}
	return true, nil
}

// inspectUnknown accepts a column that Sidenote does not know only if it is all NULL, because no seal covers it.
func (i *Inspector) inspectUnknown(src *source, field *parquet.Column) error {
	if slices.ContainsFunc(table.Columns, func(column *table.Column) bool { return column.ID == field.ID() }) {
		i.report("an unknown column has the field ID %d", field.ID())
	}
	if slices.Contains(lineageColumns, field.Name()) && field.Leaf() && field.Type().Kind() == parquet.Int64 {
		return nil
	}
	for _, child := range field.Columns() {
		if err := i.inspectUnknown(src, child); err != nil {
			return err
		}
	}
	if !field.Leaf() {
		return nil
	}
	for _, group := range i.block.rowGroups {
		hasValues, err := group.chunks[field.Index()].hasValues(src, group.numRows)
		if err != nil {
			return err
		}
		if hasValues {
			i.report("the unknown column %.64q has values: if a newer Sidenote wrote it, verify with that one",
				field.Path()[0])
		}
	}
	return nil
}

// hasValues reads the pages, because the null count could be forged.
func (c chunk) hasValues(src *source, numRows int) (bool, error) {
	pages := c.PagesFrom(src)
	defer pages.Close()
	for unread := max(c.NumValues(), int64(numRows)); unread > 0; {
		page, err := pages.ReadPage()
		if err != nil {
			return false, err
		}
		numValues, numNulls := page.NumValues(), page.NumNulls()
		parquet.Release(page)
		if numValues > numNulls {
			return true, nil
		}
		unread -= numValues
	}
	return false, nil
}

// nameCheck compares rows with what a file's name says about them.
type nameCheck struct {
	Name
	// admitted has the namespace and the team that have matched last, which saves computing their slugs for each row.
	admitted *Partition
}

func (c *nameCheck) admits(x *table.Exchange) bool {
	if x.Time < c.times.Min || x.Time > c.times.Max {
		return false
	}
	if c.kind != KindFlushed {
		return true
	}
	if last := c.admitted; last != nil && x.Namespace == last.Namespace {
		if c.teamBy == "" || last.Team != "" && x.Metadata[last.TeamBy] == last.Team {
			return true
		}
	}

	partition := Partition{Namespace: strings.Clone(x.Namespace)}
	for attribute, value := range x.Metadata {
		if c.teamBy != "" && slug(attribute) == c.teamBy {
			partition.TeamBy = attribute
			partition.Team = value
		}
	}
	if !c.hasNamespace(x.Namespace) || c.teamBy != "" && c.team != teamSlug(partition.Team) {
		return false
	}
	c.admitted = &partition
	return true
}
