/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redact_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestRedactedElementIsNotMissing(t *testing.T) {
	for datatype, elements := range map[string]any{
		"FP32": []float32{float32(math.NaN()), 9},
		"FP64": []float64{math.NaN(), 9},
	} {
		header := fmt.Sprintf(`{"inputs":[{"name":"x","datatype":%q,"shape":[1,2],"parameters":{"binary_data_size":%d}}]}`,
			datatype, binary.Size(elements))
		request, err := binary.Append([]byte(header), binary.LittleEndian, elements)
		if err != nil {
			t.Fatal(err)
		}
		x := setup{options: allRules, path: inferPath, featureNames: "age,ssn"}.redact(t, string(request), "")

		want := []rows.Cell{{}, {Kind: rows.CellCategory, Category: table.RedactedValue, IsRedacted: true}}
		if got := x.Rows(new(rows.Reader)).Features.Cells; !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", datatype, got, want)
		}
	}
}
