/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestTensorTextIsTruncatedOnlyIfElementsAreOmitted(t *testing.T) {
	const prefix = `{"inputs":[{"name":"x","datatype":"INT8","shape":[-1],`
	binary := func(count int) string {
		return fmt.Sprintf(`%s"parameters":{"binary_data_size":%d}}]}%s`, prefix, count, strings.Repeat("\x07", count))
	}
	for name, test := range map[string]struct {
		body          string
		wantElements  int
		wantTruncated bool
	}{
		"binary at the limit":     {binary(1000), 1000, false},
		"binary beyond the limit": {binary(1001), 1000, true},
		"JSON beyond the limit":   {prefix + `"data":[` + strings.Repeat("7,", 1000) + `7]}]}`, 1001, false},
	} {
		t.Run(name, func(t *testing.T) {
			request := contents.Request(payload.ForPath("/v2/models/m/infer"), textBody(test.body))
			elements := strings.Count(request.Text, "7")
			if elements != test.wantElements || request.Truncated != test.wantTruncated {
				t.Errorf("got %d elements and Truncated %t, want %d and %t",
					elements, request.Truncated, test.wantElements, test.wantTruncated)
			}
		})
	}
}
