/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"fmt"
	"io"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/hop"
)

// WarnOfMixedHops prints a warning if a sample shows that a filter selects several hops of one request.
func WarnOfMixedHops(ctx context.Context, stderr io.Writer, querier table.Querier, filter table.Filter) error {
	counts, err := hop.CountOrigins(ctx, querier, filter)
	if err != nil {
		return err
	}
	mix, err := hop.FindMix(ctx, querier, filter, counts, nil)
	if len(mix) > 0 {
		fmt.Fprintln(stderr, "Warning:", mix.Warning())
	}
	return err
}
