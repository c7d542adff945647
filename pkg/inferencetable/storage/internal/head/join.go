/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// joinKey returns the key that pairs a request event with its response event.
func joinKey(tenant table.Digest, x *table.Exchange) table.Digest {
	return table.NewDigest(string(tenant[:]), x.Service, x.Component, x.CorrelationID)
}
