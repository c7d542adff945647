/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exitstatus

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestOf(t *testing.T) {
	finding := Found(errors.New("3 answers changed"))
	tests := map[string]struct {
		err  error
		want int
	}{
		"no error":            {nil, 0},
		"nothing found":       {Found(nil), 0},
		"finding":             {finding, 1},
		"wrapped finding":     {fmt.Errorf("replay: %w", finding), 1},
		"two findings":        {errors.Join(finding, finding), 1},
		"failure":             {io.EOF, 2},
		"wrapped failure":     {fmt.Errorf("replay: %w", io.EOF), 2},
		"finding and failure": {errors.Join(finding, io.EOF), 2},
	}
	for name, test := range tests {
		if got := Of(test.err); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
