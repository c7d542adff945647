/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows_test

import (
	"testing"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

const tensorsPrefix = `{"model_name":"m","id":"1","parameters":null,"outputs":[{"name":"p","datatype":"FP32",`

var predictions = []struct{ text, want string }{
	{`{"predictions": [1, 0, null, "cat"]}`, "1, 0, null, cat"},
	{`{"predictions":[[0.800000011920929,0.2]]}`, "[0.8, 0.2]"},
	{`{"predictions":[123456.7,1234567,1.23456e-7,NaN]}`, "123457, 1234567, 1.235e-07, NaN"},
	{`{"predictions":[{"label":"cat","score":0.9}]}`, "label: cat, score: 0.9"},
	{`{"predictions":[1,2,3,4,5,6,7,8,9]}`, "1, 2, 3, 4, 5, 6, 7, 8, …"},
	// A number that is cut off would be another number.
	{`{"predictions":[10,20,3…`, "10, 20, …"},
	{`{"predictions":[[1,2],[3,4…`, "[1, 2], …"},
	{`{"predictions":[{"a":1,"b":2…`, "{a: 1, …}, …"},
	{tensorsPrefix + `"shape":[2,1],"data":[1,0]},{"name":"q","shape":[1],"data":["x"]}]}`, "p: 1, 0; q: x"},
	{tensorsPrefix + `"shape":[9,2],"data":[0.8,0.2,0.3,0.7,0.1,0.…`, "p: [0.8, 0.2], [0.3, 0.7], …"},
	{tensorsPrefix + `"sha…`, ""},
	{`{"error":"no"}`, ""},
	{`The predictions`, ""},
}

func TestPrediction(t *testing.T) {
	for _, test := range predictions {
		if got := rows.Prediction(test.text); got != test.want {
			t.Errorf("Prediction(%s) = %q, want %q", test.text, got, test.want)
		}
	}
}

func FuzzPrediction(f *testing.F) {
	for _, test := range predictions {
		f.Add(test.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := rows.Prediction(text); !utf8.ValidString(got) {
			t.Errorf("got invalid UTF-8: %q", got)
		}
	})
}
