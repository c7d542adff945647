/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// A row without a model does not meet the exclusion, so NULL must not leave it out.
func TestExclusionKeepsRowsWithNull(t *testing.T) {
	exclusion, err := table.ParseExclusion("service=gateway,model=llama")
	if err != nil {
		t.Fatal(err)
	}
	got, err := filterCondition(table.Filter{}.Excluding(exclusion))
	const want = ` AND NOT coalesce(("model" = ?) AND ("service" = ?), false)`
	if err != nil || !strings.HasSuffix(got.text, want) || fmt.Sprint(got.parameters[2:]) != "[llama gateway]" {
		t.Errorf("got %+v and %v, want the end %s", got, err, want)
	}
}
