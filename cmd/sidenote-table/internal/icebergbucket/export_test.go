/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import "github.com/sidenote-dev/sidenote/pkg/inferencetable/table"

// SetColumns makes the bucket act like a version of Sidenote that has other columns.
func (b *Bucket) SetColumns(columns []*table.Column) {
	b.schema = newSchema(columns)
}
