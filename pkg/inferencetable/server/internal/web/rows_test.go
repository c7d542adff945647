/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func newPrediction(request, response, featureNames string) *table.Exchange {
	x := newExchange(1, "/v1/models/risk:predict", request, response)
	x.Metadata = map[string]string{"team": "loans"}
	if featureNames != "" {
		x.Metadata[table.FeatureNamesAttribute] = featureNames
	}
	return x
}

func (p page) tableCells() []string {
	return p.findAll(`<t[hd](?: [^>]*)?>(?:<i class="missing">)?([^<]*)`)
}

func TestRequestAsTable(t *testing.T) {
	x := newPrediction(`{"instances":[[30,"<b>"],[null,"Bonn"]]}`, `{"predictions":[0.25000000372529030,1]}`, "age, city")
	ui := newClient(t, newStore(x))

	p := ui.get(pathOf(x))
	assertEqual(t, "cells", p.tableCells(), []string{
		"Row", "prediction", "age", "city",
		"0", "0.25", "30", "<b>",
		"1", "1", "missing", "Bonn",
	})
	p.assertContains("2 rows of 2 features")
	p.assertLacks("<td><b>", "To name the features")

	ui.get(pathOf(x) + "?_format=json").assertLacks("<table>")
	ui.get(pathOf(x) + "?text=Bonn").assertContains("Bonn</mark>")
}

func TestTableNamesItsProblems(t *testing.T) {
	const twoRows = `{"instances":[[1,2],[3,4]]}`
	wideRow := "[" + strings.Repeat("1,", 50) + "1]"
	tests := []struct {
		request, response, featureNames string
		want                            string
		wantCells                       int
	}{
		{twoRows, `{"predictions":[1,0]}`, "", "To name the features", 3 * 4},
		{twoRows, `{"predictions":[1,0]}`, "a,b,c", "not applied: wrong number of feature names", 3 * 4},
		{twoRows, `{"predictions":[1]}`, "", "no predictions: response with another number of rows", 3 * 3},
		{`{"instances":[[1,[2]]]}`, `{"predictions":[1]}`, "a,b", "omits <code>b</code>: nested lists", 2 * 3},
		{`{"instances":[[1]]}`, `{"predictions":[{"y":1,"z":[{}]}]}`, "a", "omits <code>z</code>: nested lists", 2 * 3},
		{`{"instances":[[[1]]]}`, `{"predictions":[1]}`, "", "as rows: image or other tensor of high rank", 0},
		{
			`{"instances":[` + strings.Repeat(wideRow+",", 100) + wideRow + `]}`, "", "",
			"101 rows of 51 features. Only rows 0 to 99 and features 0 to 49 are shown.", 101 * 51,
		},
	}
	for _, test := range tests {
		x := newPrediction(test.request, test.response, test.featureNames)
		p := newClient(t, newStore(x)).get(pathOf(x))
		p.assertContains(test.want)
		assertEqual(t, "cells with "+test.want, len(p.tableCells()), test.wantCells)
	}
}

func TestListShowsPrediction(t *testing.T) {
	const response = `{"model_name":"risk","outputs":[{"name":"p","datatype":"FP64","shape":[200],"data":[%s1]}]}`
	batch := newExchange(2, "/v2/models/risk/infer", "{}", fmt.Sprintf(response, strings.Repeat("0.123456,", 199)))
	single := newPrediction(`{"instances":[[1,2]]}`, `{"predictions":[[0.8,0.2]]}`, "age,income")
	chat := newChat(3, "Answer as JSON", `{"predictions":[1]}`)

	p := newClient(t, newStore(single, batch, chat)).get("/")
	assertEqual(t, "outputs", p.findAll(`<p class="row-output">([^<]*)`), []string{
		`{"predictions":[1]}`, "p: " + strings.Repeat("0.1235, ", 8) + "…", "[0.8, 0.2]",
	})
	assertEqual(t, "inputs", p.findAll(`class="row-input"[^>]*>([^<]*)`), []string{"Answer as JSON", "{}", "[1, 2]"})
	p.assertContains("team=loans")
	p.assertLacks("featurenames", "income")
}

func TestTablePagesThroughAllCells(t *testing.T) {
	row := "[" + strings.Repeat("1,", 50) + "%s]"
	request := `{"instances":[` + strings.Repeat(fmt.Sprintf(row, "1")+",", 100) + fmt.Sprintf(row, `"7"`) + `]}`
	x := newPrediction(request, "", "")
	c := newClient(t, newStore(x))
	follow := func(p page, label string) page { return c.get(p.find(`href="([^"]*)#rows">` + label)) }

	last := follow(follow(c.get(pathOf(x)), "Next rows"), "Next features")
	assertEqual(t, "cells", last.tableCells(), []string{"Row", "feature_50", "100", `"7"`})
	last.assertLacks("Next ", "<mark")
	follow(last, "Previous rows").assertContains("rows 0 to 99 and features 50 to 50")
	c.get(pathOf(x) + "?_row=101&_feature_index=-1&_mark=x").assertContains("rows 0 to 99 and features 0 to 49")
	c.get(pathOf(x) + "?_row=100&_feature_index=-1&_mark=_feature_index").assertContains(`<mark id="cell">100<`)
}
