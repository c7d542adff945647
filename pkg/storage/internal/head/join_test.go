/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Any column, also a future one, may derive from a body.
func TestAddBodyFillsEveryColumn(t *testing.T) {
	for _, kind := range []table.EventKind{table.KindRequest, table.KindResponse} {
		duplicate := &table.Event{Kind: kind}
		from := &duplicate.Exchange
		for _, column := range table.Columns {
			column.Set(from, table.Value{Int: 1, Text: "value"})
		}
		x := &table.Exchange{
			Agent:            from.Agent,
			RequestSequence:  from.RequestSequence,
			ResponseSequence: from.ResponseSequence,
			RequestOmitted:   table.OmittedSize,
			ResponseOmitted:  table.OmittedSize,
		}

		if _, isAdded := addBody(x, duplicate); !isAdded {
			t.Fatalf("%s: the body was not added", kind)
		}
		for _, column := range table.Columns {
			if isNull(column, x) {
				t.Errorf("%s: got NULL in the column %s, want the duplicate's value", kind, column.Name)
			}
		}
	}
}

func TestCopyWithoutMediaRepairsLostBody(t *testing.T) {
	x := &table.Exchange{RequestOmitted: table.OmittedSize}
	duplicate := &table.Event{Kind: table.KindRequest}
	duplicate.Exchange.Request, duplicate.Exchange.RequestOmitted = "{}", table.OmittedMedia
	if !hadBody(duplicate) {
		t.Fatal("the copy counts as one without a body")
	}

	repaired, _ := addBody(x, duplicate)
	if loss := table.BodyLoss(x.RequestOmitted); repaired != table.LossSize || loss != "" || x.Request != "{}" {
		t.Errorf("got the body %q and the loss %q after repairing %q, want a body and no loss", x.Request, loss, repaired)
	}
}
