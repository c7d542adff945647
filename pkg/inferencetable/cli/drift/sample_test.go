/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
)

func TestSampleKeepsOnlyTheWantedColumns(t *testing.T) {
	var text strings.Builder
	text.WriteString("a,b,c\n")
	for i := range 2 * drift.MaxRows {
		fmt.Fprintf(&text, "%d,x,%[1]d\n", i)
	}
	sheet, err := spreadsheet.Open(io.NewSectionReader(strings.NewReader(text.String()), 0, int64(text.Len())))
	if err != nil {
		t.Fatal(err)
	}
	s := &recordSample{sheet: sheet, positions: []int{0, 1, 2}, rowCount: drift.MaxRows}
	if err := s.load(t.Context(), []drift.WantedColumn{{Index: 0}}); err != nil {
		t.Fatal(err)
	}
	first := s.columns[0]
	if err := s.load(t.Context(), []drift.WantedColumn{{Index: 2}}); err != nil || len(s.columns) != 1 {
		t.Fatalf("got %d columns and error %v, want 1 column", len(s.columns), err)
	}
	late := 0
	for row, cell := range s.columns[2] {
		if cell != first[row] {
			t.Fatalf("row %d is %v in one pass, and %v in another", row, first[row], cell)
		}
		if cell.Number >= drift.MaxRows {
			late++
		}
	}
	if late < 0.45*drift.MaxRows || late > 0.55*drift.MaxRows {
		t.Errorf("got %d rows from the second half, want about half", late)
	}
}
