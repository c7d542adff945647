/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// reportRedactedIDs adds to Result.Remains the rows that might have matched an erasure by user or session, had the
// sidecar not redacted their ID. Unlike anonymous rows, they are known to belong to somebody, so nothing accepts them.
func (l *leftoverCounter) reportRedactedIDs(ctx context.Context, identity *table.Column) error {
	filter := l.filter
	for name := range l.filter.Where {
		if name == identity.Name || table.ParseField(name).MetadataKey == identity.Attribute {
			filter = filter.With(name, "")
		}
	}
	marker := table.RedactedIDKey(identity.Attribute)
	filter = filter.With(table.MetadataPrefix+marker, "true").Without(identity.Name, table.AnyValue)
	filter.Engine = table.EngineEmbedded // Trino does not see the heads.
	found, err := table.Count(ctx, l.Querier, filter)
	if err != nil {
		return fmt.Errorf("count the requests with a redacted %s: %w", identity.Name, err)
	}
	found.Exchanges -= l.previewed.count(filter, func(*table.Exchange) bool { return true })
	if found.Exchanges > 0 {
		l.result.Remains = append(l.result.Remains, fmt.Sprintf(
			"%s whose %s the sidecar has redacted (--where %s=true): for future requests, take %s from a header",
			strutil.Count(found.Exchanges, "request"), identity.Name, marker, identity.Attribute))
	}
	return nil
}
