/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/parquet-go/parquet-go"
	bolt "go.etcd.io/bbolt"
)

// Check returns an error if a filter has a name that is no field, and that no exchange has as an attribute.
func (t *Table) Check(ctx context.Context, f Filter) error {
	wanted := make(map[string]bool)
	for name := range f.Where {
		if FieldOf(name) == nil {
			wanted[attributeOf(name)] = true
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	known := make(map[string]bool)
	if err := t.eachAttribute(ctx, func(name string) { known[name] = true }); err != nil {
		return err
	}
	for name := range wanted {
		if !known[name] {
			return fmt.Errorf("unknown column or attribute %q: use %s", name, nearest(name, known))
		}
	}
	return nil
}

// nearest returns the name of a field or of a known attribute that is most like another one, or all names if none is.
func nearest(name string, known map[string]bool) string {
	names := slices.Sorted(maps.Keys(known))
	for _, field := range Fields {
		names = append(names, field.Name)
	}
	apart := func(other string) int {
		if strings.HasPrefix(other, name) { // user and user_id
			return 0
		}
		return levenshtein.ComputeDistance(strings.ToLower(name), other)
	}
	best := slices.MinFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(apart(a), apart(b)), cmp.Compare(a, b)) })
	if 2*apart(best) > len(name) {
		return "one of " + strings.Join(names, ", ")
	}
	return best
}

// eachAttribute gives the names of all attributes that owners chose, some of them several times. What can't be read is left out.
func (t *Table) eachAttribute(ctx context.Context, use func(name string)) error {
	if err := t.db.View(func(tx *bolt.Tx) error {
		each := func(_, value []byte) error {
			if x, _, err := decode(value); err == nil {
				for name := range x.Metadata {
					use(name)
				}
			}
			return ctx.Err()
		}
		files := tx.Bucket(filesBucket)
		if err := files.ForEachBucket(func(name []byte) error { return files.Bucket(name).ForEach(each) }); err != nil {
			return err
		}
		return tx.Bucket(waitingBucket).ForEach(each)
	}); err != nil {
		return err
	}
	files, err := t.Files.List(ctx, "day=")
	for _, file := range files {
		opened, unreadable := t.open(ctx, file)
		if unreadable == nil {
			for _, name := range opened.attributes(file) {
				use(name)
			}
		}
	}
	return err
}

// attributes returns the names of the attributes in a file, which it reads once.
func (o *openedFile) attributes(file File) []string {
	o.reading.Do(func() {
		known := make(map[string]bool)
		_ = reading(file, func() error {
			for _, group := range o.RowGroups() {
				s := searching{file: o.File, group: group, out: make([]bool, group.NumRows())}
				s.each(func(v parquet.Value) bool {
					if !v.IsNull() && !known[textIn(v)] {
						known[strings.Clone(textIn(v))] = true
					}
					return false
				}, nil, func(int64) bool { return true }, "metadata", "key_value", "key")
			}
			return nil
		})
		o.names = slices.Collect(maps.Keys(known))
	})
	return o.names
}
