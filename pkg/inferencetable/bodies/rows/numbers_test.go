/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows_test

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func readMatrixRow(reader *rows.Reader, row string) rows.Frame {
	source := rows.Source{Decoder: payload.ForPath("/v1/models/m:predict")}
	source.Request = textBody(`{"instances":[[` + row + `]]}`)
	return reader.Read(source).Features
}

func TestNumbersAreRoundedLikeParseFloat(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	texts := []string{"0", "-0", "-0.0", "1E+2", "1e-400", "999999999999999", "9007199254740991", "0.0000000000001"}
	for len(texts) < rows.MaxColumns {
		number := random.NormFloat64() * math.Pow10(random.IntN(20)-8)
		texts = append(texts, strconv.FormatFloat(number, "fffe"[random.IntN(4)], random.IntN(20)-1, 64))
	}
	frame := readMatrixRow(new(rows.Reader), strings.Join(texts, " ,\n\t"))
	if len(frame.Cells) != len(texts) {
		t.Fatalf("got %d cells and %q, want %d", len(frame.Cells), frame.Problem, len(texts))
	}
	for i, cell := range frame.Cells {
		want, _ := strconv.ParseFloat(texts[i], 64)
		if cell.Kind != rows.CellNumber || math.Float64bits(cell.Number) != math.Float64bits(want) {
			t.Errorf("%s: got %+v", texts[i], cell)
		}
	}
}

func TestListsThatBeginWithNumbers(t *testing.T) {
	for row, want := range map[string]string{
		`1,null,2.5`:           "1||2.5|",
		`1,true,"a"`:           "1|1|a|",
		`1,9007199254740993,2`: "1|9007199254740993|2|",
		`1,1e999,NaN`:          "1|||",
		`1,2,3,4`:              string(rows.ProblemTooLarge),
	} {
		frame := readMatrixRow(&rows.Reader{MaxCells: 3}, row)
		got := string(frame.Problem)
		for _, cell := range frame.Cells {
			got += cell.String() + "|"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", row, got, want)
		}
	}
}
