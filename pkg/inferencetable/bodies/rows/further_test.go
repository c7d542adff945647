/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestFurtherListHasOneRowPerItem(t *testing.T) {
	items := []string{
		`1`, `null`, `"a"`, `true`, `[]`, `{}`, `[1]`, `[1,2]`, `[null]`, `[[1]]`, `[[1],[2]]`, `[{}]`, `[{"a":1}]`,
		`[{"a":1},2]`, `{"a":1}`, `{"a":[1,2]}`, `{"a":[]}`, `{"a":[[1],[2]]}`, `{"b64":"AA=="}`, `{"0":1,"1":2}`, `{"":1}`,
	}
	random := rand.New(rand.NewPCG(1, 2))
	var reader rows.Reader
	for range 5000 {
		count := 1 + random.IntN(3)
		var list []string
		for range count {
			list = append(list, items[random.IntN(len(items))])
		}
		ones := "[1" + strings.Repeat(",1", count-1) + "]"
		response := `{"predictions":` + ones + `,"p":[` + strings.Join(list, ",") + "]}"
		request := `{"instances":` + strings.ReplaceAll(ones, "1", `{"x":1}`) + "}"
		reader.Read(rows.Source{Decoder: payload.ForPath(""), Request: textBody(request), Response: textBody(response)})
		lists := reader.FurtherLists()
		if len(lists) != 1 {
			t.Fatalf("%s: got %+v, want one list", response, lists)
		}
		frame := lists[0].Frame
		if frame.Problem == rows.ProblemNone && (len(frame.Names) == 0 || len(frame.Cells) != count*len(frame.Names)) {
			t.Fatalf("%s: got %+v, want a problem or %d rows", response, frame, count)
		}
	}
}
