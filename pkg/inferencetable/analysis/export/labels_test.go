/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"fmt"
	"strings"
	"testing"
)

func TestLabelsAsPeopleSaveThem(t *testing.T) {
	labels, err := ReadLabels(strings.NewReader("Truth\n\nRequest ID;Row;Price;tags\n1,5;0;1.234,5;1,2\n;;;\nb;1;;x\n"))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintln(labels.header, labels.rows, labels.value(0, 0), labels.value(0, 2), labels.value(0, 3))
	if want := "[request_id row Price tags] [0 1] 1,5 1234.5 1,2\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSpellingsOfALabel(t *testing.T) {
	feature := &column{columnKey: columnKey{role: featureRole, name: "code"}, fieldName: "code", texts: 1}
	for cells, want := range map[string]string{
		"WAHR|FALSCH":                 "true|false",
		"yes|no":                      "yes|no",
		"13.04.2027|":                 "2027-04-13|",
		"13/04/2027 2:05 PM|4.5.2027": "2027-04-13T14:05:00Z|2027-05-04",
		"2027-04-13 14:05|2027-04-13": "2027-04-13 14:05|2027-04-13",
		"1.2.10|1.2.11":               "1.2.10|1.2.11",
		"03/04/2027|soon":             "03/04/2027|soon",
		"03/04/2027|":                 `line 2, column "label": "03/04/2027" is ambiguous`,
		"1|1,234":                     `line 3, column "label": "1,234" can be`,
		"1|#N/A":                      `line 3, column "label": #N/A is the error`,
	} {
		first, second, _ := strings.Cut(cells, "|")
		// The keys only look like numbers.
		labels, err := ReadLabels(strings.NewReader(fmt.Sprintf("code,label\n123 456,%q\n\"1,234\",%q\n", first, second)))
		if err != nil {
			t.Fatal(err)
		}
		got := labels.value(0, 1) + "|" + labels.value(1, 1)
		if join, err := newLabelJoin(labels, []*column{feature}); err != nil {
			got = err.Error()
		} else if keys := join.entries[0].key + "|" + join.entries[1].key; keys != "1,234|123 456" {
			t.Errorf("%s: got the keys %s, want them unchanged", cells, keys)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", cells, got, want)
		}
	}
}
