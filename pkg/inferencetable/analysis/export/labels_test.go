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
	got := fmt.Sprintln(labels.header, labels.rows, labels.field(0, 0), labels.field(0, 2), labels.field(0, 3))
	if want := "[request_id row Price tags] [0 1] 1,5 1234.5 1,2\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	_, err = ReadLabels(strings.NewReader("request_id,price\na,1\nb,\"1,234\"\n"))
	if want := `line 3, column "price"`; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got the error %v, want %s", err, want)
	}
}
